package system

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
)

// Logger takes lines about what cannot be told otherwise.
type Logger interface {
	Warnf(format string, args ...any)
	Errorf(format string, args ...any)
}

// Options describe a server to its system account. Only WatchRoutes is optional.
type Options struct {
	// Broker that has a system account, and lets no clients in yet.
	Broker *broker.Broker
	Clock  clock.Clock
	Log    Logger
	// Identity returns what the server says of itself by now: the same value until
	// that changes.
	Identity func() *Identity
	// Statistics returns the document statsz, given how many servers there are.
	Statistics func(activeServers int) any
	// AccountStatistics returns the traffic of an account, as an object of JSON, and
	// false when there is no such account.
	AccountStatistics func(account string) (any, bool)
	// Server and Account are what is answered about the server and about an account.
	Server  []Endpoint
	Account []AccountEndpoint
	// Reload reads the configuration again and returns when that is done.
	Reload func(context.Context) error
	// WatchRoutes is set in a cluster. It calls changed, in order, when the first route to a server opens or the last
	// one closes.
	WatchRoutes func(changed func(serverID string, joined bool)) (cancel func())
}

// System is the server's part in its system account. All methods are safe for
// concurrent use.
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

	asides  sync.Mutex // held while running grows, and when that is over
	running sync.WaitGroup

	sending sync.Mutex // messages leave in the order of their numbers
	seq     uint64     // of the last message; guarded by sending
	// introduced is the identity that was sent last; guarded by sending.
	introduced *introduction
}

// Start begins to publish and to answer. Close ends that.
func Start(o Options) (*System, error) {
	s := &System{Options: o, account: o.Broker.SystemAccount()}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	var err error
	s.service, err = o.Broker.NewService(broker.ServiceOptions{Name: "system", Handle: s.handle})
	if err != nil {
		return nil, fmt.Errorf("system account: %w", err)
	}
	if o.WatchRoutes != nil {
		err = s.joinCluster()
	}
	if err == nil {
		err = s.listen()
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

// LameDuck announces that the server is going to leave.
func (s *System) LameDuck() {
	s.lameDuck.Store(true)
	s.depart(lameDuckEvent)
}

// withdrawn reports whether the other servers have stopped counting this one. It then sends them no more reports, and
// does not answer requests to all servers.
func (s *System) withdrawn() bool { return s.cluster != nil && s.lameDuck.Load() }

// Close announces that the server leaves, and ends everything. Connections are there
// still.
func (s *System) Close() {
	s.Broker.TraceTo(nil)
	s.watch.Close()
	if s.cluster != nil {
		s.cluster.unwatch()
	}
	s.asides.Lock()
	s.cancel()
	s.asides.Unlock()
	s.running.Wait()
	s.depart(shutdownEvent)
	s.closeServices()
}

func (s *System) closeServices() {
	s.service.Close()
	if s.cluster != nil {
		s.cluster.service.Close()
	}
}

// aside does something that takes its time, while requests are answered. It is to end
// when the context does.
func (s *System) aside(do func()) {
	s.asides.Lock()
	defer s.asides.Unlock()
	if s.ctx.Err() == nil {
		s.running.Go(do)
	}
}

func (s *System) depart(how string) {
	s.send(s.account, s.serverSubject(how), func(sv *server) any { return sv })
}

// serverSubject is the subject of an event of this server.
func (s *System) serverSubject(name string) string {
	return "$SYS.SERVER." + s.Broker.ID() + "." + name
}

// The events of a server that leaves.
const (
	lameDuckEvent = "LAMEDUCK"
	shutdownEvent = "SHUTDOWN"
)
