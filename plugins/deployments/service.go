package deployments

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/internal/deploy"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/plugins/transforms/transformcheck"
)

// deployments owns the deployed transforms, and the service that changes them.
type deployments struct {
	streamhost.Host
	policy  atomic.Pointer[deploy.Policy]
	manager atomic.Pointer[rollout.Manager] // nil while the server cannot hold deployments
	service atomic.Pointer[deploy.Service]  // nil without a deployments block
	outcome atomic.Pointer[reloadOutcome]   // nil before the start
	// admit lets the listeners accept clients. It is nil unless the start has made them wait.
	admit func()
	// clientsHeld is set until the server has the deployments, and has started the components that need them.
	clientsHeld atomic.Bool
	unsupported sync.Map // the reason, by unsupportedVersion
}

// components returns the policy, the manager of a cluster's member, that of a single server, and the service.
// A reload that enables or disables JetStream may replace one manager with the other.
func (d *deployments) components() []module.Component {
	manager := func(enabled func(*config.Options) bool) module.Component {
		return module.Component{
			Name: "deployed transforms", Enabled: enabled, Start: d.openManager, Stop: d.closeManager,
			ListenersDown: d.notReady, Findings: d.unloadedFindings,
		}
	}
	list := []module.Component{
		{
			Name:    "deployment policy",
			Start:   func(ctx context.Context, o *config.Options) error { return wiring.ApplyInitial(ctx, d, o) },
			Prepare: d.Prepare, Reloaded: d.reloaded,
		},
		manager(configured.Replicated),
		manager(func(o *config.Options) bool {
			return !configured.Replicated(o) && !configured.Peers(o) &&
				(o.Deployments != nil || o.Storage != nil || configured.JetStream(o))
		}),
		{
			Name:    "deployment service",
			Enabled: func(o *config.Options) bool { return o.Deployments != nil },
			Start:   d.startService,
			Stop:    d.stopService,
		},
	}
	for i := range list {
		list[i].Stage = module.BeforeStreams // so that no message is stored without the transforms
	}
	return list
}

func newDeploymentPolicy(o *config.Options, plugins *host.Plugins) (*deploy.Policy, error) {
	return deploy.NewPolicy(o, plugins.RuntimeOptions(string(api.WASM)))
}

// Prepare implements config.Owner for the policy.
func (d *deployments) Prepare(_ context.Context, old, next *config.Options) (config.Change, error) {
	policy, err := newDeploymentPolicy(next, d.Plugins())
	if err != nil {
		return nil, err
	}
	if err := d.checkHomeStays(next); err != nil {
		return nil, err
	}
	if err := d.checkJetStreamStays(next); err != nil {
		return nil, err
	}
	return module.OnCommit(func() {
		d.policy.Store(policy)
		for _, line := range deploymentWarnings(next, d.ResolvesAccounts()) {
			d.Logger.Warnf("%s", line)
		}
		d.warnOfIdleDeployments(next)
		d.followDefaultStore()
		d.updateDatabases()
		d.outcome.Store(new(d.followBounds(old, next)))
	}), nil
}

// checkJetStreamStays refuses a reload after which the clients of a cluster's member would bypass a deployed transform.
func (d *deployments) checkJetStreamStays(next *config.Options) error {
	m := d.manager.Load()
	if m == nil || m.Cluster == nil || configured.JetStream(next) {
		return nil
	}
	for _, r := range m.Records() {
		if r.Current() != nil {
			return fmt.Errorf("this server needs JetStream to run the deployed transform %q: keep JetStream, "+
				"or first remove the transform with `trellis plugin remove`", r.Key())
		}
	}
	return nil
}

// deploymentWarnings returns a line for each part of the deployments block that has no effect.
func deploymentWarnings(o *config.Options, resolvesAccounts bool) (lines []string) {
	if o.Deployments == nil {
		return nil
	}
	for _, name := range o.Deployments.Accounts {
		if err := transformcheck.Account(o, resolvesAccounts, name); err != nil {
			lines = append(lines, fmt.Sprintf("%s: deployments: accounts: %v", o.Pos("deployments"), err))
		}
	}
	if configured.Peers(o) && !configured.Replicated(o) {
		lines = append(lines, fmt.Sprintf("%s: deployments: without JetStream, this server cannot be in a cluster "+
			"that has deployed transforms", o.Pos("deployments")))
	}
	return lines
}

