package host

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/requester"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/sdk/auth"
	sdk "github.com/trellismq/trellis/sdk/host"
)

// Environment provides the server's services to drivers. A zero field selects its default.
type Environment struct {
	// Log receives the drivers' log lines. The default discards them.
	Log Logger
	// Clock schedules the drivers' ticks. The default is the system clock.
	Clock clock.Clock
	// Now returns the broker's time. The default is Clock.Now.
	Now func() time.Time
	// Recheck makes the broker re-authenticate the connections whose identity selects matches. It must not wait for
	// that. The default does nothing.
	Recheck func(selects func(*auth.Identity) bool)
	// Refresh makes the server resolve an account from its document again, or all such accounts if the name is empty.
	// It must not wait for that. The default does nothing.
	Refresh func(account string)
	// Load ensures that an account is loaded before a driver makes a request in it. The default does nothing.
	Load func(ctx context.Context, account string) error
	// Broker returns the broker on whose behalf drivers make requests and sign. It is called only when they do, which
	// is after the broker was created. If it is nil, no driver may be configured with such a grant.
	Broker func() *broker.Broker
	// Server holds the server details that the broker does not know: listen address, cluster, tags and version.
	Server sdk.Server

	requester *requester.Requester
	services  *hostservice.Manager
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
	e.requester = &requester.Requester{Broker: e.Broker, Name: "authentication", InboxPrefix: "$SYS._INBOX."}
}

// driverHost implements sdk/host for one open authenticator.
type driverHost struct {
	environment *Environment
	log         *slog.Logger
	link        string // the link's name
	scope       scope
	grant       grant
	resolves    bool // the driver resolves accounts from documents
	cache       *cache
	services    *hostservice.LoginServices // nil unless one is granted
	closed      atomic.Bool
}

var _ sdk.Host = (*driverHost)(nil)

func newDriverHost(e *Environment, p *planned) *driverHost {
	h := &driverHost{
		environment: e, log: NewLog(e.Log).With("authenticator", p.name),
		link: p.name, scope: p.scope, grant: p.grant,
		resolves: p.resolvesAccounts(),
		cache:    newCache(&p.description, p.cache, e.Now),
	}
	if p.grants.Any() {
		h.services = e.services.OpenLogins(p.name, p.grants, e.Load)
	}
	return h
}

// Log returns the server's logger, tagged with the link's name.
func (h *driverHost) Log() *slog.Logger { return h.log }

// Now returns the broker's time.
func (h *driverHost) Now() time.Time { return h.environment.Now() }

// Announce invalidates the cached results that the change may affect, and re-authenticates the affected connections
// that this link accepted. If the link resolves accounts and the change is not limited to one key, it also refreshes
// the accounts.
func (h *driverHost) Announce(change sdk.Change) error {
	switch {
	case h.closed.Load():
		return sdk.ErrClosed
	case change.Account != "" && !h.scope.allows(change.Account):
		return sdk.ErrNotGranted
	}
	selects := func(id *auth.Identity) bool {
		return id.Driver == h.link &&
			(change.Account == "" || accountOrDefault(id.Account) == change.Account) &&
			(change.Key == "" || id.Key == change.Key)
	}
	h.cache.invalidate(selects)
	h.environment.Recheck(selects)
	if h.resolves && change.Key == "" {
		h.environment.Refresh(change.Account)
	}
	return nil
}
