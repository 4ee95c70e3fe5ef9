package signature

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

// test/process/registry checks the formats against cosign itself.

func newKey(tb testing.TB, curve elliptic.Curve) *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(curve, rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	return key
}

func sign(key *ecdsa.PrivateKey, function crypto.Hash, m message) []byte {
	value, err := ecdsa.SignASN1(rand.Reader, key, m.sum(function))
	if err != nil {
		panic(err)
	}
	return value
}

func encode(tb testing.TB, key any) string {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		tb.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
}

// signed returns a signature of a module through a number of manifests.
func signed(key *ecdsa.PrivateKey, module []byte, payloadType, purpose string, manifests int) Signature {
	s := Signature{PayloadType: payloadType}
	digest := newMessage(module).digest()
	for _, list := range []string{"layers", "manifests"}[:manifests] {
		manifest := fmt.Appendf(nil, `{%q: [{"digest": %q}]}`, list, digest)
		s.Manifests = slices.Insert(s.Manifests, 0, manifest)
		digest = newMessage(manifest).digest()
	}
	switch payloadType {
	case SimpleSigning:
		s.Payload = fmt.Appendf(nil, `{"critical": {"type": %q, "image": {"docker-manifest-digest": %q}}}`,
			purpose, digest)
	case InToto:
		s.Payload = fmt.Appendf(nil, `{"predicateType": %q, "subject": [{"digest": {"sha256": %q}}]}`,
			purpose, strings.TrimPrefix(digest, "sha256:"))
	}
	s.Value = sign(key, crypto.SHA256, s.message(newMessage(module)))
	return s
}

func TestAnyChangedByteIsRefused(t *testing.T) {
	t.Parallel()
	key := newKey(t, elliptic.P256())
	keys := Keys{&newKey(t, elliptic.P256()).PublicKey, &key.PublicKey}
	purposes := map[string]string{SimpleSigning: simpleSigningType, InToto: signPredicate}
	proptest.Check(t, func(t *rapid.T) {
		module := rapid.SliceOfN(rapid.Byte(), 1, 100).Draw(t, "module")
		payloadType := rapid.SampledFrom([]string{"", SimpleSigning, InToto}).Draw(t, "type")
		manifests := 0
		if payloadType != "" {
			manifests = rapid.IntRange(0, 2).Draw(t, "manifests")
		}
		s := signed(key, module, payloadType, purposes[payloadType], manifests)
		if err := keys.Verify(module, []Signature{{Value: []byte("other")}, s}); err != nil {
			t.Fatal(err)
		}
		if err := keys[:1].Verify(module, []Signature{s}); !errors.Is(err, ErrUntrusted) {
			t.Fatalf("with another key: %v", err)
		}
		parts := slices.Concat([][]byte{module, s.Value}, s.Manifests)
		if payloadType != "" {
			parts = append(parts, s.Payload)
		}
		part := parts[rapid.IntRange(0, len(parts)-1).Draw(t, "part")]
		// The length of a signature is random, so the draw must not depend on it.
		part[rapid.IntRange(0, 1000).Draw(t, "at")%len(part)] ^= rapid.ByteMin(1).Draw(t, "bits")
		if keys.Verify(module, []Signature{s}) == nil {
			t.Fatal("accepted after a change")
		}
	})
}

