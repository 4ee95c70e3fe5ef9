package delivery

import (
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery/clientevent"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/transform"
)

// Generation is one configuration of the message path: the transforms, and the rules of all accounts. A message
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
	next  *Generation
	rules map[*Account]*accountRules // the earlier ones, of the accounts whose rules have changed
	// sameUpToIngest is set if nothing has changed that a message passes before the ingest hook.
	sameUpToIngest bool
}

// accountRules decide under which subjects an account gets messages. They are immutable.
type accountRules struct {
	mappings *mapping.Rules
	imports  *imports
	events   clientevent.Types // with any, their subjects are closed
}

// definedRules returns the rules of the account's latest definition.
func (a *Account) definedRules() accountRules {
	return accountRules{a.Mappings(), a.imports.Load(), clientevent.TypesOf(a.ClientEvents())}
}

// equal compares the contents, because each reload compiles them anew.
func (r *accountRules) equal(other *accountRules) bool {
	return reflect.DeepEqual(r.mappings, other.mappings) &&
		reflect.DeepEqual(r.imports.definition, other.imports.definition)
}

// rulesOf returns the rules that an account has in the generation. Without one, it returns the current ones.
func (g *Generation) rulesOf(a *Account) *accountRules {
	current := a.rules.Load() // first, because a replacement is recorded before its rules are
	for g != nil {
		r := g.replaced.Load()
		if r == nil {
			break
		}
		if rules, changed := r.rules[a]; changed {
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

// reloadPhase says which changes wait, so that the rules and transforms of a reload take effect together.
type reloadPhase uint8

const (
	notReloading reloadPhase = iota
	rulesWait                // the accounts may have the new definitions, but the transforms are the old ones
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

// BeginReload keeps changed mappings and imports from taking effect before FinishReload.
func (d *Dispatcher) BeginReload() {
	d.changeGeneration(func(gs *generations) { gs.phase = rulesWait })
}

// FinishReload calls setStages, and lets the transforms that it sets take effect together with the accounts' rules.
func (d *Dispatcher) FinishReload(setStages func()) {
	d.changeGeneration(func(gs *generations) { gs.phase = bothWait })
	setStages()
	d.relinkAccounts()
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
	var rules map[*Account]*accountRules
	if gs.phase == notReloading {
		rules = changedRules(accounts)
	}
	for i, list := range lists {
		if i == len(lists)-1 {
			d.transforms.Replace(list.stages, list.released)
		}
		if i < len(lists)-1 || len(list.stages) == 0 {
			defer list.released()
		}
	}
	if len(lists) > 0 || len(rules) > 0 {
		gs.install(d.transforms.Current(), rules)
	}
	gs.mu.Unlock()

	if len(lists) > 0 && old.pipeline != nil {
		d.sweeper.schedule()
	}
	for _, a := range accounts {
		if rules[a] != nil || len(lists) > 0 {
			a.refreshImplied()
		}
	}
}

// changedRules returns the new rules of the accounts whose definitions differ from what is in effect.
func changedRules(accounts []*Account) map[*Account]*accountRules {
	changed := make(map[*Account]*accountRules)
	for _, a := range accounts {
		if rules := a.definedRules(); rules != *a.rules.Load() {
			changed[a] = &rules
		}
	}
	return changed
}

// install makes the next generation current. The caller holds mu.
func (gs *generations) install(p *pipeline.Pipeline, changed map[*Account]*accountRules) {
	old := gs.current.Load()
	next := &Generation{number: max(old.number+1, 1), pipeline: p}
	if p.HasStages(transform.OnIngest) {
		next.ingest = next.number
	}
	r := &replacement{next: next, rules: make(map[*Account]*accountRules, len(changed))}
	r.sameUpToIngest = p.SameBeforeIngest(old.pipeline)
	for a, rules := range changed {
		r.rules[a] = a.rules.Load()
		r.sameUpToIngest = r.sameUpToIngest && r.rules[a].equal(rules)
	}
	old.replaced.Store(r)
	for a, rules := range changed {
		a.rules.Store(rules)
	}
	gs.current.Store(next)
}
