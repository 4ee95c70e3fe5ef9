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
	"github.com/trellismq/trellis/internal/base/jwtread"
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

// decode reads the claims of an account JWT. Their issuer may be untrusted, and they may be unverified only then.
func (t *trust) decode(text string) (*jwt.AccountClaims, error) {
	claims, err := jwtread.Account(text, t.issuers)
	if err != nil {
		return nil, &auth.DocumentError{Err: err}
	}
	return claims, nil
}

// verify checks an account JWT and returns its record.
func (t *trust) verify(text, key string, now time.Time) (*record, error) {
	claims, err := t.decode(text)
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
	case !t.issuers.Has(claims.Issuer):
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
	r.signers, err = t.signersOf(claims)
	if err != nil {
		return nil, invalid("%v", err)
	}
	if claims.Authorization.IsEnabled() {
		r.delegation = newDelegation(claims, r.signers, t.algorithms)
	}
	return r, nil
}

// provisional returns the record of the system account until its JWT arrives.
func (t *trust) provisional(key string, revoked jwt.RevocationList, now time.Time) *record {
	r := &record{
		account: &auth.Account{Name: key, Limits: auth.Unlimited()}, revoked: revoked, provisional: true, read: now,
	}
	if !t.allowsRotation() { // or else the JWT may have replaced that key because it has leaked
		r.signers = signers{{id: key, public: key}}
	}
	return r
}
