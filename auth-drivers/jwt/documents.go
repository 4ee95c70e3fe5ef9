package jwt

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/internal/base/issuetime"
	"github.com/trellismq/trellis/sdk/auth"
)

// document is a decoded account JWT. Its issuer may be untrusted.
type document struct {
	key, text string
	id        string // of the JWT
	issuer    string
	revoked   int // number of revocations
	issued    int64
	expires   int64 // 0 means never
	sum       [sha256.Size]byte
}

func (t *trust) readDocument(text string) (*document, error) {
	claims, err := t.decode(text)
	if err != nil {
		return nil, err
	}
	return documentOf(claims, text), nil
}

func documentOf(claims *jwt.AccountClaims, text string) *document {
	return &document{
		key: claims.Subject, text: text, id: claims.ID, issued: claims.IssuedAt, expires: claims.Expires,
		sum: sha256.Sum256([]byte(text)), issuer: claims.Issuer, revoked: len(claims.Revocations),
	}
}

var (
	errWrongAccount    = errors.New("subject does not match jwt content")
	errNeedsSigningKey = errors.New("operator requires issuer to be a signing key")
	errOutdated        = errors.New("it must be re-issued")
)

// olderError explains why a JWT cannot replace the stored one. The times are in Unix seconds.
func olderError(issued, stored int64) error {
	return fmt.Errorf("jwt is older than the stored jwt, %w (issued %s, the stored one %s)",
		errOutdated, timeText(issued), timeText(stored))
}

func timeText(seconds int64) string { return time.Unix(seconds, 0).UTC().Format(time.RFC3339) }

// Resolve returns the account that a JWT defines.
func (a *authenticator) Resolve(ctx context.Context, account string) (*auth.Account, error) {
	r, err := a.forUser(ctx, account, false)
	if err != nil {
		return nil, err
	}
	return r.account, nil
}

// Document returns an account's JWT: the one in effect if the store keeps none, or else the stored one.
func (a *authenticator) Document(ctx context.Context, account string) ([]byte, error) {
	if r := a.known(account); r != nil && r.text != "" {
		return []byte(r.text), nil
	}
	text, err := a.store.load(ctx, account)
	return []byte(text), err
}

// Save stores an account JWT, or executes a deletion that another server has kept.
func (a *authenticator) Save(_ context.Context, account string, text []byte, by auth.Origin) (auth.Saved, error) {
	if by == auth.Copied && strings.HasPrefix(account, auth.DeletionPrefix) {
		changed, err := a.copyDeletion(string(text))
		return auth.Saved{Account: account, Changed: changed}, err
	}
	saved, err := a.saveJWT(account, text, by)
	switch {
	case !errors.Is(err, errOutdated):
		return saved, err
	case by == auth.Copied: // the other server is behind, and catches up by itself
		return saved, nil
	}
	return saved, &auth.DocumentError{Account: saved.Account, Err: err}
}

// saveJWT stores an account JWT, and puts it into effect if the account is in use.
func (a *authenticator) saveJWT(account string, text []byte, by auth.Origin) (auth.Saved, error) {
	claims, err := a.trust.decode(string(text))
	if err != nil {
		return auth.Saved{}, err
	}
	d := documentOf(claims, string(text))
	if a.store.shared() {
		if err := validate(claims); err != nil {
			return auth.Saved{}, &auth.DocumentError{Account: d.key, Invalid: true, Err: err}
		}
	}
	switch {
	case account != "" && account != d.key:
		return auth.Saved{}, &auth.DocumentError{Account: account, Err: errWrongAccount}
	case by == auth.Pushed && a.trust.forbids(claims.Issuer):
		return auth.Saved{}, &auth.DocumentError{Account: d.key, Err: errNeedsSigningKey}
	}
	if by == auth.Pushed && a.store.shared() && a.trust.checkSigner(d) == nil {
		_, err = a.verify(d.text, d.key)
		if isInvalid(err) {
			return auth.Saved{}, err
		}
	}
	before := a.awaitKnown(d.key)
	// An untrusted JWT must not displace the stored one, which alone keeps older ones out. That of a new account is
	// stored, and counts once its signer is trusted.
	err = a.trust.checkSigner(d)
	mayWait := errors.Is(err, errUnknownIssuer) && before == nil && isNewTo(a.store, d.key)
	if err != nil && a.store.shared() && !mayWait {
		return auth.Saved{}, &auth.DocumentError{Account: d.key, Err: err}
	}
	if before != nil && issuetime.Outdated(d.issued, before.issued, a.host.Now()) {
		return auth.Saved{Account: d.key}, olderError(d.issued, before.issued)
	}
	var next *record
	switch {
	case before == nil: // it is verified when its account is loaded
	case before.sum != d.sum:
		next, err = a.successor(before, d)
		if err != nil {
			return auth.Saved{}, err
		}
	case !a.store.shared(): // it is in effect, and there is nothing to store
		return auth.Saved{Account: d.key}, nil
	}
	// If a cache skipped the JWT, the next login would fall back on the one that it has evicted.
	inUse := before != nil || wasEvicted(a.store, a.lastTrusted(d.key))
	saved, err := a.store.save(d, by, inUse)
	if err == nil && saved.Changed && next != nil {
		a.install(d.key, next)
	}
	return saved, err
}

// successor returns the record that replaces before when d is stored, or the reason to refuse d.
func (a *authenticator) successor(before *record, d *document) (*record, error) {
	next, err := a.verify(d.text, d.key)
	switch {
	case err == nil:
		return next, nil
	case !a.store.shared(): // nothing could keep it
		return nil, err
	case errors.Is(err, errNotBefore): // nothing would apply it later; another server offers it again at each sync
		return nil, err
	case errors.Is(err, auth.ErrAccountExpired): // the operator has ended the account
		return before.ended(a.host.Now()), nil
	}
	// Another server has taken an invalid JWT. That mistake must neither stop the account nor keep a revoked user in.
	claims, decodeErr := a.trust.decode(d.text)
	if decodeErr != nil {
		return nil, decodeErr
	}
	a.host.Log().Error(fmt.Sprintf("Account [%s] takes only the revocations of its new JWT, and will not load after a "+
		"restart until you push a valid one: %v", d.key, err))
	return before.revoking(d, claims.Revocations), nil
}

// isInvalid reports whether an error of verify has another cause than the JWT's times.
func isInvalid(err error) bool {
	return err != nil && !errors.Is(err, auth.ErrAccountExpired) && !errors.Is(err, errNotBefore)
}

// validate checks claims, except for their times.
func validate(claims *jwt.AccountClaims) error {
	if slices.Contains(claims.Exports, nil) { // Validate may panic on it
		return errors.New("validation errors: [null export is not allowed]")
	}
	issues := jwt.CreateValidationResults()
	claims.Validate(issues)
	if issues.IsBlocking(false) {
		return fmt.Errorf("validation errors: %v", issues.Errors())
	}
	return nil
}

// List returns the stored JWTs and deletions.
func (a *authenticator) List(context.Context) ([]auth.Kept, error) { return a.store.list() }
