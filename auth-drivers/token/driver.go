package token

import (
	"context"

	"github.com/trellismq/trellis/auth-drivers/internal/secret"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver makes authenticators for a token.
type Driver struct{}

// Describe returns the driver's name, options and capabilities.
func (Driver) Describe() auth.Description {
	return auth.Description{
		Name:         "token",
		Summary:      "one shared token, in plain text or as a bcrypt hash",
		Reads:        []auth.AttemptField{auth.ReadsToken, auth.ReadsRemote},
		CacheKey:     []auth.AttemptField{auth.ReadsToken, auth.ReadsRemote},
		Options:      table,
		Capabilities: auth.Reevaluates,
	}
}

// Open returns an authenticator for the configured token.
func (Driver) Open(_ context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	token := secret.Of(tokenOption.Get(settings))
	return &authenticator{
		host:  h,
		token: token,
		terms: auth.TermsOf(settings),
		// All clients share one identity. The token must not appear in logs or monitoring.
		identity: auth.Identity{User: option.Redacted, Key: "token", Proof: token.Proof()},
	}, nil
}

// authenticator is immutable once opened.
type authenticator struct {
	auth.NoAccounts
	auth.NoTick
	host     host.Host
	token    secret.Secret
	terms    auth.Terms
	identity auth.Identity
}

// Authenticate accepts attempts that have the token.
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	if attempt.Token == "" {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	matches, err := a.token.Authenticates(ctx, a.host, attempt, attempt.Token)
	if err != nil || !matches {
		return auth.Verdict{Outcome: auth.NotMine}, err
	}
	return a.terms.Admit(attempt, a.host.Now(), a.identity), nil
}

// Close has nothing to release.
func (a *authenticator) Close(context.Context) error { return nil }
