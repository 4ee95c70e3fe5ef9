package transforms

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/passage"
	outages "github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/plugins/host/pluginsettings"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Transforms manages the transform pipeline of the latest committed configuration. Calls to Prepare and to the Change
// that it returns must not overlap.
type Transforms struct {
	drivers Drivers
	broker  func() *broker.Broker
	now     func() time.Time
	log     *slog.Logger
	stats   statsTable
	quotas  quotaTable
	rejects *rejectPublisher
	taps    tapTable
	opened  openGenerations
	purges  purgeWatcher
	// stale is set while a change waits for new stages.
	stale atomic.Bool
	// latestPlan is that of current, and outlasts it.
	latestPlan atomic.Pointer[Plan]

	services  *hostservice.Manager
	publisher *publisher

	mu       sync.Mutex // guards current, and orders the installation of pipelines
	current  *stageSet  // nil before the first commit and after Close
	watchers []watcher  // guarded by mu
	batches  int        // running calls of Batch; guarded by mu

	// current consists of these two, which mu guards too.
	configured *stageSet              // without stages; current holds the references to its generations
	deployed   map[string]*generation // by name; the map holds a reference to each
}

// stageSet is a pipeline: the transforms that are installed together.
type stageSet struct {
	generations []*generation // the set holds a reference to each
	stages      []passage.Stage
	plan        *Plan
}

// NewTransforms returns a Transforms that does nothing until a configuration is committed. Before then, it calls broker
// only for host services.
func NewTransforms(drivers Drivers, broker func() *broker.Broker, now func() time.Time, log *slog.Logger) *Transforms {
	t := &Transforms{
		drivers: drivers, broker: broker, now: now, log: log, rejects: newRejectPublisher(broker, log),
		services: hostservice.NewManager(broker, now, log), publisher: newPublisher(broker, log),
	}
	t.publisher.tenantOf = t.tenantOf
	return t
}

// tenantOf takes no lock, because Close holds that while it waits for the transforms.
func (t *Transforms) tenantOf(name string) (tenant string, found bool) {
	plan := t.latestPlan.Load()
	i := plan.indexOf(name)
	if i < 0 {
		return "", false
	}
	return plan.stages[i].tenant(), true
}

// Prepare implements config.Owner. It opens the transformers that are not open yet, and returns a nil Change if the
// pipeline would stay the same. On an error nothing changes; the error is an *option.InvalidError for an invalid
// configuration, or else the error from opening a driver.
func (t *Transforms) Prepare(ctx context.Context, old, next *config.Options) (config.Change, error) {
	var valid []planned
	if !pluginsettings.AreReread(ctx) {
		valid = t.configuredStages()
	}
	plan, err := newPlan(next, t.drivers, valid)
	if err != nil {
		return nil, err
	}
	if err := t.checkMasks(plan, old, next); err != nil {
		return nil, err
	}
	t.services.Configure(next)
	r := &stageSet{plan: plan}
	for i := range plan.stages {
		g, err := t.generationFor(ctx, &plan.stages[i])
		if err != nil {
			r.release()
			return nil, err
		}
		r.generations = append(r.generations, g)
	}
	if t.isInstalled(r) {
		r.release()
		return nil, nil
	}
	return &change{t, r}, nil
}

// configuredStages returns the installed transforms that come from the configuration.
func (t *Transforms) configuredStages() []planned {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return nil
	}
	return t.configured.plan.stages
}

// generationFor returns a reference to the installed generation that p can keep, or else to a new one.
func (t *Transforms) generationFor(ctx context.Context, p *planned) (*generation, error) {
	unchanged := t.unchanged(p)
	rereads := p.description.Capabilities&transform.Rereads != 0 && pluginsettings.AreReread(ctx)
	if unchanged != nil && !rereads {
		unchanged.Hold()
		return unchanged, nil
	}
	g, err := t.open(ctx, *p)
	if unchanged != nil && outages.Is(err) {
		unchanged.host.log.Warn("The transform is kept, and will read its files when it can", "error", err)
		unchanged.Hold()
		return unchanged, nil
	}
	return g, err
}

