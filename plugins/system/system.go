package system

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock"
)

// Logger receives the problems that cannot be reported to a requester.
type Logger interface {
	Warnf(format string, args ...any)
	Errorf(format string, args ...any)
}

// Options configures a System. Only WatchRoutes is optional.
type Options struct {
	// Broker must have a system account, and must not accept clients yet.
	Broker *broker.Broker
	Clock  clock.Clock
	Log    Logger
	// Identity returns the server's current identity. It must return the same pointer until the identity changes.
	Identity func() *Identity
	// Statistics returns the statsz object, given the number of active servers.
	Statistics func(activeServers int) any
	// AccountStatistics returns an account's statistics as a value that encodes to a JSON object, or false if there is
	// no such account.
	AccountStatistics func(account string) (any, bool)
	// Server and Account are the endpoints for requests about the server and about an account.
	Server  []Endpoint
	Account []AccountEndpoint
	// Reload reloads the configuration, and returns when that is done.
	Reload func(context.Context) error
	// WatchRoutes is set in a cluster. It calls changed, in order, when the first route to a server opens or the last
	// one closes.
	WatchRoutes func(changed func(serverID string, joined bool)) (cancel func())
}

// System is the server's client in its system account. All methods are safe for concurrent use.
type System struct {
	Options
	account  string // the system account's name
	service  *broker.Service
	watch    *broker.Watch
	cluster  *cluster // nil for a single server
	lameDuck atomic.Bool
	handlers map[string]handler // by kind of subject and name
	ctx      context.Context
	cancel   context.CancelFunc

	backgroundMu sync.Mutex // orders additions to running with the cancellation of ctx
	running      sync.WaitGroup

	sendMu sync.Mutex // keeps messages in the order of their sequence numbers
	seq    uint64     // sequence number of the last message; guarded by sendMu
	// lastIdentity is the identity in the last message. It is guarded by sendMu.
	lastIdentity *encodedIdentity
}

// Start starts publishing events and serving requests, until Close is called.
func Start(o Options) (*System, error) {
	s := &System{Options: o, account: o.Broker.SystemAccount()}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	var err error
	s.service, err = o.Broker.NewService(broker.ServiceOptions{Name: "system", Handle: s.handle})
	if err != nil {
		return nil, fmt.Errorf("system account: %w", err)
	}
	contract.ServiceOf(s.service).SendForOthers()
	if o.WatchRoutes != nil {
		err = s.joinCluster()
	}
	if err == nil {
		err = s.subscribe()
	}
	if err != nil {
		s.closeServices()
		return nil, fmt.Errorf("system account: %w", err)
	}
	s.watch = o.Broker.Watch(broker.WatchOptions{Wants: s.wants})
	s.running.Go(s.run)
	if s.cluster != nil {
		s.cluster.unwatch = o.WatchRoutes(s.cluster.routeChanged)
	}
	o.Broker.TraceTo(s.publishTrace)
	return s, nil
}

// LameDuck announces that the server has entered lame duck mode.
func (s *System) LameDuck() {
	s.lameDuck.Store(true)
	s.publishDeparture(lameDuckEvent)
}

// withdrawn reports whether the other servers have stopped counting this one. It then sends them no more reports, and
// does not answer requests to all servers.
func (s *System) withdrawn() bool { return s.cluster != nil && s.lameDuck.Load() }

// Close stops the System and publishes the shutdown event. Call it before the client connections are closed.
func (s *System) Close() {
	s.Broker.TraceTo(nil)
	s.watch.Close()
	if s.cluster != nil {
		s.cluster.unwatch()
	}
	s.backgroundMu.Lock()
	s.cancel()
	s.backgroundMu.Unlock()
	s.running.Wait()
	s.publishDeparture(shutdownEvent)
	s.closeServices()
}

func (s *System) closeServices() {
	s.service.Close()
	if s.cluster != nil {
		s.cluster.service.Close()
		s.cluster.holds.Close()
	}
}

// background runs a slow task in its own goroutine, unless the System is closed. The task must return when s.ctx ends.
func (s *System) background(do func()) {
	s.backgroundMu.Lock()
	defer s.backgroundMu.Unlock()
	if s.ctx.Err() == nil {
		s.running.Go(do)
	}
}

func (s *System) publishDeparture(how string) {
	s.send(s.account, s.serverSubject(how), func(sv *serverInfo) any { return sv })
}

// serverSubject returns the subject of an event of this server.
func (s *System) serverSubject(name string) string {
	return "$SYS.SERVER." + s.Broker.ID() + "." + name
}

// The events of a server that is shutting down.
const (
	lameDuckEvent = "LAMEDUCK"
	shutdownEvent = "SHUTDOWN"
)
