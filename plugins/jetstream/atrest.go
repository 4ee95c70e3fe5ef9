package jetstream

import (
	"context"
	"errors"
	"fmt"

	coreaccount "github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/core/configured"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// AtRest calls do with the streams of the account owner while no server runs. The configured limits apply.
// New streams go to the named store unless they name another.
func AtRest(
	ctx context.Context, o *config.Options, in engine.Options, owner, store string, do func(*UnservedAccount) error,
) (err error) {
	limits, enabled := limitsAtRest(o, owner)
	if !enabled || !configured.JetStream(o) {
		return fmt.Errorf("JetStream is not enabled for account %q", owner)
	}
	b, err := offlineBroker(o, owner)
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
		Domain: o.JetStream.Domain, Settings: configuredSettings(o),
		Store: func(api.Storage) string { return store },
	})
	if err != nil {
		return err
	}
	defer js.Close()
	streams := js.OpenUnserved(owner, limits)
	defer streams.Close()
	return do(streams)
}

// limitsAtRest returns the limits of an account, and reports false if it cannot have streams.
func limitsAtRest(o *config.Options, name string) (_ AccountLimits, enabled bool) {
	limits, listed := configuredAccounts(o)[name]
	isConfigured := o.Account(name) != nil || name == config.DefaultAccount || name == config.SystemAccount
	switch t := o.AccountTemplate(name); {
	case isConfigured:
		return limits, listed
	case t != nil:
		_, err := t.Account(name)
		return writtenLimits(t.Example.JetStream), err == nil && t.Example.JetStream != nil
	}
	// Only a running server can ask a resolver.
	return AccountLimits{Limits: api.Unlimited()}, configured.OperatorMode(o) || len(o.Auth) > 0
}

// offlineBroker returns a broker with one account and no listener.
func offlineBroker(o *config.Options, name string) (*broker.Broker, error) {
	accounts := coreaccount.NewSet()
	change, err := accounts.Prepare(coreaccount.Definitions{
		Accounts: []coreaccount.Definition{{Name: name, Limits: coreaccount.Unlimited()}},
	})
	if err != nil {
		return nil, err
	}
	change.Commit()
	return broker.New(broker.Options{
		DontListen: true, Accounts: accounts, MaxPayload: int(o.Limits.MaxPayload), MaxPending: o.Limits.MaxPending,
	})
}