// warnOfIdleDeployments logs the deployed transforms that do not get their messages under the given options.
func (d *deployments) warnOfIdleDeployments(o *config.Options) {
	m := d.manager.Load()
	if m == nil {
		return
	}
	for _, r := range m.Records() {
		if r.Current() == nil {
			continue
		}
		if err := deploy.CheckSelection(o, d.ResolvesAccounts(), r); err != nil {
			d.Logger.Errorf("A deployed transform misses its messages: %v", err)
		}
		for _, line := range deploy.KindWarnings(o, r) {
			d.Logger.Warnf("%s", line)
		}
		hides := func(t *config.Transform) bool { return t.Name == r.Key() }
		if slices.ContainsFunc(o.Transforms, hides) {
			d.Logger.Warnf("The configured transform %q runs in place of the deployed one of that name", r.Key())
		}
	}
}

func (d *deployments) openManager(ctx context.Context, o *config.Options) error {
	runtime := &deploy.Runtime{
		Transforms: d.Transforms(), Plugins: d.Plugins(), Policy: d.policy.Load, Budgets: d.Budgets(),
		Lacks: d.noteUnsupported, ResolvesAccounts: d.ResolvesAccounts, Log: d.Logger, Options: d.Options,
	}
	options := rollout.Options{
		Server: d.Broker().Name(), Stores: d.DeploymentStores, Runtime: runtime, Log: d.Process().PluginLog,
		Batch:          d.Transforms().Batch,
		Erased:         wiring.Get[*observe.Logs](d.Contract()).ForgetTenant,
		RollbackPolicy: func() rollout.RollbackPolicy { return d.policy.Load().Rollback() },
		Announce: func(e *api.Event) {
			if service := d.service.Load(); service != nil {
				service.Announce(e)
			}
		},
	}
	if r := d.Replication(); r != nil {
		options.Cluster = &rollout.Cluster{
			Meta: r.Meta, Transport: r.Transport, Topology: r.Topology, Routed: d.routedInDomain,
			Connecting: func() bool { return d.Router() != nil && d.Router().Connecting() },
			Dialing:    func() bool { return d.Router() != nil && d.Router().Dialing() },
			Advertise:  d.advertise,
		}
	} else if configured.Replicated(o) {
		return nil // the cluster failed to start during a reload
	} else if err := d.CheckDeploymentsAreOpen(); err != nil {
		return fmt.Errorf("cannot load the deployed transforms: %w", err)
	}
	m, err := rollout.Open(ctx, options)
	if err != nil {
		return fmt.Errorf("cannot load the deployed transforms: %w", err)
	}
	mustAsk := m.IsNew() && o.Cluster != nil && len(o.Cluster.Routes) > 0
	waits := options.Cluster != nil && !d.Serving() && (expectsDeployments(o, m) || mustAsk)
	if waits {
		d.admit = d.HoldClients()
		d.clientsHeld.Store(true)
	}
	d.manager.Store(m)
	module.Provide(d.Contract(), m)
	d.warnOfIdleDeployments(o)
	if waits { // for CatchUp, which may find that a version has been removed
		return nil
	}
	err = d.checkSupported()
	if err != nil && d.Serving() { // a reload would go on without the manager
		d.Fail(err)
	}
	return err
}

// expectsDeployments reports whether the server's own configuration or data show that its cluster uses deployments.
func expectsDeployments(o *config.Options, m *rollout.Manager) bool {
	return o.Deployments != nil || len(m.Records()) > 0
}

// CatchUp loads the deployments that the server has missed, and then resumes the start. A long wait goes on in the
// background, because the other servers may be started only after this one's start has returned.
func (d *deployments) CatchUp() error {
	if d.admit == nil {
		return nil
	}
	m := d.manager.Load()
	if !expectsDeployments(d.Options(), m) && !m.Discover(d.Context) {
		return d.resume()
	}
	d.SetProgress("Starting: waiting for the cluster's deployed transforms")
	done, slow := make(chan struct{}), make(chan struct{})
	d.Go(func() {
		defer close(done)
		waiting := sync.OnceFunc(func() { close(slow) })
		m.CatchUp(d.Context, waiting)
		d.confirmUnsupported(m, waiting)
	})
	select {
	case <-done:
		return d.resume()
	case <-slow:
	}
	d.Go(func() {
		<-done
		err := d.WhileServing(d.Context, d.resume)
		if err == nil {
			d.Logger.Noticef("The deployed transforms are loaded; serving clients and streams")
		} else if d.Context.Err() == nil {
			d.Fail(err)
		}
	})
	return nil
}

