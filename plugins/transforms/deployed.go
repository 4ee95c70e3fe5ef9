package transforms

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Deployment describes a transform that does not come from the configuration.
type Deployment struct {
	// Config holds its options. The name of a tenant's transform is ACCOUNT/NAME.
	Config *config.Transform
	// Tenant is the account that it is confined to, or empty for a transform of the operator.
	Tenant  string
	Version uint64
	Digest  string // empty for a compiled-in driver
}

// Deployed is an open version of a deployed transform. It stays open across reloads.
type Deployed struct {
	owner      *Transforms
	generation *generation
	probation  atomic.Pointer[probation]
}

// OpenDeployed opens a version without installing it. The caller must close it.
func (t *Transforms) OpenDeployed(ctx context.Context, d Deployment, drivers Drivers) (*Deployed, error) {
	defer t.forgetUnusedBudget(d.Tenant) // after a failure
	if d.Tenant != "" {
		confined := *d.Config
		confined.Accounts = []string{d.Tenant}
		d.Config = &confined
	}
	plan, err := t.planDeployed(d, drivers)
	if err != nil {
		return nil, err
	}
	p := plan.stages[0]
	p.deployed = &d
	g, err := t.open(ctx, p)
	if err != nil {
		return nil, err
	}
	forHistory, _ := t.samplePools()
	g.history.start(forHistory)
	return &Deployed{owner: t, generation: g}, nil
}

// planDeployed validates the manifest and the settings that a user has sent.
func (t *Transforms) planDeployed(d Deployment, drivers Drivers) (_ *Plan, err error) {
	defer panics.Recover(panics.Slog(t.log), &err)
	return NewPlan(&config.Options{Transforms: []*config.Transform{d.Config}}, drivers)
}

// OpenUnavailable returns a placeholder for a version that cannot be opened. It fails on every message, so that
// on_error applies instead of the transform being skipped.
func (t *Transforms) OpenUnavailable(ctx context.Context, d Deployment, cause error) (*Deployed, error) {
	bare := *d.Config
	bare.Config = nil
	d.Config = &bare
	return t.OpenDeployed(ctx, d, unavailable{cause})
}

// Install adds the version to the pipeline atomically, in place of the deployed one of the same name.
func (d *Deployed) Install() {
	d.generation.Hold()
	d.owner.setDeployed(d.generation.Name, d.generation)
}

// Undeploy removes a deployed transform from the pipeline.
func (t *Transforms) Undeploy(name string) { t.setDeployed(name, nil) }

// Close releases the version. An installed one stays open until it is replaced.
func (d *Deployed) Close() {
	d.EndProbation()
	d.generation.Release()
}

// Verdicts counts the version's results since it was opened.
func (d *Deployed) Verdicts() observe.Verdicts { return d.generation.verdicts.load() }

// StartShadow starts a shadow run of the version, at the position that Install would give it.
func (d *Deployed) StartShadow(ctx context.Context) (*Shadow, error) {
	t := d.owner
	t.mu.Lock()
	if t.current == nil {
		t.mu.Unlock()
		return nil, host.ErrClosed
	}
	deployed := map[string]*generation{}
	maps.Copy(deployed, t.deployed)
	deployed[d.generation.Name] = d.generation
	next := t.configured.with(deployed)
	t.mu.Unlock()
	defer next.release()
	return t.StartShadow(ctx, &change{t, next}, d.generation.Name)
}

// Deployments returns the deployed transforms that are installed.
func (t *Transforms) Deployments() (all []Deployment) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return nil
	}
	for _, p := range t.current.plan.stages {
		if p.deployed != nil {
			all = append(all, *p.deployed)
		}
	}
	return all
}

// setDeployed takes over a reference to g, which is nil for a removal.
func (t *Transforms) setDeployed(name string, g *generation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		if g != nil {
			g.Release()
		}
		return
	}
	old := t.deployed[name]
	if t.deployed == nil {
		t.deployed = make(map[string]*generation)
	}
	delete(t.deployed, name)
	if g != nil {
		t.deployed[name] = g
	}
	t.stale.Store(true)
	t.refreshLocked()
	if old != nil {
		old.Release()
	}
	if g == nil && old != nil && old.tenant() != "" {
		t.stats.forget(name) // or a tenant could fill the memory with the quarantines of ever new names
	}
}

// with returns the plan of the configured transforms in p and the deployed ones. A configured transform hides a
// deployed one of its name.
//
// Tenants' transforms come first, so that the operator's see their output.
func (p *Plan) with(deployed map[string]*generation) *Plan {
	members := make([]*planned, 0, len(p.stages)+len(deployed))
	for i := range p.stages {
		members = append(members, &p.stages[i])
	}
	for _, name := range slices.Sorted(maps.Keys(deployed)) {
		if p.indexOf(name) < 0 {
			members = append(members, &deployed[name].planned)
		}
	}
	slices.SortStableFunc(members, func(a, b *planned) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(a.Order, b.Order))
	})
	plan := *p
	plan.stages = make([]planned, len(members))
	for i, m := range members {
		plan.stages[i] = *m
	}
	return &plan
}

// indexOf returns the position of the named transform, or -1.
func (p *Plan) indexOf(name string) int {
	for i := range p.stages {
		if p.stages[i].Name == name {
			return i
		}
	}
	return -1
}

// with returns the pipeline of [Plan.with]. The caller must release it. On deliver, tenants' transforms come last, so
// that they see only what the operator's let through.
func (r *stageSet) with(deployed map[string]*generation) *stageSet {
	plan := r.plan.with(deployed)
	all := &stageSet{plan: plan}
	for i := range plan.stages {
		if p := &plan.stages[i]; p.deployed != nil {
			all.generations = append(all.generations, deployed[p.Name])
		} else {
			all.generations = append(all.generations, r.generations[r.plan.indexOf(p.Name)])
		}
	}
	var last []passage.Stage
	for i, g := range all.generations {
		for _, s := range g.stages(&plan.stages[i], plan) {
			if g.tenant() != "" && s.Hook == transform.OnDeliver {
				last = append(last, s)
			} else {
				all.stages = append(all.stages, s)
			}
		}
	}
	all.stages = append(all.stages, last...)
	all.hold()
	return all
}

// tenant returns the account that a tenant's transform is confined to, and "" for a transform of the operator.
func (p *planned) tenant() string {
	if p.deployed == nil {
		return ""
	}
	return p.deployed.Tenant
}

// rank sorts tenants' transforms before the operator's.
func (p *planned) rank() int {
	if p.tenant() != "" {
		return 0
	}
	return 1
}

// unavailable is the driver of a version that cannot be opened.
type unavailable struct{ cause error }

func (u unavailable) Transform(*config.Place, string, *option.Report) (transform.Driver, string) {
	return u, ""
}

func (unavailable) Describe() transform.Description {
	return transform.Description{
		Name: "unavailable", Dependence: transform.OnMessage, Options: option.NewTable(),
		Hooks: transform.OnPublish | transform.OnImport | transform.OnExport | transform.OnDeliver | transform.OnIngest,
	}
}

func (u unavailable) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return outage(u), nil
}

// outage is the transformer of an unavailable driver.
type outage struct{ cause error }

func (o outage) Transform(context.Context, *transform.Batch, *transform.Answer) error {
	return fmt.Errorf("%w: %w", transform.ErrUnavailable, o.cause)
}

func (o outage) Outage() error { return o.cause }

func (outage) Close(context.Context) error { return nil }
