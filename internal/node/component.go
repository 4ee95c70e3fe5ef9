package node

import (
	"context"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/system"
)

// Component is one part of a server. Every field is optional. Start, Listen, Ready, Prepare, LameDuck and Stop never
// run concurrently with each other, in this or any other component of the node.
//
// Life cycle:
//
//  1. Start runs for all components in list order, then Listen, then Ready.
//  2. A reload calls Prepare in list order. If all succeed, it stops the components that the new options disable, in
//     reverse order, and then commits the changes and starts the newly enabled components in list order.
//  3. Stop runs in reverse order for each component whose Start was called, even if Start failed.
type Component struct {
	// Name identifies the component in diagnostics.
	Name string
	// Features are the config.Feature names that it implements. A configuration that uses a feature of no component
	// is refused.
	Features []string
	// Enabled reports whether the component runs under the given options. Nil means always.
	Enabled func(*config.Options) bool
	// UsesEngine keeps the stream engine open while the component is enabled.
	UsesEngine bool
	// NeedsStreams postpones the start until the servers of a cluster have imported the streams of nats-server.
	NeedsStreams bool
	// NeedsTransforms postpones the start until the server has the cluster's deployed transforms.
	NeedsTransforms bool

	// Start acquires resources. It may use the components before it in the list.
	Start func(ctx context.Context, o *config.Options) error
	// Listen begins to accept connections. All components have started.
	Listen func(o *config.Options) error
	// Ready runs when all listeners are open.
	Ready func(o *config.Options)
	// Prepare is config.Owner.Prepare. It is called if the component is enabled both before and after the reload.
	Prepare func(ctx context.Context, old, next *config.Options) (config.Change, error)
	// LameDuck announces lame duck mode, before the client listener closes.
	LameDuck func()
	// Stop releases what Start and Listen acquired. The context bounds the wait for drivers.
	Stop func(ctx context.Context)

	// Monitor fills in the component's part of the monitoring data. It is called once, possibly before Start, and also
	// for a disabled component.
	Monitor func(*monitor.Source)
	// ListenersDown returns the /healthz names of the component's listeners that do not accept connections.
	ListenersDown func() []string
	// Endpoints returns the requests that it serves on the system account and the admin socket.
	Endpoints func() []system.Endpoint
}

// newComponents returns the components in start order. The constructors acquire nothing, and do not read n yet.
func (n *Node) newComponents() []Component {
	changeoverCheck, changeover, clusterChangeover := changeoverComponents(n)
	list := []Component{
		loggingComponent(n),
		certificatesComponent(n),
		identityComponent(n),
		authComponent(n),
		changeoverCheck,
		storesComponent(n),
		brokerComponent(n),
		budgetsComponent(n),
		transformsComponent(n),
		pluginsComponent(n),
		resolverComponent(n),
	}
	list = append(list, n.config.Process...)
	list = append(list,
		configurationComponent(n),
		monitorComponent(n),
		changeover,
		adminComponent(n),
		// Protocols that own connections go here. They listen after everything has started, and they stop after the
		// services below have sent their last messages.
		clientsComponent(n),
		leafComponent(n),      // before the cluster, which advertises its address
		webSocketComponent(n), // after the protocols that it carries, and before the cluster too
		clusterComponent(n),
		gatewayComponent(n),

		systemComponent(n),
		replicationComponent(n),
	)
	list = append(list, deploymentComponents(n)...) // before JetStream, so that no message is stored without them
	engine := engineComponent(n)
	engine.NeedsStreams = true
	list = append(list, clusterChangeover, engine)
	for _, c := range []Component{
		jetStreamComponent(n),
		sharedStoresComponent(n),
		streamingComponent(n),
		streamingStandbyComponent(n),
	} {
		c.NeedsStreams = true
		c.NeedsTransforms = true
		list = append(list, c)
	}
	// The WebSocket listener needs MQTT at once. That can start without JetStream, as it is only a client of the API.
	return append(list, mqttComponent(n), consoleListenerComponent(n), consoleComponent(n), storeMoveComponent(n))
}

func (c *Component) enabled(o *config.Options) bool { return c.Enabled == nil || c.Enabled(o) }

// stop gives the component its own deadline, so that a slow one takes no time from the stores.
func (c *Component) stop() {
	if c.Stop != nil {
		ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		c.Stop(ctx)
	}
}

// OnCommit is a prepared change that holds no resources, so there is nothing to abort.
type OnCommit func()

// Commit implements config.Change.
func (f OnCommit) Commit() { f() }

// Abort implements config.Change.
func (OnCommit) Abort() {}

// prepareFunc adapts a function to config.Owner.
type prepareFunc func(ctx context.Context, old, next *config.Options) (config.Change, error)

// Prepare implements config.Owner.
func (f prepareFunc) Prepare(ctx context.Context, old, next *config.Options) (config.Change, error) {
	return f(ctx, old, next)
}

// applyInitial prepares and commits an owner's first options.
func applyInitial(ctx context.Context, owner config.Owner, o *config.Options) error {
	change, err := owner.Prepare(ctx, nil, o)
	if err == nil && change != nil {
		change.Commit()
	}
	return err
}
