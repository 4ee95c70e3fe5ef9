package callout

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/auth-drivers/internal/inquiry"
	"github.com/trellismq/trellis/internal/base/accountname"
	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver makes authenticators that call an auth callout service.
type Driver struct{}

// Describe returns the driver's name, options and capabilities.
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

// defaultAccount is the account that an empty name refers to.
const defaultAccount = "$G"

// Open returns an authenticator for the settings.
func (Driver) Open(_ context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	if err := checkAlgorithms(settings); err != nil {
		return nil, err
	}
	a := &authenticator{
		host: h, issuerKey: issuerOption.Get(settings), users: usersOption.Get(settings),
		allowed: allowedOption.Get(settings), accounts: accountsOption.Get(settings),
		patterns: patternsOption.Get(settings),
	}
	a.issuer = jwtread.ID(a.issuerKey)
	a.service = inquiry.Service{
		Account: cmp.Or(accountOption.Get(settings), defaultAccount),
		Key:     a.issuer,
		XKey:    xkeyOption.Get(settings),
		Users:   a.users,
		Signer:  a.signer,

		Algorithms:  algorithmsOption.Get(settings),
		PostQuantum: nkeys.Algorithm(a.issuer).IsPostQuantum(),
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
	issuer   string               // ID of issuerKey
	users    []string             // bypass the callout
	allowed  []string             // accounts delegated to the service; empty means all
	accounts []string             // accounts that the service may bind users to
	patterns accountname.Patterns // of further ones

	issuerKey string
}

// Authenticate calls the service if the attempt is delegated to it.
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	if earlier := attempt.Judged; !a.isDelegated(attempt, earlier) {
		return a.keepVerdict(earlier), nil
	}
	return a.service.Decide(ctx, a.host, withMappedUser(attempt), func(user *jwt.UserClaims) (*inquiry.Place, error) {
		return a.place(user, attempt)
	})
}

// withMappedUser returns the attempt with the user that its certificate was mapped to, if any, in place of the user in
// CONNECT.
func withMappedUser(attempt *auth.Attempt) *auth.Attempt {
	if attempt.TLS == nil || !attempt.TLS.MapUser || attempt.Judged == nil || attempt.Judged.Identity == nil {
		return attempt
	}
	mapped := *attempt
	mapped.User = attempt.Judged.Identity.User
	return &mapped
}

// isDelegated reports whether the service decides an attempt. It never decides for its own users. For users who are
// already accepted, it decides only in the delegated accounts.
func (a *authenticator) isDelegated(attempt *auth.Attempt, earlier *auth.Verdict) bool {
	if earlier == nil || earlier.Identity == nil {
		return !slices.Contains(a.users, cmp.Or(attempt.NKey, attempt.User))
	}
	in := cmp.Or(earlier.Identity.Account, defaultAccount)
	return !slices.Contains(a.users, earlier.Identity.Key) &&
		(isLeafnode(attempt) || in == defaultAccount || len(a.allowed) == 0 || slices.Contains(a.allowed, in))
}

// keepVerdict keeps the earlier verdict. A rejection of one of the service's own users is reported to its account.
func (a *authenticator) keepVerdict(earlier *auth.Verdict) auth.Verdict {
	if earlier != nil && earlier.Outcome == auth.Accept {
		return auth.Verdict{Outcome: auth.NotMine}
	}
	verdict := auth.Verdict{Reason: auth.UnknownCredentials}
	if earlier != nil && earlier.Outcome == auth.Reject {
		verdict = *earlier
	}
	verdict.Outcome = auth.Reject
	verdict.Account = a.service.Account
	verdict.Detail = authFailure
	return verdict
}

// authFailure is the reason reported to the service's account when one of its own users is rejected (close reasons).
const authFailure = "Authentication Failure"

// isLeafnode reports whether the attempt comes from a leaf node.
func isLeafnode(attempt *auth.Attempt) bool {
	return attempt.Type == auth.Leafnode || attempt.Type == auth.LeafnodeWS
}

// signer implements inquiry.Service.Signer.
func (a *authenticator) signer(issuer, _ string) (string, error) {
	if issuer != a.issuer {
		return "", inquiry.ErrSigner
	}
	return a.issuerKey, nil
}

// place returns the account that an issued user names in its audience. The error is an *inquiry.Refusal.
func (a *authenticator) place(user *jwt.UserClaims, attempt *auth.Attempt) (*inquiry.Place, error) {
	account := a.service.Account
	switch {
	case lacksRequiredProxy(attempt):
		return nil, inquiry.Refuse(auth.ProxyRequired, inquiry.ProxyRequired)
	case user.Issuer != a.issuer:
		return nil, inquiry.Refuse(auth.BadCredentials,
			"Wrong issuer for auth callout response on account %q, expected %q got %q", account, a.issuer, user.Issuer)
	case user.IssuerAccount != "":
		return nil, inquiry.Refuse(auth.BadCredentials,
			"Error non operator mode account %q: attempted to use issuer_account", account)
	case !slices.Contains(a.accounts, user.Audience) && a.patterns.Of(user.Audience) == "":
		return nil, inquiry.Refuse(auth.BadCredentials,
			"No valid account %q for auth callout response on account %q: %v",
			user.Audience, account, host.ErrNoAccount)
	}
	return &inquiry.Place{Account: user.Audience, Signer: a.issuerKey, Granted: &user.UserPermissionLimits}, nil
}

// lacksRequiredProxy reports whether the connection was already rejected for not using a trusted proxy. The service
// cannot overrule that.
func lacksRequiredProxy(attempt *auth.Attempt) bool {
	return attempt.Judged != nil && attempt.Judged.Outcome == auth.Reject && attempt.Judged.Reason == auth.ProxyRequired
}

// Close has nothing to release.
func (a *authenticator) Close(context.Context) error { return nil }
