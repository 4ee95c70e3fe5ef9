package transforms

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Transforms is the row of transforms of the configuration that was committed last.
// Prepare and what comes of it must be called by one goroutine at a time.
type Transforms struct {
	drivers Drivers
	broker  func() *broker.Broker
	now     func() time.Time
	log     *slog.Logger
	ledgers ledgers

	mu      sync.Mutex // guards current, and the order in which rows are put in force
	current *row       // nil before the first, and after Close
}

// row is transforms as they are put in force together.
type row struct {
	generations []*generation // held
	stages      []passage.Stage
	plan        *Plan
}

// NewTransforms makes Transforms that transform nothing until a configuration is
// prepared and committed. broker is asked for when one is committed.
func NewTransforms(drivers Drivers, broker func() *broker.Broker, now func() time.Time, log *slog.Logger) *Transforms {
	return &Transforms{drivers: drivers, broker: broker, now: now, log: log}
}

// Prepare opens what the configuration asks for and is not open. There is no Change when
// nothing is different. An error leaves everything as it was: an *option.InvalidError
// for a configuration that cannot be, else what kept a driver from opening.
func (t *Transforms) Prepare(ctx context.Context, _, next *config.Options) (config.Change, error) {
	plan, err := NewPlan(next, t.drivers)
	if err != nil {
		return nil, err
	}
	r := &row{plan: plan}
	for i := range plan.stages {
		p := &plan.stages[i]
		g := t.serving(p)
		if g != nil {
			g.Hold()
		} else {
			g, err = t.open(ctx, *p)
			if err != nil {
				r.release()
				return nil, err
			}
		}
		r.generations = append(r.generations, g)
		r.stages = append(r.stages, g.placed(p, plan)...)
	}
	if t.inForce(r) {
		r.release()
		return nil, nil
	}
	return &change{t, r}, nil
}

// inForce reports whether r is what messages go through already.
func (t *Transforms) inForce(r *row) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current != nil && slices.Equal(t.current.generations, r.generations) &&
		t.current.plan.system == r.plan.system && t.current.plan.maxSubject == r.plan.maxSubject &&
		slices.EqualFunc(t.current.plan.stages, r.plan.stages, func(p, q planned) bool { return option.Same(p.Transform, q.Transform) })
}

// serving returns the generation in force that can go on serving p, or nil.
func (t *Transforms) serving(p *planned) *generation {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return nil
	}
	for _, g := range t.current.generations {
		if g.same(p) {
			return g
		}
	}
	return nil
}

func (r *row) hold() {
	for _, g := range r.generations {
		g.Hold()
	}
}

func (r *row) release() {
	for _, g := range r.generations {
		g.Release()
	}
}

// enforceLocked has the broker send messages through r, which is held for that, and
// lets go of what was in force.
func (t *Transforms) enforceLocked(r *row) {
	t.current = r
	t.broker().SetTransforms(r.stages, r.release)
}

// renew has everything asked again that was answered about subjects.
func (t *Transforms) renew() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return host.ErrClosed
	}
	t.current.hold()
	t.enforceLocked(t.current)
	return nil
}

// Close ends the transforms and waits until every driver is closed, or ctx ends. No
// connection may be served any more.
func (t *Transforms) Close(ctx context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.current
	if r == nil {
		return nil
	}
	t.current = nil
	t.broker().SetTransforms(nil, func() {})
	for _, g := range r.generations {
		select {
		case <-g.Closed():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// change is a row that is ready.
type change struct {
	owner *Transforms
	next  *row
}

// Commit puts the row in force.
func (c *change) Commit() {
	c.owner.mu.Lock()
	defer c.owner.mu.Unlock()
	c.owner.enforceLocked(c.next)
}

// Abort closes what was opened for the row.
func (c *change) Abort() { c.next.release() }
