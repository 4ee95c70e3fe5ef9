package pipeline

import (
	"math/bits"
	"sync/atomic"

	"github.com/trellismq/trellis/sdk/transform"
)

// Pipeline is an immutable, reference-counted list of stages.
type Pipeline struct {
	stages    [8][]Stage                 // by hook index
	indexes   [8]accountIndex            // by hook index
	reads     [8]transform.Parts         // by hook index
	tenants   map[string]transform.Hooks // at which each has stages
	blocks    bool
	waits     transform.Hooks // at which a stage can block for each message
	publishes bool            // a stage has the grant
	released  func()
	refs      atomic.Int64
}

// New returns a pipeline with one reference. Stages at the same hook run in the given order. released is called when
// the last reference is released.
func New(stages []Stage, released func()) *Pipeline {
	p := &Pipeline{released: released, tenants: make(map[string]transform.Hooks)}
	for _, s := range stages {
		i := hookIndex(s.Hook)
		p.stages[i] = append(p.stages[i], s)
		p.indexes[i].add(s)
		p.reads[i] |= s.Reads
		p.blocks = p.blocks || s.Timeout > 0
		p.publishes = p.publishes || s.MayPublish()
		if s.waitsPerMessage() {
			p.waits |= s.Hook
		}
		if tenant, _ := s.Tenant(); tenant != "" {
			p.tenants[tenant] |= s.Hook
		}
	}
	p.refs.Store(1)
	return p
}

func hookIndex(hook transform.Hooks) int { return bits.TrailingZeros8(uint8(hook)) }

// At returns the stages at a hook, in order.
func (p *Pipeline) At(hook transform.Hooks) []Stage { return p.stages[hookIndex(hook)] }

// For returns the stages at a hook that may apply to an account, in order: all but those of other tenants.
func (p *Pipeline) For(hook transform.Hooks, account string) []Stage {
	return p.indexes[hookIndex(hook)].of(account)
}

// Reads returns the message parts that any stage at a hook reads.
func (p *Pipeline) Reads(hook transform.Hooks) transform.Parts { return p.reads[hookIndex(hook)] }

// TenantHooks returns the hooks at which an account has deployed stages.
func (p *Pipeline) TenantHooks(account string) transform.Hooks { return p.tenants[account] }

// Blocks reports whether any stage has a timeout.
func (p *Pipeline) Blocks() bool { return p.blocks }

// Acquire adds a reference, and reports false if the last one was already released.
func (p *Pipeline) Acquire() bool {
	for {
		n := p.refs.Load()
		if n == 0 {
			return false
		}
		if p.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// Release drops a reference.
func (p *Pipeline) Release() {
	if p.refs.Add(-1) == 0 {
		p.released()
	}
}
