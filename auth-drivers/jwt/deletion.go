package jwt

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/auth"
)

// Errors of delete requests.
var (
	errNotSelfSigned = errors.New("not self signed")
	errNotTrusted    = errors.New("not trusted")
	errMalformed     = errors.New("malformed request")
	errDeletesSys    = errors.New("not allowed to delete system account")
	errReissued      = errors.New("jwt was re-issued after the delete")
)

// deletion is a decoded request to delete accounts. It rules out their JWTs up to the second of its issue.
type deletion struct {
	text     string
	file     string // its name in a directory
	issuer   string
	issued   int64 // Unix seconds
	accounts []string
	copied   bool // from another server, so it may precede a JWT that is dated in the future
}

// deletionOf reads the claims of a request. Its issuer may be untrusted.
func deletionOf(claims *jwt.GenericClaims, text string) (*deletion, error) {
	listed, ok := claims.Data["accounts"].([]any)
	if !ok {
		return nil, errMalformed
	}
	sum := sha256.Sum256([]byte(text))
	d := &deletion{
		text: text, file: fmt.Sprintf("%d-%x%s", claims.IssuedAt, sum[:8], deletionSuffix),
		issuer: claims.Issuer, issued: claims.IssuedAt,
	}
	for _, item := range listed {
		key, ok := item.(string)
		if !ok || !nkeys.IsValidAccountID(key) {
			return nil, errMalformed
		}
		d.accounts = append(d.accounts, key)
	}
	return d, nil
}

// checkDeletion returns a request if it may be executed, and in any case its issuer if that can be read.
func (a *authenticator) checkDeletion(text string) (request *deletion, issuer string, err error) {
	claims, err := jwtread.Generic(text, a.trust.issuers)
	if err != nil {
		return nil, "", err
	}
	switch err := a.store.checkDelete(); {
	case err != nil:
		return nil, claims.Issuer, err
	case jwtread.ID(claims.Subject) != claims.Issuer:
		return nil, claims.Issuer, errNotSelfSigned
	case !a.trust.mayDelete(claims.Issuer):
		return nil, claims.Issuer, errNotTrusted
	}
	request, err = deletionOf(claims, text)
	switch {
	case err != nil:
		return nil, claims.Issuer, err
	case slices.Contains(request.accounts, a.system):
		return nil, claims.Issuer, errDeletesSys
	}
	return request, claims.Issuer, a.trust.algorithms.Check(text)
}

// Delete executes a request signed by an operator. Nothing is deleted if any part of the request is invalid.
func (a *authenticator) Delete(_ context.Context, text []byte) (auth.Deleted, error) {
	request, issuer, err := a.checkDeletion(string(text))
	done := auth.Deleted{By: issuer}
	if err != nil {
		return done, err
	}
	for _, key := range request.accounts {
		if _, failure := a.deleteAccount(key, request); failure != nil {
			err = errors.Join(err, failure)
			done.Failed++
			continue
		}
		done.Accounts = append(done.Accounts, key)
	}
	return done, err
}

// copyDeletion executes a request that this server may have missed, and reports whether it has removed a JWT.
func (a *authenticator) copyDeletion(text string) (changed bool, err error) {
	request, _, err := a.checkDeletion(text)
	if err != nil {
		return false, err
	}
	request.copied = true
	for _, key := range request.accounts {
		removed, failure := a.deleteAccount(key, request)
		changed = changed || removed
		if !errors.Is(failure, errReissued) {
			err = errors.Join(err, failure)
		}
	}
	return changed, err
}

func (a *authenticator) deleteAccount(key string, request *deletion) (removed bool, err error) {
	removed, err = a.store.remove(key, request)
	if err != nil {
		return false, err
	}
	if r := a.awaitKnown(key); r != nil {
		a.records.Store(key, r.ended(a.host.Now()))
	}
	return removed, nil
}
