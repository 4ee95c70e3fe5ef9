package session

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/core/session/lease"
	"github.com/trellismq/trellis/internal/base/logf"
	"github.com/trellismq/trellis/sdk/auth"
)

// ErrClosed is returned after the manager was shut down.
var ErrClosed = errors.New("broker is shut down")

// Authenticator checks credentials. core/broker.Authenticator, its public form, documents it.
type Authenticator interface {
	Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error)
	Required() bool
	NeedsNonce() bool
}

// Observer receives connection events, from any goroutine. It must not block.
type Observer interface {
	LeafObserver
	// Connected reports a completed login.
	Connected(c *Conn)
	// AuthFailed reports refused or revoked credentials, before the connection closes. text is for the named account.
	AuthFailed(c *Conn, account string, reason Reason, text string)
	// Disconnected reports a finished connection, whether or not it logged in. removed is then called with the
	// registry locked, as the connection leaves it.
	Disconnected(c *Conn) (removed func())
	// ConnectionCountChanged reports that an account gained or lost a connection.
	ConnectionCountChanged(account string)
}

// Config is the fixed configuration of a [Manager].
type Config struct {
	Dispatcher    *delivery.Dispatcher
	Network       *netio.Network
	Authenticator Authenticator // nil admits every client
	Observer      Observer
	Log           logf.Logger
}

// Manager owns the client connections of one server. It is safe for concurrent use.
type Manager struct {
	config         Config
	ctx            context.Context // ends at shutdown
	clock          *timing.Clock
	defaultAccount *delivery.Account
	leases         *lease.Scheduler
	waits          decisionWaits
	denials        denialLog
	missing        missingLog
	crowded        crowdedAccounts
	compiler       account.Compiler
	traffic        [trafficStripes]trafficStripe

	settings         atomic.Pointer[Settings]
	fallback         atomic.Pointer[FallbackResponder]
	remoteConns      sync.Map // account name to RemoteConnections
	authChanges      authChanges
	accepted         atomic.Uint64
	slowConsumers    atomic.Int64
	started          atomic.Bool
	stopping         atomic.Bool // see StopConfirming
	reportedShutdown atomic.Bool // see ReportShutdown
	rechecks         sync.WaitGroup
	selecting        atomic.Int64 // calls of Recheck whose leases are not due yet

	mu struct {
		sync.Mutex
		conns      registry
		leafs      map[Leaf]string // with their accounts
		leafCounts map[string]int  // by account
		listeners  []*netio.Listener
		draining   bool
		closed     bool
	}
}

// NewManager returns a manager without listeners. Authentication calls are cancelled when ctx ends.
func NewManager(ctx context.Context, config Config, settings Settings) (*Manager, error) {
	m := &Manager{config: config, ctx: ctx, clock: config.Dispatcher.Clock()}
	m.leases = lease.NewScheduler(m.clock, config.Log.Warnf)
	m.setSettings(settings)
	var err error
	m.defaultAccount, err = config.Dispatcher.Account(account.Default)
	return m, err
}

func (m *Manager) setSettings(s Settings) {
	s.Output.SlowPool = &m.config.Dispatcher.Budgets().Server().Clients
	s.Output.Laggard = outbox.LaggardStallsIfSaved
	s.mqttOutput = s.Output
	s.mqttOutput.Laggard = outbox.LaggardNeverStalls // nats-server stalls no publisher for an MQTT subscriber
	m.settings.Store(&s)
}

// Dispatcher returns the server's dispatcher.
func (m *Manager) Dispatcher() *delivery.Dispatcher { return m.config.Dispatcher }

// Network returns the server's network.
func (m *Manager) Network() *netio.Network { return m.config.Network }

// Log returns the server's logger.
func (m *Manager) Log() logf.Logger { return m.config.Log }

// Settings returns the current settings, which the caller must not change.
func (m *Manager) Settings() *Settings { return m.settings.Load() }

// ClusterName returns the current name of the server's cluster, or "". A generated name can change.
func (m *Manager) ClusterName() string { return m.config.Dispatcher.ClusterName() }

// SetClusterName records the name of the server's cluster.
func (m *Manager) SetClusterName(name string) { m.config.Dispatcher.SetClusterName(name) }

// AuthRequired reports whether clients must send credentials.
func (m *Manager) AuthRequired() bool {
	a := m.config.Authenticator
	return a != nil && a.Required()
}

// Accepted returns the number of connections since the start.
func (m *Manager) Accepted() uint64 { return m.accepted.Load() }

// SlowConsumers returns the number of slow consumers since the start.
func (m *Manager) SlowConsumers() int64 { return m.slowConsumers.Load() }

// Len returns the number of connections.
func (m *Manager) Len() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.conns.len()
}

// Conn returns the connection with an ID, or nil.
func (m *Manager) Conn(id uint64) *Conn {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.conns.get(id)
}

// Conns returns the connections in the order of their IDs. Some may be closing.
func (m *Manager) Conns() []*Conn { return m.Snapshot(func() {}) }

// Snapshot is Conns, and calls locked while the registry is locked.
func (m *Manager) Snapshot(locked func()) []*Conn {
	m.mu.Lock()
	defer m.mu.Unlock()
	locked()
	return m.mu.conns.all()
}

// register adds c, and reports whether it is within the connection limit.
func (m *Manager) register(c *Conn) (admitted bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.closed {
		return false, ErrClosed
	}
	admitted = m.hasRoomBeside(m.mu.conns.len())
	m.mu.conns.add(c.ID(), c)
	m.accepted.Add(1)
	return admitted, nil
}

func (m *Manager) unregister(c *Conn) {
	m.leases.End(c.ID())
	c.endPermitLeases()
	m.missing.forget(c)
	m.denials.forgetAllowed(c)
	removed := m.config.Observer.Disconnected(c)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.conns.remove(c.ID())
	removed()
}

// traces reports whether the protocol of an account's connections is logged.
func (m *Manager) traces(a *account.Account) bool {
	return m.config.Log.Trace() && (m.settings.Load().TraceSystem || !m.config.Dispatcher.IsSystem(a))
}

// StopConfirming makes [Conn.ConfirmPublishes] fail from now on. Every message that it has confirmed is then in the
// queues of its receivers, so a shutdown knows what it must not lose.
func (m *Manager) StopConfirming() { m.stopping.Store(true) }

// Shutdown closes the listeners and all connections, without an error to the clients. The manager's context must have
// ended. Network.Close waits for the connections to finish.
func (m *Manager) Shutdown() {
	m.mu.Lock()
	m.mu.closed = true
	m.mu.Unlock()
	m.StopAccepting()
	for _, c := range m.Conns() {
		c.Close(ServerShutdown)
	}
	m.rechecks.Wait()
	m.leases.Close()
}
