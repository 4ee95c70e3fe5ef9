package module

import (
	"context"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/system"
)

// Component is one part of a running server. Every field is optional. Start, Listen, Ready, Prepare, LameDuck and Stop
// never run concurrently with each other, in this or any other component of the server.
//
// Components are ordered by stage, then by module, then as New returned them. Their life cycle:
//
//  1. Start runs for all enabled components in order, then Listen, then Ready.
//  2. A reload calls Prepare in order. If all succeed, it stops the components that the new options disable, in reverse
//     order, and then commits the changes and starts the newly enabled components in order. If one fails, it is
//     stopped, the reload returns its error, and the next reload starts it and those after it.
//     If a module's settings have changed and none of its running components has Prepare, the reload stops them and
//     starts them again. It is refused if one precedes the stage Services, if a module depends on them, or if one
//     lacks Stop although it has Listen or the module has used Host.Go, Host.Listen or Host.ForAccount.
//  3. Stop runs in reverse order for each component whose Start was called, even if Start failed.
type Component struct {
	// Name identifies the component in diagnostics.
	Name  string
	Stage Stage
	// Enabled reports whether the component runs under the given options. Nil means always.
	Enabled func(*config.Options) bool
	// UsesEngine keeps the stream engine of module streams open while the component is enabled.
	UsesEngine bool
	// NeedsStreams postpones the start until the servers of a cluster have imported the streams of nats-server.
	NeedsStreams bool
	// NeedsTransforms postpones the start until the server has the cluster's deployed transforms. A listener of package
	// codec waits for them by itself.
	NeedsTransforms bool

	// Start acquires resources. It may use the components before it.
	Start func(ctx context.Context, o *config.Options) error
	// Listen begins to accept connections. All components have started.
	Listen func(o *config.Options) error
	// Ready runs when all listeners are open.
	Ready func(o *config.Options)
	// Prepare gets ready for a reload, in a way that it can undo. An error refuses the whole reload. The server
	// then commits the change, which may be nil, or aborts it. It is called if the component runs and stays enabled.
	Prepare func(ctx context.Context, old, next *config.Options) (config.Change, error)
	// LameDuck announces lame duck mode, before the client listener closes. The listener waits 250 ms for all
	// components together. One that waits longer for its open work keeps the clients connected, for lame_duck_duration
	// at most, and should return when Host.Context ends.
	LameDuck func()
	// Stop releases what Start and Listen acquired. The context bounds how long it may wait. If it overruns the
	// deadline of a shutdown's phase, the server fails and stops the other components beside it.
	Stop func(ctx context.Context)
	// DrainTime returns how long the component's open work may still take. It is called just before Stop, whose context
	// lasts that much longer than the usual 10 seconds, but ends when a second signal shortens the shutdown.
	DrainTime func() time.Duration

	// BeforeLogin may delay an accepted login to an account until ctx ends, after 10 seconds. Stock clients give up
	// after two. It is called from any goroutine, also while the component does not run, but not for Host.ForAccount.
	BeforeLogin func(ctx context.Context, account string)
	// AccountChanged is called when an account of a template, a JWT or a plugin may have appeared, changed or gone.
	// Broker.InspectAccount says which. It is called from any goroutine, also while the component does not run, and
	// must not block.
	AccountChanged func(account string)

	// Metrics returns the component's series on /metrics. It is called while the component runs, from any goroutine.
	Metrics func() []Metric
	// Health returns why the component cannot do its work, or nil. An error fails /healthz, but not the checks that
	// liveness probes use. It is called while the component runs, from any goroutine, and must not block.
	Health func() error
	// Findings returns what `trellis doctor` lists for this server, which makes that command fail but not /healthz.
	// It is called while the component runs, from any goroutine, and must return when ctx ends, after a few seconds.
	Findings func(ctx context.Context) []Finding
	// Dependencies returns each service that the component connects to, with an empty Summary if it works. Doctor lists
	// the others like Findings, and each has a series of gnatsd_dependency_up. It is called while the component runs,
	// from any goroutine, and must not block.
	Dependencies func() []Finding
	// Reloaded says what has come of a reload, for `trellis config reload`. That command prints the lines, and exits
	// with 1 if there is a failure. It is called while the component runs, from any goroutine, and must return when
	// ctx ends, after 10 seconds.
	Reloaded func(ctx context.Context) (notes, failures []string)
	// Transfers returns the state of what the component copies out of streams. It is called concurrently while the
	// component runs, and must not block.
	Transfers func() []monitor.Transfer
	// ListenersDown returns the /healthz names of the component's listeners that do not accept connections. It is
	// called while the component is enabled, from any goroutine, and possibly before Start.
	ListenersDown func() []string
	// Monitor fills in the component's part of the standard monitoring pages. It is called once, possibly before Start,
	// and also for a disabled component.
	Monitor func(*monitor.Source)
	// Endpoints returns the requests that it serves on the system account and the admin socket, even while disabled.
	Endpoints func() []system.Endpoint
}

// Stage places a component among those of the core. The zero value suits protocols and services.
type Stage int

// The stages, in the order of the start.
const (
	// BeforeStores precedes everything that writes to the store directory. There is no broker yet.
	BeforeStores Stage = iota - 4
	// BeforeBroker is when the stores open.
	BeforeBroker
	// BeforeClients has the broker, the transforms and the monitoring port, but no connections.
	BeforeClients
	// BeforeStreams has routes and the system account, and precedes the stream engine.
	BeforeStreams
	// Services is the default.
	Services
	// AfterServices starts last, and so stops first.
	AfterServices
)

// Metric is one series. It is shown as gnatsd_MODULE_NAME, with the label server_id besides its own.
type Metric struct {
	Name string
	Help string
	// Counter is set for a value that only rises. Other metrics are gauges.
	Counter bool
	// Labels must have the same keys in all series of a name.
	Labels map[string]string
	Value  float64
}

// Finding is something that needs an operator's attention.
type Finding struct {
	// Name identifies the thing within the module. It is shown as MODULE:NAME.
	Name string
	// Summary follows the name, as in "is down: connection refused".
	Summary string
	// Advice is the next step, in sentences. It may be empty.
	Advice string
}

// OnCommit is a prepared change that holds no resources, so there is nothing to abort.
type OnCommit func()

// Commit implements config.Change.
func (f OnCommit) Commit() { f() }

// Abort implements config.Change.
func (OnCommit) Abort() {}
