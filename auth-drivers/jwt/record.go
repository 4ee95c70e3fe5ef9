package jwt

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/auth-drivers/internal/grants"
	"github.com/trellismq/trellis/sdk/auth"
)

// record holds the contents of a verified account JWT. It is immutable.
type record struct {
	sum    [sha256.Size]byte // of the JWT
	issued int64             // Unix seconds
	// text is the JWT, if the store may be unable to supply it again.
	text           string
	account        *auth.Account
	signers        signers
	revoked        jwt.RevocationList
	disallowBearer bool
	delegation     *delegation // nil if the account has no auth callout
	provisional    bool        // a placeholder until the JWT arrives
	read           time.Time   // when the JWT was fetched or pushed
}

// signer is a key that signs users, with its scope if it has one.
type signer struct {
	key   string
	scope *scope
}

// signers are the keys that sign an account's users. Most accounts have one.
type signers []signer

// scope returns the scope of a key, nil for none, and whether the key signs users.
func (s signers) scope(key string) (of *scope, known bool) {
	for _, one := range s {
		if one.key == key {
			return one.scope, true
		}
	}
	return nil, false
}

// newSigners reads the signing keys of claims. It includes the account's own key if own is set.
func newSigners(claims *jwt.AccountClaims, own bool) (signers, error) {
	all := make(signers, 0, len(claims.SigningKeys)+1)
	if own {
		all = append(all, signer{key: claims.Subject})
	}
	for key, scoped := range claims.SigningKeys {
		scope, err := newScope(scoped)
		if err != nil {
			return nil, fmt.Errorf("signing key %s: %w", key, err)
		}
		all = append(all, signer{key, scope})
	}
	return all, nil
}

// expired reports whether the account has expired.
func (r *record) expired(now time.Time) bool {
	return !r.account.Expires.IsZero() && !r.account.Expires.After(now)
}

// ended returns the record of an account whose JWT was deleted, or replaced by one that has expired.
func (r *record) ended(now time.Time) *record {
	gone := *r.account
	gone.Expires = now
	return &record{account: &gone, read: now.Add(-refetchInterval)}
}

// revoking returns a record with the further revocations of a later JWT, of which nothing else can be used.
func (r *record) revoking(later *document, more jwt.RevocationList) *record {
	next := *r
	next.sum = later.sum
	next.issued = later.issued
	next.revoked = make(jwt.RevocationList)
	maps.Copy(next.revoked, r.revoked)
	for user, at := range more {
		next.revoked[user] = max(next.revoked[user], at)
	}
	return &next
}

// errUntrusted means that an account JWT has an untrusted issuer, belongs to another account, or is invalid.
var errUntrusted = errors.New("account validation failed")

// errNotBefore means that an account JWT becomes valid later.
var errNotBefore = errors.New("not before")

// decode reads the claims of an account JWT without checking that its issuer is trusted.
func decode(text string) (*jwt.AccountClaims, error) {
	claims, err := jwt.DecodeAccountClaims(text)
	if err != nil {
		return nil, &auth.DocumentError{Err: err}
	}
	return claims, nil
}

// verify checks an account JWT and returns its record.
func (t *trust) verify(text, key string, now time.Time) (*record, error) {
	claims, err := decode(text)
	if err != nil {
		return nil, err
	}
	invalid := func(why string, args ...any) error {
		return &auth.DocumentError{
			Account: claims.Subject,
			Invalid: true,
			Err:     fmt.Errorf("%w: "+why, append([]any{errUntrusted}, args...)...),
		}
	}
	switch {
	case claims.Subject != key:
		return nil, invalid("the JWT belongs to %q", claims.Subject)
	case !t.issuers[claims.Issuer]:
		return nil, invalid("the issuer %q is not trusted", claims.Issuer)
	case claims.Expires != 0 && claims.Expires <= now.Unix():
		return nil, fmt.Errorf("%w at %v", auth.ErrAccountExpired, grants.Unix(claims.Expires))
	case claims.NotBefore > now.Unix():
		return nil, invalid("%w %v", errNotBefore, grants.Unix(claims.NotBefore))
	}
	if err := cmp.Or(t.algorithms.Check(text), validate(claims)); err != nil {
		return nil, invalid("%w", err)
	}
	if err := checkDenials(claims); err != nil {
		return nil, invalid("%w", err)
	}
	claims.Subject = key // shares one copy of the string
	r := &record{
		sum: sha256.Sum256([]byte(text)), issued: claims.IssuedAt, account: t.describe(claims, now),
		revoked: claims.Revocations, disallowBearer: claims.Limits.DisallowBearer, read: now,
	}
	if err := replaceHashes(r.account); err != nil {
		return nil, invalid("%w", err)
	}
	r.signers, err = newSigners(claims, !t.strict[claims.Issuer])
	if err != nil {
		return nil, invalid("%v", err)
	}
	if claims.Authorization.IsEnabled() {
		r.delegation = newDelegation(key, &claims.Authorization, r.signers)
		r.delegation.service.Algorithms = t.algorithms
	}
	return r, nil
}

// provisional returns the record of the system account until its JWT arrives.
func provisional(key string, revoked jwt.RevocationList, now time.Time) *record {
	return &record{
		account: &auth.Account{Name: key, Limits: auth.Unlimited()},
		signers: signers{{key: key}}, revoked: revoked, provisional: true, read: now,
	}
}
