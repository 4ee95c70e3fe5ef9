package streams

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/internal/configured"
	"github.com/trellismq/trellis/internal/deploy/rollout"
	"github.com/trellismq/trellis/internal/replication/meta"
	"github.com/trellismq/trellis/internal/streamhost"
	"github.com/trellismq/trellis/internal/wiring"
	"github.com/trellismq/trellis/plugins/module"
)

var errNoDeployments = buildinfo.Without("deployments")

// deploymentGuard stands in for module deployments. It stops a server that would serve without a deployed transform.
type deploymentGuard struct {
	streamhost.Host
	failure atomic.Pointer[error] // why the server must not serve, if it was found after the start

	// These are set by followCluster.
	group *meta.Cluster
	stop  []func()
	// admit lets the listeners accept clients. It is nil unless the start has made them wait.
	admit func()
	// cleared is closed when the replica of the meta group is up to date, and has no deployed transform.
	cleared     chan struct{}
	clientsHeld atomic.Bool
}

// components returns the check of the stores and that of the cluster. They do nothing in a program with the module.
func (g *deploymentGuard) components() []module.Component {
	enabled := func(*config.Options) bool { return g.Lacks("deployments") }
	return []module.Component{
		{
			Name: "stored deployments", Stage: module.BeforeStreams, Enabled: enabled,
			Start: func(ctx context.Context, _ *config.Options) error { return g.checkStores(ctx) },
			Prepare: func(context.Context, *config.Options, *config.Options) (config.Change, error) {
				return module.OnCommit(func() { g.fail(g.checkStores(g.Context)) }), nil // it may have opened a store
			},
		},
		{
			Name: "cluster deployments", Stage: module.BeforeStreams,
			Enabled: func(o *config.Options) bool { return enabled(o) && configured.Replicated(o) },
			Start:   g.followCluster,
			Stop:    g.leaveCluster,
			ListenersDown: func() []string {
				if g.HoldsClients() {
					return []string{"deployments"}
				}
				return nil
			},
		},
	}
}

func (g *deploymentGuard) checkStores(ctx context.Context) error {
	if err := g.CheckDeploymentsAreOpen(); err != nil && g.Replication() == nil {
		return fmt.Errorf("cannot check the deployed transforms: %w. Also, %w", err, errNoDeployments)
	}
	key, err := rollout.FindStored(ctx, g.DeploymentStores())
	if err != nil {
		return fmt.Errorf("cannot check for deployed transforms: %w", err)
	}
	if key != "" {
		return fmt.Errorf("the store has the deployed transform %q, but %w", key, errNoDeployments)
	}
	return nil
}

// followCluster vetoes new deployments, and watches for those that the cluster has. Until the replica of the meta group
// is up to date, one that it lists may have been removed, so clients only wait.
func (g *deploymentGuard) followCluster(context.Context, *config.Options) error {
	r := g.Replication()
	if r == nil {
		return nil // the cluster failed to start during a reload
	}
	g.group = r.Meta
	g.cleared = make(chan struct{})
	module.Provide[wiring.Deployments](g.Contract(), g)
	if doubt := checkCluster(r.Meta); doubt != nil && !g.Serving() {
		g.Logger.Warnf("Waiting for a meta leader before serving clients, because at the last stop %v", doubt)
		g.admit = g.HoldClients()
		g.clientsHeld.Store(true)
	}
	cleared := g.cleared
	signalCleared := sync.OnceFunc(func() { close(cleared) })
	g.stop = []func(){
		rollout.Veto(r.Transport, errNoDeployments),
		r.Meta.Observe(func() {
			if r.Meta.Current() && g.fail(checkCluster(r.Meta)) == nil {
				signalCleared()
			}
		}),
	}
	return nil
}

func (g *deploymentGuard) leaveCluster(context.Context) {
	for _, stop := range g.stop {
		stop()
	}
	g.stop = nil
}

func checkCluster(group *meta.Cluster) error {
	key, err := rollout.FindInCluster(group)
	if err != nil {
		return fmt.Errorf("cannot check for deployed transforms: %w", err)
	}
	if key != "" {
		return fmt.Errorf("the cluster has the deployed transform %q, but %w", key, errNoDeployments)
	}
	return nil
}

// fail shuts the server down at the first error that is not nil, and returns that one.
func (g *deploymentGuard) fail(err error) error {
	if err == nil {
		return g.err()
	}
	first := g.failure.CompareAndSwap(nil, &err)
	if first && g.Context.Err() == nil {
		g.Fail(err)
	}
	return g.err()
}

// err returns why the server is shutting down, or nil.
func (g *deploymentGuard) err() error {
	if err := g.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// CatchUp implements [wiring.Deployments]. It always waits in the background.
func (g *deploymentGuard) CatchUp() error {
	if g.admit == nil {
		return nil
	}
	cleared := g.cleared
	g.Go(func() {
		select {
		case <-cleared:
			g.fail(g.WhileServing(g.Context, g.resume))
		case <-g.Context.Done():
		}
	})
	return nil
}

func (g *deploymentGuard) resume() error {
	if err := g.Resume(wiring.NeedsTransforms); err != nil {
		return err
	}
	g.admit()
	g.clientsHeld.Store(false)
	g.Logger.Noticef("The cluster has no deployed transforms; serving clients and streams")
	return nil
}

// Load implements [wiring.Deployments].
func (g *deploymentGuard) Load(context.Context) error { return g.fail(checkCluster(g.group)) }

// HoldsClients implements [wiring.Deployments].
func (g *deploymentGuard) HoldsClients() bool { return g.clientsHeld.Load() }
