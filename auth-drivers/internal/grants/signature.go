package grants

import (
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/nonce"
	"github.com/trellismq/trellis/sdk/auth"
)

// SignedNonce reports whether an attempt carries a key's signature of its nonce, made for its type of connection.
func SignedNonce(key nkeys.KeyPair, a *auth.Attempt) bool {
	role := nonce.Client
	if a.Type == auth.Leafnode || a.Type == auth.LeafnodeWS {
		role = nonce.Leaf
	}
	return role.Verify(key, a.Nonce, a.Signature)
}
