package signature

import (
	"bytes"
	"encoding/asn1"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
)

// Parse returns the signatures in a file that cosign wrote: a Sigstore bundle, a bundle of the older format, or a bare
// signature in base64 or in binary.
func Parse(file []byte) ([]Signature, error) {
	if IsBinary(file) {
		return []Signature{{Value: file}}, nil
	}
	text := bytes.TrimSpace(file)
	if bytes.HasPrefix(text, []byte("{")) {
		return parseBundle(text)
	}
	value, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil || !IsBinary(value) {
		return nil, errors.New("neither a cosign bundle nor an ECDSA signature")
	}
	return []Signature{{Value: value}}, nil
}

// IsBinary reports whether data is an ECDSA signature in ASN.1, and so must not be decoded as text.
func IsBinary(data []byte) bool {
	var value struct{ R, S *big.Int }
	rest, err := asn1.Unmarshal(data, &value)
	return err == nil && len(rest) == 0
}

func parseBundle(text []byte) ([]Signature, error) {
	var bundle struct {
		Base64Signature  []byte `json:"base64Signature"`
		MessageSignature struct {
			Signature []byte `json:"signature"`
		} `json:"messageSignature"`
		Envelope struct {
			Payload     []byte `json:"payload"`
			PayloadType string `json:"payloadType"`
			Signatures  []struct {
				Sig []byte `json:"sig"`
			} `json:"signatures"`
		} `json:"dsseEnvelope"`
	}
	if err := json.Unmarshal(text, &bundle); err != nil {
		return nil, fmt.Errorf("malformed cosign bundle: %w", err)
	}
	var signatures []Signature
	for _, value := range [][]byte{bundle.Base64Signature, bundle.MessageSignature.Signature} {
		if len(value) > 0 {
			signatures = append(signatures, Signature{Value: value})
		}
	}
	envelope := bundle.Envelope
	for _, s := range envelope.Signatures {
		signed := Signature{Value: s.Sig, PayloadType: envelope.PayloadType, Payload: envelope.Payload}
		signatures = append(signatures, signed)
	}
	if len(signatures) == 0 {
		return nil, errors.New("the cosign bundle has no signature")
	}
	return signatures, nil
}
