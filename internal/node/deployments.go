package node

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/deploy"
	"github.com/trellismq/trellis/internal/deploy/api"
	"github.com/trellismq/trellis/internal/deploy/rollout"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// deployments owns the deployed transforms, and the service that changes them.
type deployments struct {
	*Node
	policy  atomic.Pointer[deploy.Policy]
	manager atomic.Pointer[rollout.Manager] // nil while the server cannot hold deployments
	service atomic.Pointer[deploy.Service]  // nil without a deployments block
	// admit lets the listeners accept clients. It is nil unless the start has made them wait.
	admit func()
	held  atomic.Bool // admit is set
}

// deploymentComponents returns the policy, the manager of a cluster's member, that of a single server, and the service.
// A reload that enables or disables JetStream may replace one manager with the other.
func deploymentComponents(n *Node) []Component {
	d := &deployments{Node: n}
	manager := func(enabled func(*config.Options) bool) Component {
		return Component{
			Name: "deployed transforms", Enabled: enabled, Start: d.openManager, Ready: d.catchUp, Stop: d.closeManager,
			ListenersDown: d.notReady,
		}
	}
	return []Component{
		{
			Name:    "deployment policy",
			Start:   func(ctx context.Context, o *config.Options) error { return applyInitial(ctx, d, o) },
			Prepare: d.Prepare,
		},
		manager(replicated),
		manager(func(o *config.Options) bool {
			return !replicated(o) && !hasPeers(o) && (o.Deployments != nil || o.Storage != nil || jetStreamEnabled(o))
		}),
		{
			Name:    "deployment service",
			Enabled: func(o *config.Options) bool { return o.Deployments != nil },
			Start:   d.startService,
			Stop:    d.stopService,
		},
	}
}

func newDeploymentPolicy(o *config.Options, plugins *host.Plugins) (*deploy.Policy, error) {
	return deploy.NewPolicy(o, plugins.RuntimeOptions(string(api.WASM)))
}

// Prepare implements config.Owner for the policy.
func (d *deployments) Prepare(_ context.Context, _, next *config.Options) (config.Change, error) {
	policy, err := newDeploymentPolicy(next, d.plugins)
	if err != nil {
		return nil, err
	}
	return OnCommit(func() {
		d.policy.Store(policy)
		d.transforms.SetCPUQuota(policy.CPUQuota())
		d.warnOfHiddenDeployments(next)
	}), nil
}

func (d *deployments) warnOfHiddenDeployments(o *config.Options) {
	m := d.manager.Load()
	if m == nil {
		return
	}
	for _, r := range m.Records() {
		hides := func(t *config.Transform) bool { return t.Name == r.Key() }
		if r.Current() != nil && slices.ContainsFunc(o.Transforms, hides) {
			d.log.Warnf("The configured transform %q runs in place of the deployed one of that name", r.Key())
		}
	}
}

func (d *deployments) openManager(ctx context.Context, o *config.Options) error {
	runtime := &deploy.Runtime{Transforms: d.transforms, Plugins: d.plugins, Policy: d.policy.Load}
	options := rollout.Options{
		Server: d.broker.Name(), Stores: d.candidateStores, Runtime: runtime, Log: host.NewLog(d.pluginLog()),
		RollbackPolicy: func() rollout.RollbackPolicy { return d.policy.Load().Rollback() },
		Committed: func(e *api.Event) {
			if service := d.service.Load(); service != nil {
				service.Announce(e)
			}
		},
	}
	if r := d.Replication(); r != nil {
		options.Cluster = &rollout.Cluster{
			Meta: r.Meta, Transport: r.Transport, Topology: r.topology, Routed: d.routedInDomain,
			Connecting: func() bool { return d.Router() != nil && d.Router().Connecting() },
		}
	} else if replicated(o) {
		return nil // the cluster failed to start during a reload
	}
	m, err := rollout.Open(ctx, options)
	if err != nil {
		return fmt.Errorf("cannot load the deployed transforms: %w", err)
	}
	d.manager.Store(m)
	d.warnOfHiddenDeployments(o)
	if options.Cluster != nil && !d.serving.Load() && (o.Deployments != nil || len(m.Records()) > 0) {
		d.admit = d.broker.Sessions().Network().Hold("client", "websocket", "leafnode")
		d.held.Store(true)
	}
	return nil
}

// catchUp loads the deployments that the server has missed, and then admits clients.
func (d *deployments) catchUp(*config.Options) {
	if d.admit == nil {
		return
	}
	d.progress.set("Starting: waiting for the cluster's deployed transforms")
	d.manager.Load().CatchUp(d.ctx)
	if d.ctx.Err() == nil {
		d.admit()
	}
	d.admit = nil
	d.held.Store(false)
}

// notReady fails the health check while clients wait.
func (d *deployments) notReady() []string {
	if d.held.Load() {
		return []string{"deployments"}
	}
	return nil
}

func (d *deployments) closeManager(context.Context) {
	if m := d.manager.Swap(nil); m != nil {
		m.Close()
	}
}

// candidateStores returns the persistent stores that no other server opens: the default one, which backups cover, then
// that of the meta group, then the others.
func (d *deployments) candidateStores() (found []rollout.Store) {
	var others []rollout.Store
	for _, status := range d.stores.Statuses() {
		s := d.stores.Store(status.Name)
		switch {
		case s == nil || s.Description().Capabilities&storage.Persistent == 0:
		case slices.Contains(d.stores.Shared(), status.Name):
		case status.Name == d.stores.NameOf(store.Default):
			found = append(found, rollout.Store{Store: s, Catalogue: d.stores.Catalogue()})
		default:
			others = append(others, rollout.Store{Store: s, Catalogue: d.stores.Catalogue()})
		}
	}
	if r := d.Replication(); r != nil && d.stores.Store(r.metaStore.Name()) != r.metaStore {
		found = append(found, rollout.Store{Store: r.metaStore})
	}
	return append(found, others...)
}

// routedInDomain returns the routed servers, except those with JetStream in another domain.
func (d *deployments) routedInDomain() (names []string) {
	router, o := d.Router(), d.Options()
	if router == nil || !jetStreamEnabled(o) {
		return nil
	}
	for _, s := range router.Servers() {
		if !s.Replicates && !s.JetStream || s.Domain == o.JetStream.Domain {
			names = append(names, s.Name)
		}
	}
	return names
}

func (d *deployments) startService(context.Context, *config.Options) error {
	service, err := deploy.Start(deploy.Options{
		Broker: d.broker, Policy: d.policy.Load, Manager: d.currentManager, Log: host.NewLog(d.log),
		Observe: pluginControl{d.Node}.observeFor,
	})
	d.service.Store(service)
	return err
}

func (d *deployments) stopService(context.Context) {
	if service := d.service.Load(); service != nil {
		service.Close()
		d.service.Store(nil)
	}
}

func (d *deployments) currentManager() (*rollout.Manager, error) {
	if m := d.manager.Load(); m != nil {
		return m, nil
	}
	text := "deployments in a cluster need JetStream, whose meta group records them: enable it on every server"
	return nil, &api.Error{Code: api.Unavailable, Server: d.broker.Name(), Description: text}
}
