package userpass

import (
	"context"

	"github.com/trellismq/trellis/auth-drivers/internal/roster"
	"github.com/trellismq/trellis/auth-drivers/internal/secret"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver makes authenticators for users with passwords.
type Driver struct{}

// Describe returns the driver's name, options and capabilities.
func (Driver) Describe() auth.Description {
	return auth.Description{
		Name:         "userpass",
		Summary:      "users with a name and a password, in plain text or as a bcrypt hash",
		Reads:        []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword, auth.ReadsRemote},
		CacheKey:     []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword, auth.ReadsRemote},
		Options:      table,
		Capabilities: auth.Reevaluates,
	}
}

// Open indexes the configured users.
func (Driver) Open(_ context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	a := &authenticator{
		host:            h,
		users:           make(map[string]*roster.User),
		requirePassword: requirePassword.Get(settings),
	}
	plain := false
	for _, user := range roster.Read(settings) {
		a.users[user.Name] = user
		if user.Password.Cost() > a.decoy.Cost() {
			a.decoy = user.Password
		}
		certificateOnly := user.Password.Empty() && a.requirePassword
		plain = plain || !user.Password.Hashed() && !certificateOnly
	}
	if plain {
		h.Log().Warn("Plaintext passwords detected, use nkeys or bcrypt")
	}
	return a, nil
}

// authenticator is immutable once opened.
type authenticator struct {
	auth.NoAccounts
	auth.NoTick
	host            host.Host
	users           map[string]*roster.User
	requirePassword bool
	// decoy is the most expensive configured hash. An unknown user's password is compared with it, so that timing does
	// not reveal which names exist. A re-check skips this, because no client waits for it.
	decoy secret.Secret
}

// Authenticate decides attempts that have a known user name. The configured default user needs no password.
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	if attempt.User == "" {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	user := a.users[attempt.User]
	if user == nil {
		if !attempt.Recheck && attempt.Before == nil {
			_, _ = a.decoy.Verify(ctx, a.host, attempt.Password) // only its duration matters
		}
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	if attempt.Default {
		return user.Admit(attempt, a.host.Now(), true), nil
	}
	matches, err := user.Password.Authenticates(ctx, a.host, attempt, attempt.Password)
	if err != nil {
		return auth.Verdict{}, err
	}
	certificateOnly := user.Password.Empty() && a.requirePassword
	return user.Admit(attempt, a.host.Now(), matches && !certificateOnly), nil
}

// Close has nothing to release.
func (a *authenticator) Close(context.Context) error { return nil }
