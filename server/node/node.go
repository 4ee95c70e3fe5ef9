package node

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/auth-drivers/jwt"
	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/certs"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/filetext"
	"github.com/trellismq/trellis/core/mesh/gateway"
	"github.com/trellismq/trellis/core/mesh/leaf"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/descriptors"
	"github.com/trellismq/trellis/internal/base/hostnet"
	"github.com/trellismq/trellis/internal/base/httpserver"
	"github.com/trellismq/trellis/plugins/accounts"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/provided"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/streams/replication/report"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/plugins/transforms"
)

// Life cycle errors.
var (
	ErrNotStarted = wiring.ErrNotStarted
	ErrStarted    = errors.New("server is already started")
	ErrShutdown   = wiring.ErrShutdown
)

// Logger is the server's log. As a config.Owner it applies the logging options of a reload.
type Logger interface {
	broker.Logger
	config.Owner
}

// Loader reads the configuration. Each call returns new options.
type Loader func() (*config.Options, error)

// Config describes a node. Options, Registry, Log and Quit are required.
type Config struct {
	Modules Modules
	// Options have passed [Modules.Resolve].
	Options *config.Options
	// File names the configuration file in the log, if there is one.
	File string
	// Load reads the configuration for a reload. Without it, reloads fail.
	Load     Loader
	Registry *host.Registry
	Log      Logger
	// ForceDebugf and ForceTracef, if set, log whatever the debug and trace options say. NATS Streaming has its own.
	ForceDebugf, ForceTracef func(format string, args ...any)
	// Quit asks the node's owner to call Shutdown, for example after the server's certificate was revoked. It must not
	// block.
	Quit func()
	// DrainContext, if set, ends when a shutdown must no longer wait for open work, but end it and count its losses.
	DrainContext context.Context
	// Starting, if set, is called every few seconds during a long step of the start, with a line that describes it.
	Starting func(status string)

	// DontListen opens no client port, so that only in-process connections are served.
	DontListen bool
	// TemporaryStore puts streams in a temporary directory, which Shutdown removes, unless store_dir is configured.
	TemporaryStore bool
	// QuitIfLameDuck ends the start if lame duck mode has been requested. A start that only waits calls it. It may be
	// nil.
	QuitIfLameDuck func()
	// DefaultAdminSocket adds the socket that commands find by File.
	DefaultAdminSocket bool
	// Variables are those that the configuration has looked up. It may be nil.
	Variables *admin.Variables
	// CommandLine is what monitoring reports as the program's arguments.
	CommandLine []string
	// Process holds the components for process-wide matters, such as the pid file.
	Process []module.Component
	Hooks
}

// Node is one server. Its exported methods are safe for concurrent use.
type Node struct {
	config      Config
	log         Logger
	clock       clock.Clock
	network     hostnet.Network
	descriptors *descriptors.Reserve
	components  []*component
	provided    provided.Values
	host        *module.Host // the core's own
	pages       []page       // of the modules
	current     atomic.Pointer[loadedOptions]

	ctx        context.Context // ends when shutdown begins
	cancel     context.CancelFunc
	background sync.WaitGroup // goroutines that Shutdown waits for
	shutdown   sync.Once
	listening  atomic.Bool // the broker has started
	serving    atomic.Bool // Start has succeeded
	progress   startProgress
	failure    atomic.Pointer[error] // why the node has asked for its shutdown, if it has

	unmet [wiring.NeedsTransforms + 1]atomic.Bool // by need: the components that have it wait

	willResolveAccounts atomic.Bool                   // an authenticator of the latest prepared reload defines accounts
	refusedReload       atomic.Pointer[refusedReload] // nil unless the latest reload has failed

	pluginLines observe.Logs
	// upgradeErrors has, by name, why a plugin that has come back with another manifest could not be loaded.
	upgradeErrors sync.Map
	// resourceUsers has, as keys, the names of the modules that got a goroutine, port or connection from the host.
	resourceUsers sync.Map

	// control is a lock whose waiters can give up. It serializes Start, reloads and Shutdown, and guards the fields of
	// this group.
	control chan struct{}
	begun   bool // Start was called
	load    Loader

	// Each of these is set by the Start of one component and used by later ones.
	certificates *certs.Keeper
	keys         *broker.Keys
	accounts     *account.Set
	plugins      *host.Plugins
	auth         *host.Authentication
	jwtAccounts  *accounts.Keeper
	logins       *logins
	broker       *broker.Broker
	router       atomic.Pointer[routing.Router]  // nil without a cluster
	gateways     atomic.Pointer[gateway.Manager] // nil without gateways
	leafs        atomic.Pointer[leaf.Manager]    // nil without leaf nodes
	webSockets   atomic.Pointer[webSockets]      // nil without a WebSocket listener
	transforms   *transforms.Transforms
	monitor      *monitor.Monitor
	http         *httpserver.Server                            // nil without a monitoring port
	raftGroups   func(account, group string) report.RaftGroups // nil without module jetstream
	system       atomic.Pointer[system.System]                 // nil without a system account

	operators []*jwt.Operator // the trusted ones; only the start and reloads use them
}

