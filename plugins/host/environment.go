package host

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/sdk/auth"
	sdk "github.com/trellismq/trellis/sdk/host"
)

// Environment is what drivers get from the program around the host. The zero
// value of every field means its default.
type Environment struct {
	// Log takes what drivers have to say; default: nobody.
	Log Logger
	// Clock schedules the drivers' ticks; default: the system clock.
	Clock clock.Clock
	// Now is the broker's time; default: that of Clock.
	Now func() time.Time
	// Recheck makes the broker judge again the connections whose identity it
	// answers true for. It must not wait for that. Default: nothing happens.
	Recheck func(selects func(*auth.Identity) bool)
	// Refresh has the accounts described anew that documents describe: one, or all when
	// the name is empty. It must not wait for that. Default: nothing happens.
	Refresh func(account string)
	// Load sees to it that an account is there in which a driver makes a request; default:
	// nothing needs to be done.
	Load func(ctx context.Context, account string) error
	// Broker is the one that drivers speak for. It is asked for when they do, which is
	// after it was made. Without it nobody may be configured to.
	Broker func() *broker.Broker
	// Server is what the broker does not know of the server: where it listens, its
	// cluster, tags and version.
	Server sdk.Server

	courier *courier
}

func (e *Environment) setDefaults() {
	if e.Clock == nil {
		e.Clock = clock.System()
	}
	if e.Now == nil {
		e.Now = e.Clock.Now
	}
	if e.Recheck == nil {
		e.Recheck = func(func(*auth.Identity) bool) {}
	}
	if e.Refresh == nil {
		e.Refresh = func(string) {}
	}
	if e.Load == nil {
		e.Load = func(context.Context, string) error { return nil }
	}
	e.courier = &courier{broker: e.Broker, load: e.Load}
}

// seat is the place of one open driver in the program: its sdk/host.
type seat struct {
	environment *Environment
	log         *slog.Logger
	link        string
	scope       scope
	grant       grant
	resolves    bool // accounts, by documents
	cache       *cache
	closed      atomic.Bool
}

var _ sdk.Host = (*seat)(nil)

func newSeat(e *Environment, p *planned) *seat {
	return &seat{
		environment: e, log: NewLog(e.Log).With("authenticator", p.name), link: p.name, scope: p.scope, grant: p.grant,
		resolves: p.description.Capabilities&auth.ResolvesAccounts != 0,
		cache:    newCache(&p.description, p.cache, e.Now),
	}
}

// Log is the program's log, marked with the link's name.
func (s *seat) Log() *slog.Logger { return s.log }

// Now is the broker's time.
func (s *seat) Now() time.Time { return s.environment.Now() }

// Announce has the connections judged again that the change selects among those
// that the link let in, and answers forgotten that may be others now. What a link that resolves accounts says of whole accounts is
// asked for anew.
func (s *seat) Announce(change sdk.Change) error {
	switch {
	case s.closed.Load():
		return sdk.ErrClosed
	case change.Account != "" && !s.scope.allows(change.Account):
		return sdk.ErrNotGranted
	}
	selects := func(id *auth.Identity) bool {
		return id.Driver == s.link &&
			(change.Account == "" || bound(id.Account) == change.Account) &&
			(change.Key == "" || id.Key == change.Key)
	}
	s.cache.forget(selects)
	s.environment.Recheck(selects)
	if s.resolves && change.Key == "" {
		s.environment.Refresh(change.Account)
	}
	return nil
}
