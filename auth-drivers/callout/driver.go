package callout

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/auth-drivers/internal/inquiry"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver makes authenticators that ask a service.
type Driver struct{}

// Describe tells what the driver is.
func (Driver) Describe() auth.Description {
	return auth.Description{
		Name:    "callout",
		Summary: "delegates authentication to an auth callout service",
		Reads: []auth.AttemptField{
			auth.ReadsUser, auth.ReadsPassword, auth.ReadsToken, auth.ReadsNKey, auth.ReadsSignature,
			auth.ReadsTLS, auth.ReadsRemote,
		},
		Options:      table,
		Capabilities: auth.Reviews | auth.Reevaluates,
	}
}

// defaultAccount is the one that an empty name stands for.
const defaultAccount = "$G"

// Open takes over the settings.
func (Driver) Open(_ context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	a := &authenticator{
		host: h, issuer: issuerOption.Get(settings), users: usersOption.Get(settings),
		allowed: allowedOption.Get(settings), accounts: accountsOption.Get(settings),
	}
	a.service = inquiry.Service{
		Account: cmp.Or(accountOption.Get(settings), defaultAccount), Key: a.issuer, XKey: xkeyOption.Get(settings), Trusts: a.trusts,
	}
	if !slices.Contains(a.accounts, a.service.Account) {
		h.Log().Error(fmt.Sprintf("Authorization callout account %q not valid", a.service.Account))
	}
	return a, nil
}

// authenticator is immutable once opened.
type authenticator struct {
	auth.NoAccounts
	auth.NoTick
	host     host.Host
	service  inquiry.Service
	issuer   string
	users    []string // that the service is not asked about
	allowed  []string // accounts that it has a say about; empty means all
	accounts []string // that it may let people into
}

// Authenticate asks the service about whoever it has a say about.
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	if judged := attempt.Judged; !a.decides(attempt, judged) {
		return a.left(judged), nil
	}
	return a.service.Decide(ctx, a.host, certified(attempt), func(user *jwt.UserClaims) (*inquiry.Place, error) {
		return a.place(user, attempt)
	})
}

// certified is the attempt with the user that its certificate was mapped to, if any, in
// place of the one that the client says it is.
func certified(attempt *auth.Attempt) *auth.Attempt {
	if attempt.TLS == nil || !attempt.TLS.MapUser || attempt.Judged == nil || attempt.Judged.Identity == nil {
		return attempt
	}
	mapped := *attempt
	mapped.User = attempt.Judged.Identity.User
	return &mapped
}

// decides reports whether the service has a say about an attempt: not about its own
// users, whether they were let in or not, and of those that were let in only about
// the ones in certain accounts.
func (a *authenticator) decides(attempt *auth.Attempt, judged *auth.Verdict) bool {
	if judged == nil || judged.Identity == nil {
		return !slices.Contains(a.users, cmp.Or(attempt.NKey, attempt.User))
	}
	in := cmp.Or(judged.Identity.Account, defaultAccount)
	return !slices.Contains(a.users, judged.Identity.Key) &&
		(leafnode(attempt) || in == defaultAccount || len(a.allowed) == 0 || slices.Contains(a.allowed, in))
}

// left leaves an attempt as it was judged. When one of the service's own users is not
// let in, their account is told.
func (a *authenticator) left(judged *auth.Verdict) auth.Verdict {
	if judged != nil && judged.Outcome == auth.Accept {
		return auth.Verdict{Outcome: auth.NotMine}
	}
	verdict := auth.Verdict{Reason: auth.UnknownCredentials}
	if judged != nil && judged.Outcome == auth.Reject {
		verdict = *judged
	}
	verdict.Outcome, verdict.Account, verdict.Detail = auth.Reject, a.service.Account, failed
	return verdict
}

// failed is what the service's account is told of its own users (close reasons).
const failed = "Authentication Failure"

// leafnode reports whether the connection is one of another server.
func leafnode(attempt *auth.Attempt) bool {
	return attempt.Type == auth.Leafnode || attempt.Type == auth.LeafnodeWS
}

// trusts is described at inquiry.Service.
func (a *authenticator) trusts(issuer, _ string) error {
	if issuer != a.issuer {
		return inquiry.ErrSigner
	}
	return nil
}

// place is the account that a user of the service names by its audience. The error is
// an *inquiry.Refusal.
func (a *authenticator) place(user *jwt.UserClaims, attempt *auth.Attempt) (*inquiry.Place, error) {
	of := a.service.Account
	switch {
	case judgedProxyless(attempt):
		return nil, inquiry.Refuse(auth.ProxyRequired, inquiry.ProxyRequired)
	case user.Issuer != a.issuer:
		return nil, inquiry.Refuse(auth.BadCredentials, "Wrong issuer for auth callout response on account %q, expected %q got %q", of, a.issuer, user.Issuer)
	case user.IssuerAccount != "":
		return nil, inquiry.Refuse(auth.BadCredentials, "Error non operator mode account %q: attempted to use issuer_account", of)
	case !slices.Contains(a.accounts, user.Audience):
		return nil, inquiry.Refuse(auth.BadCredentials, "No valid account %q for auth callout response on account %q: %v", user.Audience, of, host.ErrNoAccount)
	}
	return &inquiry.Place{Account: user.Audience, Granted: &user.UserPermissionLimits}, nil
}

// judgedProxyless reports whether the connection was refused before because no proxy
// vouches for it: nobody may overrule that.
func judgedProxyless(attempt *auth.Attempt) bool {
	return attempt.Judged != nil && attempt.Judged.Outcome == auth.Reject && attempt.Judged.Reason == auth.ProxyRequired
}

// Close has nothing to release.
func (a *authenticator) Close(context.Context) error { return nil }
