package jwt

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/sdk/auth"
)

// document is a decoded account JWT. Its issuer may be untrusted.
type document struct {
	key, text string
	id        string // of the JWT
	issued    int64
	expires   int64 // 0 means never
	sum       [sha256.Size]byte
}

func readDocument(text string) (*document, error) {
	claims, err := decode(text)
	if err != nil {
		return nil, err
	}
	return documentOf(claims, text), nil
}

func documentOf(claims *jwt.AccountClaims, text string) *document {
	return &document{
		key: claims.Subject, text: text, id: claims.ID, issued: claims.IssuedAt, expires: claims.Expires,
		sum: sha256.Sum256([]byte(text)),
	}
}

var (
	errWrongAccount    = errors.New("subject does not match jwt content")
	errNeedsSigningKey = errors.New("operator requires issuer to be a signing key")
)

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

// Save stores an account JWT. If the store keeps it but verification fails, the account stays unchanged.
func (a *authenticator) Save(_ context.Context, account string, text []byte, by auth.Origin) (auth.Saved, error) {
	claims, err := decode(string(text))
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
	before := a.awaitKnown(d.key)
	var next *record
	if before != nil && before.sum != d.sum {
		next, err = a.verify(d.text, d.key)
		if err != nil && !a.store.shared() {
			return auth.Saved{}, err
		}
	}
	saved, err := a.store.save(d, by, before != nil)
	if err != nil {
		return saved, err
	}
	if next == nil {
		saved.Changed = false
		return saved, nil
	}
	if saved.Changed {
		a.install(d.key, next)
	}
	return saved, nil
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

// List returns the stored JWTs.
func (a *authenticator) List(context.Context) ([]auth.Kept, error) { return a.store.list() }

// Errors of delete requests.
var (
	errNotSelfSigned = errors.New("not self signed")
	errNotTrusted    = errors.New("not trusted")
	errMalformed     = errors.New("malformed request")
	errDeletesSys    = errors.New("not allowed to delete system account")
)

// Delete executes a request signed by an operator. Nothing is deleted if any part of the request is invalid.
func (a *authenticator) Delete(_ context.Context, request []byte) (auth.Deleted, error) {
	claims, err := jwt.DecodeGeneric(string(request))
	if err != nil {
		return auth.Deleted{}, err
	}
	done := auth.Deleted{By: claims.Issuer}
	if err := a.store.checkDelete(); err != nil {
		return done, err
	}
	if claims.Subject != claims.Issuer {
		return done, errNotSelfSigned
	}
	if !a.trust.mayDelete(claims.Issuer) {
		return done, errNotTrusted
	}
	keys, err := a.toDelete(claims)
	if err != nil {
		return done, err
	}
	for _, key := range keys {
		if failure := a.store.remove(key); failure != nil {
			err = errors.Join(err, failure)
			done.Failed++
			continue
		}
		done.Accounts = append(done.Accounts, key)
		if r := a.awaitKnown(key); r != nil {
			a.records.Store(key, r.deleted(a.host.Now()))
		}
	}
	return done, err
}

// toDelete returns the accounts that a request lists.
func (a *authenticator) toDelete(claims *jwt.GenericClaims) ([]string, error) {
	listed, ok := claims.Data["accounts"].([]any)
	if !ok {
		return nil, errMalformed
	}
	var keys []string
	for _, item := range listed {
		key, ok := item.(string)
		switch {
		case !ok || !nkeys.IsValidPublicAccountKey(key):
			return nil, errMalformed
		case key == a.system:
			return nil, errDeletesSys
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// deleted returns the record of an account whose JWT was deleted.
func (r *record) deleted(now time.Time) *record {
	gone := *r.account
	gone.Expires = now
	return &record{account: &gone, read: now.Add(-refetchInterval)}
}
