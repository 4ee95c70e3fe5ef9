package delivery

import (
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/sdk/transform"
)

// Generation is one configuration of the message path: the transforms, and the mappings of all accounts. A message
// passes the generation that is current when its batch begins, up to the stream that stores it; see [pins].
type Generation struct {
	number   uint32             // never 0
	pipeline *pipeline.Pipeline // nil without transforms
	// ingest is number if the pipeline has ingest transforms, and otherwise 0. The frames for services carry it.
	ingest   uint32
	replaced atomic.Pointer[replacement] // nil while it is current
}

// replacement says how a generation differs from the next one.
type replacement struct {
	next     *Generation
	mappings map[*Account]*mapping.Rules // the earlier ones, of the accounts whose mappings have changed
	// sameUpToIngest is set if nothing has changed that a message passes before the ingest hook.
	sameUpToIngest bool
}

// mappingsOf returns the mappings that an account has in the generation. Without one, it returns the current ones.
func (g *Generation) mappingsOf(a *Account) *mapping.Rules {
	current := a.mappings.Load() // first, because a replacement is recorded before its mappings are
	for g != nil {
		r := g.replaced.Load()
		if r == nil {
			break
		}
		if rules, changed := r.mappings[a]; changed {
			return rules
		}
		g = r.next
	}
	return current
}

// acquire adds a reference to the pipeline, and reports false if that has been released.
func (g *Generation) acquire() bool { return g.pipeline == nil || g.pipeline.Acquire() }

// Hold adds a reference to a generation that the caller holds.
func (g *Generation) Hold() { g.acquire() }

// Pipeline returns the transforms, or nil if there are none.
func (g *Generation) Pipeline() *pipeline.Pipeline { return g.pipeline }

// Release drops a reference.
func (g *Generation) Release() {
	if g.pipeline != nil {
		g.pipeline.Release()
	}
}

// acquireForIngest returns the generation whose ingest transforms follow the earlier hooks of g, which the caller
// holds. If only later hooks have changed since, that is the current one, so that removing a slow transform drains the
// streams.
func (g *Generation) acquireForIngest() *Generation {
	latest := g
	for r := latest.replaced.Load(); r != nil && r.sameUpToIngest; r = latest.replaced.Load() {
		latest = r.next
	}
	acquired := latest.acquire()
	if acquired {
		return latest
	}
	g.Hold()
	return g
}

// reloadPhase says which changes wait, so that the mappings and transforms of a reload take effect together.
type reloadPhase uint8

const (
	notReloading reloadPhase = iota
	mappingsWait             // the accounts may have the new definitions, but the transforms are the old ones
	bothWait                 // the new transforms are being set
)

// generations makes the generations of a dispatcher.
type generations struct {
	current atomic.Pointer[Generation]

	mu      sync.Mutex // guards the fields below, and orders the changes of current; it precedes Dispatcher.mu
	phase   reloadPhase
	pending []stageList // those that have been set in the phase bothWait; the last one counts
}

// stageList is the arguments of SetStages.
type stageList struct {
	stages   []pipeline.Stage
	released func()
}

// acquire returns the current generation, which the caller must release.
func (gs *generations) acquire() *Generation {
	for {
		g := gs.current.Load()
		acquired := g.acquire()
		if acquired {
			return g
		}
	}
}

// AcquireGeneration returns the current generation, which the caller must release.
func (d *Dispatcher) AcquireGeneration() *Generation { return d.configured.acquire() }

// SetStages replaces the transforms. released is called once these stages have been replaced and no message uses them.
func (d *Dispatcher) SetStages(stages []pipeline.Stage, released func()) {
	d.changeGeneration(func(gs *generations) { gs.pending = append(gs.pending, stageList{stages, released}) })
}

// BeginReload keeps changed mappings from taking effect before FinishReload.
func (d *Dispatcher) BeginReload() {
	d.changeGeneration(func(gs *generations) { gs.phase = mappingsWait })
}

// FinishReload calls setStages, and lets the transforms that it sets take effect together with the current mappings.
func (d *Dispatcher) FinishReload(setStages func()) {
	d.changeGeneration(func(gs *generations) { gs.phase = bothWait })
	setStages()
	d.changeGeneration(func(gs *generations) { gs.phase = notReloading })
}

// changeGeneration calls edit, which may be nil, and then installs the changes that need not wait.
func (d *Dispatcher) changeGeneration(edit func(*generations)) {
	gs := &d.configured
	gs.mu.Lock()
	if edit != nil {
		edit(gs)
	}
	if gs.phase == bothWait {
		gs.mu.Unlock()
		return
	}
	old, lists := gs.acquire(), gs.pending
	gs.pending = nil
	defer old.Release() // like the calls of released, without the lock
	accounts := d.ActiveAccounts()
	var mappings map[*Account]*mapping.Rules
	if gs.phase == notReloading {
		mappings = changedMappings(accounts)
	}
	for i, list := range lists {
		if i == len(lists)-1 {
			d.transforms.Replace(list.stages, list.released)
		}
		if i < len(lists)-1 || len(list.stages) == 0 {
			defer list.released()
		}
	}
	if len(lists) > 0 || len(mappings) > 0 {
		gs.install(d.transforms.Current(), mappings)
	}
	gs.mu.Unlock()

	if len(lists) > 0 && old.pipeline != nil {
		d.sweeper.schedule()
	}
	for _, a := range accounts {
		if _, remapped := mappings[a]; remapped || len(lists) > 0 {
			a.refreshImplied()
		}
	}
}

// changedMappings returns the new mappings of the accounts whose definitions differ from what is in effect.
func changedMappings(accounts []*Account) map[*Account]*mapping.Rules {
	changed := make(map[*Account]*mapping.Rules)
	for _, a := range accounts {
		if rules := a.Mappings(); rules != a.mappings.Load() {
			changed[a] = rules
		}
	}
	return changed
}

// install makes the next generation current. The caller holds mu.
func (gs *generations) install(p *pipeline.Pipeline, mappings map[*Account]*mapping.Rules) {
	old := gs.current.Load()
	next := &Generation{number: max(old.number+1, 1), pipeline: p}
	if p.HasStages(transform.OnIngest) {
		next.ingest = next.number
	}
	r := &replacement{next: next, mappings: make(map[*Account]*mapping.Rules, len(mappings))}
	r.sameUpToIngest = p.SameBeforeIngest(old.pipeline)
	for a, rules := range mappings {
		r.mappings[a] = a.mappings.Load()
		r.sameUpToIngest = r.sameUpToIngest && reflect.DeepEqual(r.mappings[a], rules) // each reload compiles them anew
	}
	old.replaced.Store(r)
	for a, rules := range mappings {
		a.mappings.Store(rules)
	}
	gs.current.Store(next)
}
