package session

import (
	"fmt"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/nonce"
)

// TrustedProxies holds, by public nkey, the proxies that may vouch for a client by signing its nonce.
type TrustedProxies map[string]nkeys.KeyPair

// ParseTrustedProxies parses public nkeys of any type.
func ParseTrustedProxies(keys []string) (TrustedProxies, error) {
	proxies := make(TrustedProxies, len(keys))
	for _, public := range keys {
		key, err := nkeys.FromPublicKey(public)
		if err != nil {
			return nil, fmt.Errorf("trusted proxy %q: %w", public, err)
		}
		proxies[public] = key
	}
	return proxies, nil
}

// verify returns the public key of the proxy that signed a nonce. It returns "" and true if there is no signature or
// no trusted proxy.
func (t TrustedProxies) verify(challenge []byte, signature string) (public string, ok bool) {
	if signature == "" || len(t) == 0 {
		return "", true
	}
	for public, key := range t {
		if nonce.Proxy.Verify(key, challenge, signature) {
			return public, true
		}
	}
	return "", false
}

// Trusts reports whether a connection that came through a proxy may stay. The empty key means no proxy.
func (t TrustedProxies) Trusts(public string) bool { return public == "" || t[public] != nil }