func TestOnlyApprovalsCount(t *testing.T) {
	t.Parallel()
	key := newKey(t, elliptic.P256())
	module := []byte("module")
	good := signed(key, module, InToto, signPredicate, 1)
	attestation := signed(key, module, InToto, "https://example.com/scan", 1)
	if good.IsAttestation() || !attestation.IsAttestation() {
		t.Error("IsAttestation confuses a signature and an attestation")
	}
	for want, signatures := range map[string][]Signature{
		"not signed":           nil,
		"only an attestation":  {attestation},
		"unknown type":         {signed(key, module, SimpleSigning, "other", 1)},
		"unknown payload type": {signed(key, module, "text/plain", "", 1)},
		"the limit is 32":      slices.Repeat([]Signature{good}, MaxSignatures+1),
	} {
		err := Keys{&key.PublicKey}.Verify(module, signatures)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if (Keys{}).Verify(module, []Signature{good}) == nil {
		t.Error("accepted without keys")
	}
}

func TestLargerCurvesUseEitherHash(t *testing.T) {
	t.Parallel()
	module := []byte("module")
	for curve, matching := range map[elliptic.Curve]crypto.Hash{
		elliptic.P384(): crypto.SHA384, elliptic.P521(): crypto.SHA512,
	} {
		key := newKey(t, curve)
		for _, function := range []crypto.Hash{crypto.SHA256, matching} {
			s := Signature{Value: sign(key, function, newMessage(module))}
			if err := (Keys{&key.PublicKey}).Verify(module, []Signature{s}); err != nil {
				t.Errorf("%s with %v: %v", curve.Params().Name, function, err)
			}
		}
	}
}

func TestParseKeysNamesWhatIsWrong(t *testing.T) {
	t.Parallel()
	public := encode(t, &newKey(t, elliptic.P256()).PublicKey)
	keys, err := ParseKeys([]byte("# ours\n" + public + strings.ReplaceAll(public, "\n", "\r\n")))
	if err != nil || len(keys) != 2 {
		t.Errorf("%d keys, %v", len(keys), err)
	}
	for want, text := range map[string]string{
		"no PEM public key": "",
		"private key":       strings.ReplaceAll(public, "PUBLIC", "ENCRYPTED SIGSTORE PRIVATE"),
		"CERTIFICATE":       strings.ReplaceAll(public, "PUBLIC KEY", "CERTIFICATE"),
		"only ECDSA":        encode(t, make(ed25519.PublicKey, ed25519.PublicKeySize)),
		"malformed":         public + public[:60],
	} {
		if _, err := ParseKeys([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// fileForms are the text files that hold a signature, with a place for its base64.
var fileForms = []string{
	"%s",
	`{"base64Signature": "%s"}`,
	`{"messageSignature": {"signature": "%s"}}`,
	`{"dsseEnvelope": {"payloadType": "t", "payload": "e30=", "signatures": [{"sig": "%s"}]}}`,
}

func TestParseFindsTheSignatureInEveryForm(t *testing.T) {
	t.Parallel()
	value := sign(newKey(t, elliptic.P256()), crypto.SHA256, newMessage(nil))
	space := rapid.StringOf(rapid.RuneFrom([]rune(" \t\r\n")))
	proptest.Check(t, func(t *rapid.T) {
		text := fmt.Sprintf(rapid.SampledFrom(fileForms).Draw(t, "form"), base64.StdEncoding.EncodeToString(value))
		for _, file := range []string{string(value), space.Draw(t, "before") + text + space.Draw(t, "after")} {
			found, err := Parse([]byte(file))
			if err != nil || len(found) != 1 || !slices.Equal(found[0].Value, value) {
				t.Fatalf("%q: %v, %v", file, found, err)
			}
		}
	})
}

func FuzzParse(f *testing.F) {
	key := newKey(f, elliptic.P256())
	good := signed(key, []byte("module"), InToto, signPredicate, 1)
	for _, form := range fileForms {
		f.Add(fmt.Appendf(nil, form, base64.StdEncoding.EncodeToString(good.Value)))
	}
	f.Add(good.Payload)
	f.Add(good.Manifests[0])
	f.Add([]byte(encode(f, &key.PublicKey)))
	f.Fuzz(func(t *testing.T, file []byte) {
		if keys, err := ParseKeys(file); (err == nil) != (len(keys) > 0) {
			t.Errorf("%d keys, %v", len(keys), err)
		}
		found, err := Parse(file)
		if (err == nil) != (len(found) > 0) {
			t.Errorf("%d signatures, %v", len(found), err)
		}
		if (Keys{&key.PublicKey}).Verify([]byte("unsigned"), found) == nil {
			t.Error("accepted a module that nobody signed")
		}
		for _, payloadType := range []string{SimpleSigning, InToto} {
			s := Signature{PayloadType: payloadType, Payload: file, Manifests: [][]byte{file}}
			if s.covers("sha256:0") == nil {
				t.Error("a document names its own digest")
			}
		}
	})
}
