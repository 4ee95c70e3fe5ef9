package streams

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

var errNoDeployments = buildinfo.Without("deployments")

// deploymentGuard stands in for module deployments. It stops a server that would serve without a deployed transform.
type deploymentGuard struct {
	streamhost.Host
	failure atomic.Pointer[error] // why the server must not serve, if it was found after the start

	// These are set by followCluster.
	group  *meta.Cluster
	absent rollout.Absent
	stop   []func()
	// admit lets the listeners accept clients. It is nil unless the start has made them wait.
	admit       func()
	clientsHeld atomic.Bool
}

// components returns the check of the stores and that of the cluster. They do nothing in a program with the module.
func (g *deploymentGuard) components() []module.Component {
	enabled := func(*config.Options) bool { return g.Lacks("deployments") }
	return []module.Component{
		{
			Name: "stored deployments", Stage: module.BeforeStreams, Enabled: enabled,
			Start:   g.checkStores,
			Prepare: g.prepare,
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

// prepare checks the stores again after a reload, which may have opened one. It cannot read them earlier, so it refuses
// to open the first ones if they have data.
func (g *deploymentGuard) prepare(_ context.Context, _, next *config.Options) (config.Change, error) {
	opensStores := len(g.Stores().Statuses()) == 0 && (next.Storage != nil || configured.JetStream(next))
	catalogue, err := os.Stat(filepath.Join(store.Directory(next), storedir.Catalogue))
	if opensStores && err == nil && catalogue.Size() > 0 {
		return nil, fmt.Errorf("opening stored data needs a restart, which checks it for deployed transforms: %w",
			errNoDeployments)
	}
	return module.OnCommit(func() { g.fail(g.checkStores(g.Context, next)) }), nil
}

func (g *deploymentGuard) checkStores(ctx context.Context, o *config.Options) error {
	// Without these options, a program with the module would not look for deployments either.
	single := g.Replication() == nil && (o.Storage != nil || configured.JetStream(o))
	if err := g.CheckDeploymentsAreOpen(); err != nil && single {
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

// followCluster vetoes new deployments, and watches for those that the cluster has. Clients wait for CatchUp.
func (g *deploymentGuard) followCluster(context.Context, *config.Options) error {
	r := g.Replication()
	if r == nil {
		return nil // the cluster failed to start during a reload
	}
	g.group = r.Meta
	module.Provide[wiring.Deployments](g.Contract(), g)
	if !g.Serving() {
		g.admit = g.HoldClients()
		g.clientsHeld.Store(true)
	}
	g.absent = rollout.Veto(&rollout.Cluster{
		Meta: r.Meta, Transport: r.Transport, Topology: r.Topology,
		Connecting: func() bool { return g.Router() != nil && g.Router().Connecting() },
	}, errNoDeployments)
	g.stop = []func(){
		g.absent.Close,
		r.Meta.Observe(func() {
			if r.Meta.Current() {
				g.fail(refusal(rollout.FindInCluster(r.Meta)))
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

// refusal turns the result of a search in the cluster into the reason why the server must not serve, or nil.
func refusal(key string, err error) error {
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
	ctx, cancel := context.WithCancel(g.Context)
	g.stop = append(g.stop, cancel)
	absent := g.absent
	admit := func() { g.fail(g.WhileServing(g.Context, g.resume)) }
	g.Go(func() {
		g.fail(refusal(absent.Search(ctx, g.Log, admit)))
		if ctx.Err() != nil && g.HoldsClients() && g.err() == nil { // a reload has left the cluster
			admit()
		}
	})
	return nil
}

func (g *deploymentGuard) resume() error {
	if err := g.err(); err != nil {
		return err
	}
	if err := g.Resume(wiring.NeedsTransforms); err != nil {
		return err
	}
	g.admit()
	g.clientsHeld.Store(false)
	g.Logger.Noticef("No deployed transform is known; serving clients and streams")
	return nil
}

// Load implements [wiring.Deployments].
func (g *deploymentGuard) Load(context.Context) error {
	return g.fail(refusal(rollout.FindInCluster(g.group)))
}

// Purge implements [wiring.Deployments]. A cluster with this server has no deployed transforms.
func (*deploymentGuard) Purge(context.Context, string) error { return nil }

// HoldsClients implements [wiring.Deployments].
func (g *deploymentGuard) HoldsClients() bool { return g.clientsHeld.Load() }