// resume starts the components that have waited for the deployments, and admits clients.
func (d *deployments) resume() error {
	if d.Context.Err() != nil {
		return wiring.ErrShutdown
	}
	if err := d.checkSupported(); err != nil {
		return err
	}
	m := d.manager.Load()
	if m != nil && d.Options().Deployments != nil && m.ExpectsShared() {
		return d.resumeBehindSharedStores(m)
	}
	if err := d.Resume(wiring.NeedsTransforms); err != nil {
		return err
	}
	return d.admitClients()
}

// resumeBehindSharedStores is resume for a new server whose shared stores may have deployments. The components that
// have waited open those stores, for which they need the control lock. So clients are admitted in the background.
func (d *deployments) resumeBehindSharedStores(m *rollout.Manager) error {
	admitCallers := d.Broker().Sessions().Network().Hold(wiring.Callers)
	if err := d.Resume(wiring.NeedsTransforms); err != nil {
		return err
	}
	d.Go(func() {
		m.AwaitShared(d.Context)
		if d.Context.Err() != nil {
			return
		}
		admitCallers()
		if err := d.admitClients(); err != nil {
			d.Fail(err)
		}
	})
	return nil
}

func (d *deployments) admitClients() error {
	d.admit()
	d.clientsHeld.Store(false)
	return d.checkSupported() // one may have arrived meanwhile
}

// Load applies what this server's replica of the meta group records.
func (d *deployments) Load(ctx context.Context) error {
	if m := d.manager.Load(); m != nil {
		return cmp.Or(m.Load(ctx), d.checkSupported())
	}
	return nil
}

// Purge implements [wiring.Deployments].
func (d *deployments) Purge(ctx context.Context, tenant string) error {
	m := d.manager.Load()
	if m == nil || tenant == "" { // the operator's own have no owner
		return nil
	}
	m.Refresh(ctx)
	isOwn := func(r *rollout.Record) bool { return r.Owner == tenant && !r.IsTombstone() }
	if !slices.ContainsFunc(m.Records(), isOwn) {
		return nil
	}
	request := rollout.Request{Owner: tenant, User: "account purge", Account: d.Broker().SystemAccount()}
	erased, err := m.EraseAll(ctx, request)
	for _, result := range erased {
		d.Logger.Warnf("The purge of account %q has removed its deployed transform %q", tenant, result.Name)
	}
	return err
}

// HoldsClients implements [wiring.Deployments].
func (d *deployments) HoldsClients() bool { return d.clientsHeld.Load() }

// notReady fails the health check while clients wait.
func (d *deployments) notReady() []string {
	if d.clientsHeld.Load() {
		return []string{"deployments"}
	}
	return nil
}

func (d *deployments) closeManager(context.Context) {
	if m := d.manager.Swap(nil); m != nil {
		m.Close()
	}
}

// routedInDomain returns the routed servers, except those with JetStream in another domain.
func (d *deployments) routedInDomain() (servers []rollout.RoutedServer) {
	router, o := d.Router(), d.Options()
	if router == nil || !configured.JetStream(o) {
		return nil
	}
	for _, s := range router.Servers() {
		if !s.Replicates && !s.JetStream || s.Domain == o.JetStream.Domain {
			servers = append(servers, rollout.RoutedServer{Name: s.Name, Lacks: routing.LacksForDeployments(s.Missing)})
		}
	}
	return servers
}

// advertise tells the routed servers that this one runs a deployed transform, or none.
func (d *deployments) advertise(key string, confirmed bool) {
	if router := d.Router(); router != nil {
		router.SetDeployed(peerproto.Deployed{Transform: key, Confirmed: confirmed})
	}
}

func (d *deployments) startService(context.Context, *config.Options) error {
	service, err := deploy.Start(deploy.Options{
		SettingsOf: (&deploy.Runtime{Plugins: d.Plugins()}).SettingsOf,
		Broker:     d.Broker(), Policy: d.policy.Load, Manager: d.currentManager, Log: d.Log,
		Observe: d.ObserveFor, Warnings: d.warningsOf,
		CheckAccount: func(name string) error {
			return transformcheck.Account(d.Options(), d.ResolvesAccounts(), name)
		},
	})
	d.service.Store(service)
	return err
}

// warningsOf returns the warnings about an installed transform.
func (d *deployments) warningsOf(key string) []string {
	o := d.Options()
	var lines []string
	for _, installed := range d.Transforms().Deployments() {
		if installed.Config.Name == key {
			lines = append(lines, transformcheck.KindWarnings(o, installed.Config)...)
			lines = append(lines, topicWarnings(installed.Config)...)
		}
	}
	for _, skip := range d.Transforms().Skips(o, key) {
		lines = append(lines, skip.String())
	}
	return lines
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
	return nil, &api.Error{Code: api.Unavailable, Server: d.Broker().Name(), Description: text}
}
