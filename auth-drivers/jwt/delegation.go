package jwt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/auth-drivers/internal/grants"
	"github.com/trellismq/trellis/auth-drivers/internal/inquiry"
	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
)

// delegation is an account's auth callout configuration: a service decides who its users are and which account they are
// bound to (accounts, auth callout in operator mode).
type delegation struct {
	service inquiry.Service
	users   []string // the service's own users, which bypass the callout
	allowed []string // other accounts that the service may bind users to
}

// anyAccount, as the only allowed account, allows all.
const anyAccount = "*"

// newDelegation reads an account's callout claims. users are the keys that may sign its users.
func newDelegation(account *jwt.AccountClaims, users signers, algorithms algorithm.Allowed) *delegation {
	key, claims := account.Subject, &account.Authorization
	d := &delegation{users: claims.AuthUsers, allowed: claims.AllowedAccounts}
	d.service = inquiry.Service{
		Account: key, Key: key, XKey: claims.XKey, Algorithms: algorithms,
		Users: claims.AuthUsers, Authority: account.Issuer, Rotated: jwtread.ID(account.PrincipalPublicKey()) != key,
		Signer: func(issuer, account string) (string, error) {
			if account != "" && account != key {
				return "", fmt.Errorf("auth callout response issuer account %q is not the callout account", account)
			}
			signer, known := users.find(issuer)
			switch {
			case !known:
				return "", inquiry.ErrSigner
			case !isPostQuantum(issuer): // working services may depend on what the next cases refuse
			case signer.scope != nil:
				return "", inquiry.ErrSigner
			case account == "" && issuer != key:
				return "", fmt.Errorf("auth callout response signed by %q must set issuer_account to the callout "+
					"account %q", issuer, key)
			}
			return signer.public, nil
		},
	}
	return d
}

// appliesTo reports whether a user of the account is subject to the callout.
func (d *delegation) appliesTo(user string) bool { return d != nil && !slices.Contains(d.users, user) }

// allowsAccount reports whether the service may bind users to an account.
func (d *delegation) allowsAccount(account string) bool {
	return account == d.service.Account || slices.Contains(d.allowed, account) ||
		slices.Equal(d.allowed, []string{anyAccount})
}

// delegate calls an account's service for a user whom the account has accepted. The issued identity expires no later
// than the presented one.
func (a *authenticator) delegate(
	ctx context.Context, in *record, attempt *auth.Attempt, presented *auth.Identity,
) (auth.Verdict, error) {
	verdict, err := in.delegation.service.Decide(ctx, a.host, attempt,
		func(user *jwt.UserClaims) (*inquiry.Place, error) {
			return a.place(ctx, in, user)
		})
	if id := verdict.Identity; id != nil {
		id.Expires = grants.Earlier(id.Expires, presented.Expires)
	}
	return verdict, err
}

// place returns the account of an issued user, which is its issuer's, and the permissions under the signing key's
// scope. The error is an *inquiry.Refusal.
func (a *authenticator) place(ctx context.Context, in *record, user *jwt.UserClaims) (*inquiry.Place, error) {
	refuse := func(reason auth.Reason, text string, args ...any) (*inquiry.Place, error) {
		return nil, inquiry.Refuse(reason, text, args...)
	}
	key := cmp.Or(user.IssuerAccount, user.Issuer)
	if !in.delegation.allowsAccount(key) {
		return refuse(auth.BadCredentials,
			"Account %q not permitted as valid account option for auth callout for account %q", key, in.account.Name)
	}
	target, err := a.forUser(ctx, key, false)
	if err != nil {
		refusal := inquiry.Refuse(auth.BadCredentials,
			"No valid account %q for auth callout response on account %q: %v", key, in.account.Name, host.ErrNoAccount)
		if errors.Is(err, auth.ErrUnknownAccount) && a.store.shared() {
			refusal.Missing = key
		}
		return nil, refusal
	}
	signer, known := target.signers.find(user.Issuer)
	if !known {
		return refuse(auth.BadCredentials, "User JWT issuer %q is not known", user.Issuer)
	}
	granted, scope := user.UserPermissionLimits, signer.scope
	if scope != nil {
		granted, err = scope.apply(user, target.account)
		if errors.Is(err, errNotEmpty) {
			return refuse(auth.BadCredentials, "User JWT is not valid: %v", err)
		} else if err != nil {
			return refuse(auth.BadCredentials, "User JWT generated invalid permissions: %v", err)
		}
	}
	if target.revoked.IsRevoked(user.Subject, grants.Unix(user.IssuedAt)) {
		return refuse(auth.Revoked, "User JWT is revoked in account %q", key)
	}
	return &inquiry.Place{
		Account: key, Signer: signer.public, Granted: &granted,
		Proof: issuance{issued: user.IssuedAt, scope: scope.name()}.String(),
	}, nil
}

// issuance is what a re-check needs to know about a user that a service issued.
type issuance struct {
	issued int64  // Unix seconds
	scope  string // digest of the signing key's scope; empty for an unscoped key
}

// issuanceForm is the format of an issuance in Identity.Proof.
const issuanceForm = "issued at %d by scope %q"

// String returns the value of Identity.Proof.
func (i issuance) String() string { return fmt.Sprintf(issuanceForm, i.issued, i.scope) }

// issuanceOf returns the issuance of a live connection's identity, if a service issued it.
func issuanceOf(before *auth.Identity) (i issuance, ok bool) {
	if before == nil {
		return i, false
	}
	_, err := fmt.Sscanf(before.Proof, issuanceForm, &i.issued, &i.scope)
	return i, err == nil
}

// recheckIssued re-checks a user that a service issued. It does not call the service again: the claims of the user's
// account decide.
func (a *authenticator) recheckIssued(ctx context.Context, before *auth.Identity, i issuance) (auth.Verdict, error) {
	in, err := a.forUser(ctx, before.Account, true)
	if err != nil {
		return a.unresolved(before.Account, err)
	}
	signer, known := in.signers.find(before.Issuer)
	switch {
	case !known:
		return reject(auth.TermsChanged, "account %s no longer has the signing key %s",
			in.account.Name, before.Issuer), nil
	case signer.scope.name() != i.scope:
		return reject(auth.TermsChanged, "the scope of the signing key %s has changed", before.Issuer), nil
	case in.revoked.IsRevoked(before.Key, time.Unix(i.issued, 0)):
		return reject(auth.Revoked, "user %s: the JWT issued at %v is revoked", before.Key, time.Unix(i.issued, 0)), nil
	}
	id := *before
	id.Generation, id.Driver = 0, ""
	return auth.Verdict{Outcome: auth.Accept, Identity: &id}, nil
}