// isInstalled reports whether r equals the configured part of the installed pipeline.
func (t *Transforms) isInstalled(r *stageSet) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current != nil && slices.Equal(t.configured.generations, r.generations) &&
		t.current.plan.accounts.equal(r.plan.accounts) && t.current.plan.maxSubject == r.plan.maxSubject &&
		slices.Equal(t.current.plan.preloaded, r.plan.preloaded) &&
		slices.EqualFunc(t.configured.plan.stages, r.plan.stages, func(p, q planned) bool {
			return option.Same(p.Transform, q.Transform)
		})
}

// unchanged returns the installed generation that matches p, or nil.
func (t *Transforms) unchanged(p *planned) *generation {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return nil
	}
	for _, g := range t.configured.generations {
		if g.same(p) {
			return g
		}
	}
	return nil
}

func (r *stageSet) hold() {
	for _, g := range r.generations {
		g.Hold()
	}
}

func (r *stageSet) release() {
	for _, g := range r.generations {
		g.Release()
	}
}

// installLocked installs r in the broker, which takes over the caller's reference to r and releases the previous
// pipeline. t holds a further reference for consumers, since the broker keeps none to a pipeline without stages.
func (t *Transforms) installLocked(r *stageSet) {
	previous := t.current
	r.hold()
	t.current = r
	t.latestPlan.Store(r.plan)
	t.broker().SetTransforms(t.watched(r), r.release)
	if previous != nil {
		t.stats.retireMissing(previous.plan, r.plan)
		previous.release()
	}
}

// rebuild installs new stages for the same transforms. Concurrent calls share one installation.
func (t *Transforms) rebuild() {
	t.stale.Store(true)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refreshLocked()
}

// refreshLocked installs new stages if a change waits for them, unless a batch is running.
func (t *Transforms) refreshLocked() {
	if t.current != nil && t.batches == 0 && t.stale.Load() {
		t.stale.Store(false)
		t.installLocked(t.configured.with(t.deployed))
	}
}

// Batch calls change, and builds one pipeline for all transforms that are deployed or removed meanwhile. They take
// effect only when it returns. Internal use: only the server needs it.
func (t *Transforms) Batch(change func()) {
	t.mu.Lock()
	t.batches++
	t.mu.Unlock()
	change()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.batches--
	t.refreshLocked()
}

// namedLocked returns the generation that runs under a name, or nil.
func (t *Transforms) namedLocked(name string) *generation {
	if t.current == nil {
		return nil
	}
	for _, g := range t.configured.generations {
		if g.Name == name {
			return g
		}
	}
	return t.deployed[name]
}

// invalidate reinstalls the current pipeline, which discards the results that the broker has cached by subject.
func (t *Transforms) invalidate() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return host.ErrClosed
	}
	t.current.hold()
	t.installLocked(t.current)
	return nil
}

// Close removes the pipeline and waits until every driver is closed, or ctx ends. The broker must have stopped serving
// connections.
func (t *Transforms) Close(ctx context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.current
	if r == nil {
		return nil
	}
	t.current = nil
	for _, g := range t.deployed {
		g.Release()
	}
	t.broker().SetTransforms(nil, func() {})
	r.release()
	for _, g := range r.generations {
		select {
		case <-g.Closed():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// change is a prepared pipeline.
type change struct {
	owner *Transforms
	next  *stageSet
}

// Commit installs the prepared pipeline.
func (c *change) Commit() {
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	c.owner.configured = c.next
	c.owner.installLocked(c.next.with(c.owner.deployed))
	c.next.release()
}

// Abort closes the transformers that were opened for the prepared pipeline.
func (c *change) Abort() { c.next.release() }
