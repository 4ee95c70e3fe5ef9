package nkey

import (
	"context"
	"fmt"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/auth-drivers/internal/grants"
	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Driver makes authenticators for users with public keys.
type Driver struct{}

// Describe returns the driver's name, options and capabilities.
func (Driver) Describe() auth.Description {
	return auth.Description{
		Name:         "nkey",
		Summary:      "users with a public key who sign a nonce",
		Reads:        []auth.AttemptField{auth.ReadsNKey, auth.ReadsSignature, auth.ReadsRemote},
		Options:      table,
		Capabilities: auth.Reevaluates | auth.NeedsNonce,
	}
}

// Open parses the users' public keys.
func (Driver) Open(_ context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	a := &authenticator{host: h, users: make(map[string]*user), algorithms: algorithmsOption.Get(settings)}
	for _, entry := range usersOption.Get(settings) {
		public := keyOption.Get(entry)
		key, err := nkeys.FromPublicKey(public)
		if err != nil {
			return nil, fmt.Errorf("public key %s: %w", public, err)
		}
		a.users[public] = &user{key: key, terms: auth.TermsOf(entry)}
	}
	return a, nil
}

type user struct {
	key   nkeys.KeyPair // public key only
	terms auth.Terms
}

// authenticator is immutable once opened.
type authenticator struct {
	auth.NoAccounts
	auth.NoTick
	host  host.Host
	users map[string]*user // by public key

	algorithms algorithm.Allowed
}

// Authenticate decides attempts that have an nkey. The configured default user needs no signature.
func (a *authenticator) Authenticate(_ context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	if attempt.NKey == "" {
		return auth.Verdict{Outcome: auth.NotMine}, nil
	}
	user := a.users[attempt.NKey]
	if user == nil {
		return auth.Verdict{Outcome: auth.Reject, Reason: auth.UnknownCredentials, Detail: "unknown nkey"}, nil
	}
	verdict := user.terms.Admit(attempt, a.host.Now(), auth.Identity{User: attempt.NKey, Key: attempt.NKey})
	if verdict.Outcome != auth.Accept || attempt.Default {
		return verdict, nil
	}
	if err := a.algorithms.CheckKey(attempt.NKey); err != nil {
		return refused(err.Error()), nil
	}
	if !grants.SignedNonce(user.key, attempt) {
		return refused("missing or wrong signature"), nil
	}
	return verdict, nil
}

func refused(why string) auth.Verdict {
	return auth.Verdict{Outcome: auth.Reject, Reason: auth.BadCredentials, Detail: why}
}

// Close has nothing to release.
func (a *authenticator) Close(context.Context) error { return nil }
