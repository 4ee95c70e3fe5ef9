package daemon

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// AtRest does something with the streams of an account while no server runs, within the limits that one would have. New streams
// come to lie in the store of that name, unless they name another.
func AtRest(ctx context.Context, o *config.Options, in engine.Options, owner, store string, do func(*jetstream.Resting) error) (err error) {
	limits, uses := streamAccounts(o)[owner]
	if operated(o) { // only a server gets the account's document
		limits.Limits, uses = api.Unlimited(), owner != config.DefaultAccount
	}
	if !uses || !hasStreams(o) {
		return fmt.Errorf("JetStream is not enabled for account %q", owner)
	}
	b, err := secluded(o, owner)
	if err != nil {
		return err
	}
	defer b.Shutdown()
	e, err := engine.Open(ctx, in)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.Close(context.WithoutCancel(ctx))) }()
	js, err := jetstream.Start(jetstream.Options{
		Broker: b, Engine: e, Clock: clock.System(), Log: in.Log, Domain: o.JetStream.Domain, Settings: streamSettings(o),
		Store: func(api.Storage) string { return store },
	})
	if err != nil {
		return err
	}
	defer js.Close()
	resting := js.Rest(owner, limits)
	defer resting.Close()
	return do(resting)
}

// secluded makes a broker with an account that no client can reach.
func secluded(o *config.Options, name string) (*broker.Broker, error) {
	accounts := account.NewSet()
	change, err := accounts.Prepare(account.Definitions{Accounts: []account.Definition{{Name: name, Limits: account.Unlimited()}}})
	if err != nil {
		return nil, err
	}
	change.Commit()
	configured := brokerOptions(o)
	return broker.New(broker.Options{DontListen: true, Accounts: accounts, MaxPayload: configured.MaxPayload, MaxPending: configured.MaxPending})
}
