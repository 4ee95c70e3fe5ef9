package nonce

import (
	"encoding/base64"

	"github.com/nats-io/nkeys"
)

// Role is the kind of login that a signature is for.
type Role string

// The roles.
const (
	Client Role = nkeys.ContextClientAuthNonceV1
	Leaf   Role = nkeys.ContextLeafAuthNonceV1
	Proxy  Role = nkeys.ContextProxyAuthNonceV1
)

func (r Role) context(key nkeys.KeyPair) string {
	if key.Algorithm().IsPostQuantum() {
		return string(r)
	}
	return ""
}

// Sign returns the signature of a nonce.
func (r Role) Sign(key nkeys.KeyPair, nonce []byte) ([]byte, error) {
	return key.SignWithContext(nonce, r.context(key))
}

// Verify reports whether a key has signed a nonce. The signature is in raw URL base64 or, except for a proxy, in
// padded standard base64. An empty nonce is no challenge, so nothing verifies for it.
func (r Role) Verify(key nkeys.KeyPair, nonce []byte, signature string) bool {
	if len(nonce) == 0 {
		return false
	}
	raw, err := base64.RawURLEncoding.DecodeString(signature)
	if err != nil && r != Proxy {
		raw, err = base64.StdEncoding.DecodeString(signature)
	}
	return err == nil && key.VerifyWithContext(nonce, raw, r.context(key)) == nil
}
