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
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
)

// delegation is what an account leaves to a service of its own: who its users are, and
// into which account they are let (accounts, auth callout in operator mode).
type delegation struct {
	service inquiry.Service
	users   []string // that the service is not asked about: its own
	allowed []string // other accounts that it may let users into
}

// everywhere stands for all accounts in place of a list.
const everywhere = "*"

// newDelegation reads what the claims of an account say, whose users are signed by
// those.
func newDelegation(key string, claims *jwt.ExternalAuthorization, users signers) *delegation {
	return &delegation{
		users: claims.AuthUsers, allowed: claims.AllowedAccounts,
		service: inquiry.Service{
			Account: key, Key: key, XKey: claims.XKey,
			Trusts: func(issuer, account string) error {
				if account != "" && account != key {
					return fmt.Errorf("auth callout response issuer account %q is not the callout account", account)
				}
				if _, known := users.scope(issuer); !known {
					return inquiry.ErrSigner
				}
				return nil
			},
		},
	}
}

// decides reports whether the service has a say about a user of the account.
func (d *delegation) decides(user string) bool { return d != nil && !slices.Contains(d.users, user) }

// reaches reports whether the service may let users into an account.
func (d *delegation) reaches(account string) bool {
	return account == d.service.Account || slices.Contains(d.allowed, account) || slices.Equal(d.allowed, []string{everywhere})
}

// delegate asks the service of an account about somebody whom the account would let
// in. Whatever it says, they do not stay longer than they might.
func (a *authenticator) delegate(ctx context.Context, in *record, attempt *auth.Attempt, shown *auth.Identity) (auth.Verdict, error) {
	verdict, err := in.delegation.service.Decide(ctx, a.host, attempt, func(user *jwt.UserClaims) (*inquiry.Place, error) {
		return a.place(ctx, in, user)
	})
	if id := verdict.Identity; id != nil {
		id.Name, id.Expires = shown.Name, grants.Earlier(id.Expires, shown.Expires)
	}
	return verdict, err
}

// place is where a user of the service belongs: in the account that issued it, with
// what the signing key gives. The error is an *inquiry.Refusal.
func (a *authenticator) place(ctx context.Context, in *record, user *jwt.UserClaims) (*inquiry.Place, error) {
	refuse := func(reason auth.Reason, text string, args ...any) (*inquiry.Place, error) {
		return nil, inquiry.Refuse(reason, text, args...)
	}
	key := cmp.Or(user.IssuerAccount, user.Issuer)
	if !in.delegation.reaches(key) {
		return refuse(auth.BadCredentials, "Account %q not permitted as valid account option for auth callout for account %q", key, in.account.Name)
	}
	target, err := a.forUser(ctx, key, false)
	if err != nil {
		refusal := inquiry.Refuse(auth.BadCredentials, "No valid account %q for auth callout response on account %q: %v", key, in.account.Name, host.ErrNoAccount)
		if errors.Is(err, auth.ErrUnknownAccount) && a.store.shared() {
			refusal.Missing = key
		}
		return nil, refusal
	}
	scope, known := target.signers.scope(user.Issuer)
	if !known {
		return refuse(auth.BadCredentials, "User JWT issuer %q is not known", user.Issuer)
	}
	granted := user.UserPermissionLimits
	if scope != nil {
		if granted, err = scope.apply(user, target.account); errors.Is(err, errNotEmpty) {
			return refuse(auth.BadCredentials, "User JWT is not valid: %v", err)
		} else if err != nil {
			return refuse(auth.BadCredentials, "User JWT generated invalid permissions: %v", err)
		}
	}
	if target.revoked.IsRevoked(user.Subject, grants.Unix(user.IssuedAt)) {
		return refuse(auth.Revoked, "User JWT is revoked in account %q", key)
	}
	return &inquiry.Place{
		Account: key, Granted: &granted, Proof: issuance{issued: user.IssuedAt, scope: scope.name()}.String(),
	}, nil
}

// issuance is what has to be known of a user that a service made, as long as it is
// connected.
type issuance struct {
	issued int64  // when, in Unix seconds
	scope  string // of the signing key, empty for a plain one
}

// issuanceForm is how the proof of an identity holds it.
const issuanceForm = "issued at %d by scope %q"

// String is the proof of the identity.
func (i issuance) String() string { return fmt.Sprintf(issuanceForm, i.issued, i.scope) }

// issuanceOf reports whether somebody who is connected was made a user by a service.
func issuanceOf(before *auth.Identity) (i issuance, ok bool) {
	if before == nil {
		return i, false
	}
	_, err := fmt.Sscanf(before.Proof, issuanceForm, &i.issued, &i.scope)
	return i, err == nil
}

// judgeIssued judges a user again that a service made. The service is not asked once
// more: the claims of the account that the user is in decide.
func (a *authenticator) judgeIssued(ctx context.Context, before *auth.Identity, i issuance) (auth.Verdict, error) {
	in, err := a.forUser(ctx, before.Account, true)
	if err != nil {
		return a.unresolved(before.Account, err)
	}
	scope, known := in.signers.scope(before.Issuer)
	switch {
	case !known:
		return reject(auth.TermsChanged, "account %s no longer has the signing key %s", in.account.Name, before.Issuer), nil
	case scope.name() != i.scope:
		return reject(auth.TermsChanged, "the scope of the signing key %s has changed", before.Issuer), nil
	case in.revoked.IsRevoked(before.Key, time.Unix(i.issued, 0)):
		return reject(auth.Revoked, "user %s: the JWT issued at %v is revoked", before.Key, time.Unix(i.issued, 0)), nil
	}
	id := *before
	id.Generation, id.Driver = 0, ""
	return auth.Verdict{Outcome: auth.Accept, Identity: &id}, nil
}