// loadedOptions are the active options and the time they were applied. They are immutable.
type loadedOptions struct {
	options *config.Options
	at      time.Time
	files   filetext.Files // of options
}

// New returns a node that has acquired nothing yet. Cancelling ctx interrupts a start or reload in progress and
// refuses later ones; the owner must still call Shutdown.
func New(ctx context.Context, c Config) *Node {
	if c.DrainContext == nil {
		c.DrainContext = context.Background()
	}
	n := &Node{config: c, clock: c.Clock, load: c.Load, control: make(chan struct{}, 1)}
	n.log = redactedLog{c.Log, &n.current}
	if n.clock == nil {
		n.clock = clock.System()
	}
	n.clock = timebase.Of(n.clock)
	n.progress.notify = c.Starting
	n.ctx, n.cancel = context.WithCancel(hostnet.WithNetwork(ctx, c.Network))
	n.network = hostnet.From(n.ctx)
	n.descriptors = descriptors.NewReserve(n.log.Errorf)
	n.setOptions(c.Options)
	n.host = n.newHost(module.Module{})
	module.Provide[wiring.Control](n.host, control{n})
	module.Provide[wiring.Findings](n.host, n.findings)
	module.Provide[wiring.PluginConditions](n.host, pluginControl{n}.conditions)
	module.Provide[wiring.LoginTimes](n.host, pluginControl{n}.loginTimes)
	module.Provide[wiring.ComponentTransfers](n.host, n.componentTransfers)
	module.Provide[wiring.Transfers](n.host, n.transfers)
	if c.Provide != nil {
		c.Provide(n.host)
	}
	n.components = n.newComponents()
	return n
}

// Options returns the active options, which must not be modified.
func (n *Node) Options() *config.Options { return n.current.Load().options }

func (n *Node) setOptions(o *config.Options) {
	n.current.Store(&loadedOptions{o, n.clock.Now(), filetext.Of(o.Written)})
}

// Start returns when the server accepts clients, or only waits for its cluster's deployed transforms. After an error,
// the caller must call Shutdown.
func (n *Node) Start() error {
	return n.exclusively(context.Background(), func() error {
		if n.begun {
			return ErrStarted
		}
		n.begun = true
		defer n.progress.repeat()()
		if err := n.startWaiting(); err != nil {
			return n.startError(err)
		}
		if deployments, found := module.Find[wiring.Deployments](n.host); found {
			if err := deployments.CatchUp(); err != nil { // it starts the components that have waited
				return n.startError(err)
			}
		}
		n.serving.Store(true)
		n.log.Noticef("Server is ready")
		return nil
	})
}

// startError returns the error of a component that has failed to start, as the caller of Start gets it.
func (n *Node) startError(err error) error {
	if n.plugins != nil {
		err = n.plugins.Classify(err)
	}
	return n.current.Load().files.Err(err)
}

// startWaiting starts the enabled components that have not started, and are not postponed.
func (n *Node) startWaiting() error {
	o := n.Options()
	var waiting []*component
	for _, c := range n.components {
		if !c.started && c.enabled(o) {
			waiting = append(waiting, c)
		}
	}
	return n.startComponents(waiting, o)
}

