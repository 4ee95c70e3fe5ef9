package jwt

import (
	"fmt"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/internal/base/jwtread"
)

// signer is a key that signs users.
type signer struct {
	id, public string
	scope      *scope // nil for an unscoped key
}

// signers are the keys that sign an account's users. Most accounts have one.
type signers []signer

// find returns the signer with an ID, and whether there is one.
func (s signers) find(id string) (found signer, known bool) {
	for _, one := range s {
		if one.id == id {
			return one, true
		}
	}
	return signer{}, false
}

// signersOf returns the keys that may sign an account's users. After a rotation, the account's ID is not among them,
// unless it was kept as a signing key.
func (t *trust) signersOf(claims *jwt.AccountClaims) (signers, error) {
	all := make(signers, 0, len(claims.SigningKeys)+1)
	add := func(public string, of *scope) {
		if t.algorithms.CheckKey(public) == nil {
			all = append(all, signer{jwtread.ID(public), public, of})
		}
	}
	own := claims.PrincipalPublicKey()
	if !t.strict[claims.Issuer] && !claims.StrictSigningKeyUsage {
		add(own, nil)
	}
	for key, scoped := range claims.SigningKeys {
		scope, err := newScope(scoped)
		if err != nil {
			return nil, fmt.Errorf("signing key %s: %w", jwtread.ID(key), err)
		}
		if key != own || !claims.StrictSigningKeyUsage {
			add(key, scope)
		}
	}
	return all, nil
}

// activatorsOf returns the public keys that may sign an account's activation tokens. A strict operator and a scope rule
// out only post-quantum keys, because working imports may depend on the tokens of the others.
func (t *trust) activatorsOf(claims *jwt.AccountClaims) []string {
	var keys []string
	own := claims.PrincipalPublicKey()
	for key, scope := range claims.SigningKeys {
		if key != own && (scope == nil || !isPostQuantum(key)) {
			keys = append(keys, key)
		}
	}
	if claims.StrictSigningKeyUsage || t.strict[claims.Issuer] && isPostQuantum(own) {
		return keys
	}
	return append(keys, own)
}
