package node

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
)

// component is a part of the core or of a module, with its state in one server.
type component struct {
	module.Component
	module  string      // empty for the core
	started bool        // Start was called, and Stop was not; guarded by Node.control
	running atomic.Bool // it has started and listens
	// startFailure is why the latest start by a reload has failed, or nil.
	startFailure atomic.Pointer[error]
}

// newComponents returns the components in start order. The constructors acquire nothing.
func (n *Node) newComponents() []*component {
	stages := make(map[module.Stage][]*component)
	for _, m := range n.config.Modules.list {
		if m.New == nil {
			continue
		}
		for _, c := range m.New(n.newHost(m)) {
			stage := min(max(c.Stage, module.BeforeStores), module.AfterServices)
			stages[stage] = append(stages[stage], &component{Component: c, module: m.Name})
		}
	}
	return slices.Concat(
		ofCore(loggingComponent(n), identityComponent(n), configWarningsComponent(n)),
		ofCore(certificatesComponent(n), authComponent(n), descriptorsComponent(n)),
		stages[module.BeforeStores],
		stages[module.BeforeBroker],
		ofCore(brokerComponent(n), budgetsComponent(n), transformsComponent(n), pluginsComponent(n)),
		ofCore(resolverComponent(n)),
		ofCore(n.config.Process...),
		ofCore(configurationComponent(n), missingComponent(n), monitorComponent(n)),
		stages[module.BeforeClients],
		// The protocols that own connections stop after the services below have sent their last messages.
		ofCore(
			adminComponent(n),
			clientsComponent(n),
			leafComponent(n),      // before the cluster, which advertises its address
			webSocketComponent(n), // after the protocols that it carries, and before the cluster too
			clusterComponent(n),
			gatewayComponent(n),
			systemComponent(n),
		),
		stages[module.BeforeStreams],
		stages[module.Services],
		stages[module.AfterServices],
	)
}

func ofCore(list ...module.Component) (components []*component) {
	for _, c := range list {
		components = append(components, &component{Component: c})
	}
	return components
}

func (c *component) isCore() bool { return c.module == "" }

func (c *component) enabled(o *config.Options) bool { return c.Enabled == nil || c.Enabled(o) }

// prepareFunc adapts a function to config.Owner.
type prepareFunc func(ctx context.Context, old, next *config.Options) (config.Change, error)

// Prepare implements config.Owner.
func (f prepareFunc) Prepare(ctx context.Context, old, next *config.Options) (config.Change, error) {
	return f(ctx, old, next)
}