// postponed reports whether a component waits for the import of a cluster, or for its deployed transforms.
func (n *Node) postponed(c *component) bool {
	return c.NeedsStreams && n.unmet[wiring.NeedsStreams].Load() ||
		c.NeedsTransforms && n.unmet[wiring.NeedsTransforms].Load()
}

// startComponents runs the three start phases.
func (n *Node) startComponents(list []*component, o *config.Options) error {
	var begun []*component
	for _, c := range list {
		if n.postponed(c) {
			continue
		}
		begun = append(begun, c)
		c.started = true
		if c.Start != nil {
			if err := n.startPhase(c, func() error { return c.Start(n.ctx, o) }); err != nil {
				return err
			}
		}
	}
	for _, c := range begun {
		if c.Listen != nil {
			if err := n.startPhase(c, func() error { return c.Listen(o) }); err != nil {
				return err
			}
		}
		c.running.Store(true)
	}
	for _, c := range begun {
		if c.Ready != nil {
			c.Ready(o)
		}
	}
	return nil
}

func (n *Node) startPhase(c *component, phase func() error) error {
	n.progress.set("Starting: " + c.Name)
	return n.provided.OwnedBy(c, phase)
}

// AwaitAdmission returns when clients no longer wait for the cluster's deployed transforms, or ctx ends. Start must
// have been called.
func (n *Node) AwaitAdmission(ctx context.Context) {
	n.broker.Sessions().Network().AwaitRelease(ctx, "client")
}

// fail shuts the server down because a component has failed in the background.
func (n *Node) fail(err error) {
	n.log.Errorf("%v", err)
	n.failure.Store(&err)
	n.config.Quit()
}

// Failure returns the error that made the node ask for its shutdown, or nil.
func (n *Node) Failure() error {
	if err := n.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// stopComponents stops the started components that match, in reverse order.
func (n *Node) stopComponents(matches func(*component) bool) {
	for _, c := range slices.Backward(n.components) {
		if c.started && matches(c) {
			ctx, cancel := n.retire(c, wiring.StopTimeout)
			if c.Stop != nil {
				c.Stop(ctx)
			}
			cancel()
		}
	}
}

// retire marks a component as stopped, withdraws its values, and returns the context for its Stop.
func (n *Node) retire(c *component, timeout time.Duration) (context.Context, context.CancelFunc) {
	c.started = false
	c.running.Store(false)
	n.provided.Withdraw(c)
	if c.DrainTime == nil { // it may be closing a store, which a second signal must not interrupt
		return context.WithTimeout(context.Background(), timeout)
	}
	return context.WithTimeout(n.config.DrainContext, timeout+max(c.DrainTime(), 0))
}

// exclusively runs do under the control lock. It stops waiting for the lock when ctx ends or shutdown begins.
func (n *Node) exclusively(ctx context.Context, do func() error) error {
	select {
	case n.control <- struct{}{}:
		defer func() { <-n.control }()
	case <-n.ctx.Done():
	case <-ctx.Done():
		return ctx.Err()
	}
	if n.ctx.Err() != nil {
		return ErrShutdown
	}
	return do()
}

// whileServing is exclusively for operations that need a started server.
func (n *Node) whileServing(ctx context.Context, do func() error) error {
	return n.exclusively(ctx, func() error {
		if !n.serving.Load() {
			return ErrNotStarted
		}
		return do()
	})
}

// Broker returns the broker, or nil until Start has succeeded.
func (n *Node) Broker() *broker.Broker {
	if !n.serving.Load() {
		return nil
	}
	return n.broker
}

// Addresses are the addresses of a node's listeners. A listener that is not configured has a nil address.
type Addresses struct {
	Clients    net.Addr
	Monitoring net.Addr
	Routes     net.Addr
	WebSocket  net.Addr
}

// Addresses may be called from a component's Ready function, and by anyone once Start has succeeded.
func (n *Node) Addresses() Addresses {
	a := Addresses{Clients: n.broker.Addr()}
	if r := n.Router(); r != nil && r.Addr() != nil {
		a.Routes = r.Addr()
	}
	if w := n.webSockets.Load(); w != nil {
		a.WebSocket = w.listener.Addr()
	}
	if n.http != nil {
		a.Monitoring = n.http.Addr()
	}
	return a
}
