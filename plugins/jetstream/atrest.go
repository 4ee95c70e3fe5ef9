package jetstream

import (
	"context"
	"errors"
	"fmt"

	coreaccount "github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// AtRest calls do with the streams of the account owner while no server runs. The configured limits apply.
// New streams go to the named store unless they name another. Without a store, it also opens the streams that an
// account has kept from when it had JetStream.
func AtRest(
	ctx context.Context, o *config.Options, in engine.Options, owner, store string, do func(*UnservedAccount) error,
) error {
	limits, enabled := limitsAtRest(o, owner)
	if !enabled && store != "" {
		return notEnabledAtRest(owner)
	}
	storeOf := func(api.Storage) string { return store }
	return withStoppedServer(ctx, o, in, []string{owner}, storeOf, func(js *JetStream) error {
		hasStreams := len(js.unservedNames(owner)) > 0
		if !enabled && !hasStreams {
			return notEnabledAtRest(owner)
		}
		streams := js.OpenUnserved(owner, limits)
		defer streams.Close()
		return do(streams)
	})
}

func notEnabledAtRest(account string) error {
	return fmt.Errorf("JetStream is not enabled for account %q", account)
}

// withStoppedServer calls do with a JetStream that has some accounts, and serves none.
func withStoppedServer(
	ctx context.Context, o *config.Options, in engine.Options, accounts []string, storeOf func(api.Storage) string,
	do func(*JetStream) error,
) (err error) {
	if !configured.JetStream(o) {
		return notEnabledAtRest(accounts[0])
	}
	b, err := offlineBroker(o, accounts)
	if err != nil {
		return err
	}
	defer b.Shutdown()
	e, err := engine.Open(ctx, in)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Close(context.WithoutCancel(ctx))) }()
	js, err := Start(Options{
		Broker: b, Engine: e, Clock: clock.System(), Log: in.Log,
		Domain: o.JetStream.Domain, Settings: configuredSettings(o), Store: storeOf,
	})
	if err != nil {
		return err
	}
	defer js.Close()
	return do(js)
}

// limitsAtRest returns the limits of an account, and reports false if it cannot get streams.
func limitsAtRest(o *config.Options, name string) (_ AccountLimits, enabled bool) {
	if !configured.MayUseJetStream(o, name) {
		return AccountLimits{Limits: api.Unlimited()}, false
	}
	if limits, listed := configuredAccounts(o)[name]; listed {
		return limits, true
	}
	if t := o.AccountTemplate(name); t != nil {
		return writtenLimits(t.Example.JetStream), true
	}
	return AccountLimits{Limits: api.Unlimited()}, true // only a running server can ask a resolver
}

// offlineBroker returns a broker with some accounts and no listener.
func offlineBroker(o *config.Options, names []string) (*broker.Broker, error) {
	var defined coreaccount.Definitions
	for _, name := range names {
		defined.Accounts = append(defined.Accounts, coreaccount.Definition{Name: name, Limits: coreaccount.Unlimited()})
	}
	accounts := coreaccount.NewSet()
	change, err := accounts.Prepare(defined)
	if err != nil {
		return nil, err
	}
	change.Commit()
	return broker.New(broker.Options{
		DontListen: true, Accounts: accounts, MaxPayload: int(o.Limits.MaxPayload), MaxPending: o.Limits.MaxPending,
	})
}
