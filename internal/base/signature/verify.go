package signature

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// MaxSignatures is the most signatures that [Keys.Verify] accepts for one module.
const MaxSignatures = 32

// Errors of [Keys.Verify].
var (
	ErrUnsigned  = errors.New("the module is not signed")
	ErrUntrusted = errors.New("the signature matches none of the trusted keys, or the module changed after signing")
	ErrMismatch  = errors.New("the signature is for other content")
)

// The payload types of a [Signature].
const (
	// SimpleSigning is the payload of cosign's original format for registries.
	SimpleSigning = "application/vnd.dev.cosign.simplesigning.v1+json"
	// InToto is the statement in the DSSE envelope of a Sigstore bundle.
	InToto = "application/vnd.in-toto+json"
)

const (
	simpleSigningType = "cosign container image signature"
	signPredicate     = "https://sigstore.dev/cosign/sign/v1"
)

// Signature is one cosign signature with all that binds it to a module. Its JSON form is sent and stored.
type Signature struct {
	// Value is the ECDSA signature in ASN.1.
	Value []byte `json:"value"`
	// PayloadType is [SimpleSigning] or [InToto], or empty if the module itself was signed.
	PayloadType string `json:"payload_type,omitempty"`
	// Payload is the signed document. It names the digest of the first of Manifests, or else of the module.
	Payload []byte `json:"payload,omitempty"`
	// Manifests are OCI manifests as the registry has them. Each lists the next, and the last lists the module.
	Manifests [][]byte `json:"manifests,omitempty"`
}

// Verify returns nil if one of the signatures is by one of the keys and covers the module. Without keys it accepts
// nothing.
func (k Keys) Verify(module []byte, signatures []Signature) error {
	if len(signatures) == 0 {
		return ErrUnsigned
	}
	if len(signatures) > MaxSignatures {
		return fmt.Errorf("the module has %d signatures; the limit is %d", len(signatures), MaxSignatures)
	}
	content := newMessage(module)
	failure := ErrUntrusted
	for _, s := range signatures {
		if !k.signed(s.message(content), s.Value) {
			continue
		}
		failure = s.covers(content.digest())
		if failure == nil {
			return nil
		}
	}
	return failure
}

// IsAttestation reports whether s signs a statement about the module, such as a bill of materials, rather than the
// module. [Keys.Verify] accepts none, so a client need not send it.
func (s Signature) IsAttestation() bool {
	_, err := s.subjects()
	return errors.Is(err, ErrUnsigned)
}

// message returns the bytes that were signed.
func (s Signature) message(module message) message {
	switch s.PayloadType {
	case "":
		return module
	case SimpleSigning:
		return newMessage(s.Payload)
	}
	// DSSE signs the pre-authentication encoding of the type and the payload.
	const encoding = "DSSEv1 %d %s %d %s"
	return newMessage(fmt.Appendf(nil, encoding, len(s.PayloadType), s.PayloadType, len(s.Payload), s.Payload))
}

// covers follows the digests from the payload through the manifests to the module.
func (s Signature) covers(moduleDigest string) error {
	if s.PayloadType == "" {
		return nil
	}
	listed, err := s.subjects()
	if err != nil {
		return err
	}
	for _, manifest := range s.Manifests {
		digest := newMessage(manifest).digest()
		if !slices.Contains(listed, digest) {
			return fmt.Errorf("%w: it does not name the manifest %s", ErrMismatch, digest)
		}
		listed, err = children(manifest)
		if err != nil {
			return err
		}
	}
	if !slices.Contains(listed, moduleDigest) {
		return fmt.Errorf("%w: it does not cover the module %s", ErrMismatch, moduleDigest)
	}
	return nil
}

// subjects returns the digests that the payload signs.
func (s Signature) subjects() ([]string, error) {
	switch s.PayloadType {
	case SimpleSigning:
		return simpleSigningSubjects(s.Payload)
	case InToto:
		return statementSubjects(s.Payload)
	}
	return nil, fmt.Errorf("the signature has the unknown payload type %q", s.PayloadType)
}

func simpleSigningSubjects(payload []byte) ([]string, error) {
	var document struct {
		Critical struct {
			Type  string `json:"type"`
			Image struct {
				Digest string `json:"docker-manifest-digest"`
			} `json:"image"`
		} `json:"critical"`
	}
	if err := json.Unmarshal(payload, &document); err != nil {
		return nil, fmt.Errorf("the signed payload is malformed: %w", err)
	}
	if document.Critical.Type != simpleSigningType {
		return nil, fmt.Errorf("the signed payload has the unknown type %q", document.Critical.Type)
	}
	return []string{document.Critical.Image.Digest}, nil
}

func statementSubjects(payload []byte) ([]string, error) {
	var statement struct {
		PredicateType string `json:"predicateType"`
		Subject       []struct {
			Digest map[string]string `json:"digest"`
		} `json:"subject"`
	}
	if err := json.Unmarshal(payload, &statement); err != nil {
		return nil, fmt.Errorf("the signed statement is malformed: %w", err)
	}
	// An attestation, such as the result of a scan, may be signed with the same key, but approves nothing.
	if statement.PredicateType != signPredicate {
		return nil, fmt.Errorf("%w: it has only an attestation of type %q", ErrUnsigned, statement.PredicateType)
	}
	var digests []string
	for _, subject := range statement.Subject {
		digests = append(digests, "sha256:"+subject.Digest["sha256"])
	}
	return digests, nil
}

// children returns the digests of a manifest's layers, or of an index's manifests.
func children(manifest []byte) ([]string, error) {
	type descriptor struct {
		Digest string `json:"digest"`
	}
	var document struct {
		Layers    []descriptor `json:"layers"`
		Manifests []descriptor `json:"manifests"`
	}
	if err := json.Unmarshal(manifest, &document); err != nil {
		return nil, fmt.Errorf("the signed manifest is malformed: %w", err)
	}
	var digests []string
	for _, child := range slices.Concat(document.Layers, document.Manifests) {
		digests = append(digests, child.Digest)
	}
	return digests, nil
}
