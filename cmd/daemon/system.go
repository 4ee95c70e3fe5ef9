package daemon

import (
	"context"
	"errors"
	"maps"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/system"
)

// administration is how the server can be watched and told what to do by messages.
type administration struct {
	system *system.System // nil without a system account
	// events is the same, for those who may be early: handshakes of the monitoring
	// listener.
	events atomic.Pointer[system.System]
	// turns takes what has to be done in turn with reloads.
	turns   chan turn
	leaving chan struct{}  // closed when the server stops
	admin   *adminListener // nil when there is none
	// identified is what the server says of itself, made when it was first asked for.
	identified atomic.Pointer[identified]
}

// identified is an identity and the options that it was made of.
type identified struct {
	by       *loadedOptions
	identity *system.Identity
}

// startSystem begins to publish and answer in the system account, if there is one.
func (s *server) startSystem() error {
	if s.accounts.System() == nil {
		return nil
	}
	m := s.documents
	var err error
	s.system, err = system.Start(system.Options{
		Broker: s.broker, Clock: clock.System(), Log: s.log,
		Identity:   s.identity,
		Statistics: func(servers int) any { return m.Statsz(servers) },
		AccountStatistics: func(account string) (any, bool) {
			stat, known := m.AccountStat(account)
			return stat, known
		},
		Server: append(serverEndpoints(m), s.pluginEndpoints()...), Account: accountEndpoints(m),
		Reload: s.askReload,
	})
	s.events.Store(s.system)
	return err
}

// sharing adds to an account that a document describes what all of them take of the
// system account, which stays the same while the server runs; nil without one.
func sharing(o *config.Options) func(*account.Definition) {
	name := o.System.Account
	if o.System.Disabled || name == "" {
		return nil
	}
	return func(d *account.Definition) {
		system.ShareWith(d, name)
		if hasStreams(o) && o.JetStream.Domain != "" {
			// A domain that is no subject was refused with the configuration.
			_ = jetstream.JoinDomain(d, o.JetStream.Domain)
		}
	}
}

// stopSystem tells the system account that the server leaves.
func (s *server) stopSystem() {
	if s.system != nil {
		s.system.Close()
	}
}

// identity is what the server says of itself by now.
func (s *server) identity() *system.Identity {
	loaded := s.inForce.Load()
	if known := s.identified.Load(); known != nil && known.by == loaded {
		return known.identity
	}
	o := loaded.options
	i := &system.Identity{
		Name: s.broker.Name(), Host: o.Client.Host, ID: s.broker.ID(), Version: broker.NATSVersion,
		Tags: o.Identity.Tags, Metadata: o.Identity.Metadata, FeatureFlags: featureFlags(o), JetStream: hasStreams(o),
	}
	if hasStreams(o) {
		i.Domain = o.JetStream.Domain
	}
	s.identified.Store(&identified{loaded, i})
	return i
}

// featureFlags are all that are known, and whether they are on.
func featureFlags(o *config.Options) map[string]bool {
	flags := maps.Clone(config.KnownFeatureFlags)
	for name := range flags {
		if value, set := o.Identity.FeatureFlags[name]; set {
			flags[name] = value
		}
	}
	return flags
}

// turn is something that nobody else may change the server's drivers during.
type turn struct {
	do   func(context.Context) error
	done chan error // takes what came of it
}

// inTurn does something in turn with the reloads that signals ask for.
func (s *server) inTurn(ctx context.Context, do func(context.Context) error) error {
	t := turn{do, make(chan error, 1)}
	select {
	case s.turns <- t:
		return <-t.done
	case <-s.leaving:
		return errLeaving
	case <-ctx.Done():
		return ctx.Err()
	}
}

// errLeaving is why nothing is done any more.
var errLeaving = errors.New("the server stops")

// askReload has the configuration read again.
func (s *server) askReload(ctx context.Context) error { return s.inTurn(ctx, s.reloadConfiguration) }
