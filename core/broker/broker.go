package broker

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/core/session/natsclient"
	"github.com/trellismq/trellis/internal/base/runqueue"
)

var (
	// ErrClosed is returned after Shutdown.
	ErrClosed = session.ErrClosed
	// ErrNoAccount is returned for an account that is not defined.
	ErrNoAccount = delivery.ErrNoAccount
)

// Broker is one server. It cannot be started again after Shutdown. All methods are safe for concurrent use.
type Broker struct {
	*Keys
	options  Options // as given to New, with defaults
	accounts *account.Set
	started  time.Time
	ctx      context.Context // ends at shutdown
	cancel   context.CancelFunc

	clock      *timing.Clock
	network    *netio.Network
	dispatcher *delivery.Dispatcher
	sessions   *session.Manager
	nats       *natsclient.Server
	events     events
	endpoints  endpointSet
	turns      runqueue.Watchdog        // of all services
	metrics    func() (*Service, error) // publishes service latency metrics
	shutdown   sync.Once

	mu struct {
		sync.Mutex
		listener *netio.Listener
	}
}

// New returns a broker that does not listen yet.
func New(o Options) (*Broker, error) {
	o.setDefaults()
	b := &Broker{Keys: o.Keys, accounts: o.Accounts}
	if b.Keys == nil {
		var err error
		if b.Keys, err = NewKeys(); err != nil {
			return nil, err
		}
	}
	if b.accounts == nil {
		b.accounts = account.NewSet()
	}
	o.ServerName = cmp.Or(o.ServerName, b.id)
	b.options = o
	if _, err := parseAdvertise(o.ClientAdvertise); err != nil {
		return nil, fmt.Errorf("Error setting server INFO with %w", err)
	}
	s, err := b.resolve(&o)
	if err != nil {
		return nil, err
	}
	if err := b.assemble(s); err != nil {
		b.cancel()
		b.clock.Close()
		return nil, err
	}
	return b, nil
}

// assemble creates the broker's parts.
func (b *Broker) assemble(s settings) (err error) {
	o := &b.options
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.clock = timing.New(o.Clock)
	b.started = b.clock.Now()
	b.events.closed.capacity = max(o.MaxClosed, 0)
	b.metrics = sync.OnceValues(func() (*Service, error) {
		service, err := b.NewService(ServiceOptions{Name: "service latency", Handle: func(*Message) {}})
		if err == nil {
			service.target.SendMetrics()
		}
		return service, err
	})
	b.network = netio.NewNetwork(b.clock, o.Logger)
	b.dispatcher = delivery.NewDispatcher(b.ctx, delivery.Config{
		ServerName: o.ServerName, Accounts: b.accounts, CacheMemory: o.CacheMemory, Clock: b.clock, Log: o.Logger,
		PublishMetric: b.publishMetric,
	}, s.delivery)
	b.sessions, err = session.NewManager(b.ctx, session.Config{
		Dispatcher: b.dispatcher, Network: b.network, Authenticator: o.Authenticator, Observer: &b.events, Log: o.Logger,
	}, s.session)
	b.nats = natsclient.NewServer(b.sessions, s.nats)
	b.nats.SetPort(o.Port)
	return err
}

func (b *Broker) publishMetric(accountName, subject string, document []byte) error {
	service, err := b.metrics()
	if err != nil {
		return err
	}
	metric := delivery.BuildMessage(nil, accountName, []byte(subject), nil, nil, document)
	metric.MarkDelegated()
	return service.publish(metric)
}

// Name returns the server's name.
func (b *Broker) Name() string { return b.options.ServerName }

// Sessions gives the protocols in this module access to the broker's parts. Its result is not covered by the
// compatibility promise.
func (b *Broker) Sessions() *session.Manager { return b.sessions }

// ClientProtocol is like Sessions, for listeners that carry the NATS client protocol.
func (b *Broker) ClientProtocol() *natsclient.Server { return b.nats }

// Shutdown closes the listener and every connection, without an error to the clients, and waits until the broker's
// goroutines have ended.
func (b *Broker) Shutdown() {
	b.shutdown.Do(func() {
		b.cancel()
		b.sessions.Shutdown()
		b.dispatcher.ClientEvents().Wait()
		b.endpoints.close()
		b.network.Close()
		b.clock.Close()
	})
}

// ShortHash returns the eight-character hash that NATS uses for the name of a server or account.
func ShortHash(name string) string { return delivery.ShortHash(name) }
