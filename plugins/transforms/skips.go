package transforms

import (
	"fmt"
	"iter"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// This file finds the transforms that a rename takes messages away from. It compares patterns, and calls no driver.

// Skip says that a rename may take messages out of the subjects of a later transform, or that rejects_to or MQTT may
// copy them before a mask. Internal use: only the server needs it.
type Skip struct {
	// Renamer is the transform that renames or copies. It is empty for the mappings of an account, and for MQTT.
	Renamer, Skipped string
	// Summary names both. Advice is the change that makes both work, in sentences.
	Summary, Advice string
	// Leaks is set if someone whom a mask covers would get originals. Only a deployment can have such a skip, if it is
	// older than this check or than the configuration.
	Leaks bool

	pos    option.Position // of the option to change
	copier *planned        // the transform with rejects_to; nil for a rename
}

// String returns the summary and the advice.
func (s Skip) String() string { return s.Summary + ". " + s.Advice }

// Skips is [Plan.Skips] for the installed transforms. Internal use: only the server needs it.
func (t *Transforms) Skips(o *config.Options, name string) []Skip {
	return t.installedPlan().Skips(o, name)
}

func (t *Transforms) installedPlan() *Plan {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return new(Plan)
	}
	return t.current.plan
}

// maxSkipBytes is the size at which a list of skips ends, so that it fits into a response.
const maxSkipBytes = 64 << 10

// Skips returns those that the transforms and the mappings of o cause. With a name, it returns only those in which that
// transform has a part. Internal use: only the server needs it.
func (p *Plan) Skips(o *config.Options, name string) (skips []Skip) {
	size := 0
	for skip := range p.allSkips(o, name) {
		skips = append(skips, skip)
		size += len(skip.String())
		if size > maxSkipBytes {
			break
		}
	}
	return skips
}

// allSkips is Skips without a limit.
func (p *Plan) allSkips(o *config.Options, name string) iter.Seq[Skip] {
	return func(yield func(Skip) bool) {
		for _, r := range p.renamers(o) {
			for i := range p.stages {
				if name != "" && name != r.Name && name != p.stages[i].Name {
					continue
				}
				if skip, found := p.compare(r, i); found && !yield(skip) {
					return
				}
			}
		}
		for i := range p.stages {
			if skip, found := p.findUnmaskedRejects(i, name); found && !yield(skip) {
				return
			}
			if skip, found := p.stages[i].findMQTTCopies(o, name); found && !yield(skip) {
				return
			}
		}
	}
}

// maxComparisons limits the work that the patterns of a tenant cause for one pair of transforms.
const maxComparisons = 20_000

func isTooLarge(r *renamer, other *planned) bool {
	inputs := float64(len(r.Subjects)) * float64(len(other.Subjects)) * float64(max(len(r.mappings), 1))
	outputs := float64(len(r.emits())) * float64(len(other.Subjects)+len(other.Except)+len(r.Except))
	return r.tenant()+other.tenant() != "" && inputs*outputs > maxComparisons
}

// compare returns how a renamer skips the transform at an index, if it does.
func (p *Plan) compare(r *renamer, index int) (Skip, bool) {
	c := conflict{plan: p, renamer: r, skipped: &p.stages[index]}
	if index == r.index || !p.shareAccount(r.planned, c.skipped) {
		return Skip{}, false
	}
	c.relation = r.relationTo(c.skipped, index)
	if r.comesFrom != "" && !p.missesImported(r, c.skipped) {
		c.relation = unrelated
	}
	if c.relation == unrelated {
		return Skip{}, false
	}
	if isTooLarge(r, c.skipped) {
		return c.notCompared(), true
	}
	for _, input := range commonSubjects(r.planned, c.skipped) {
		for _, output := range r.outputs(input) {
			if c.misses(output) {
				c.inputs = append(c.inputs, input)
				c.outputs = append(c.outputs, output)
			}
		}
	}
	if len(c.outputs) == 0 {
		return Skip{}, false
	}
	if skip := c.describe(); len(skip.String()) <= maxSkipBytes {
		return skip, true
	}
	return c.notCompared(), true
}

// missesImported reports whether the rename of an import matters to a transform: it is a mask that the message has not
// passed yet, and would in the account from which it comes. The hooks import and deliver follow such a rename.
func (p *Plan) missesImported(r *renamer, other *planned) bool {
	isOnlyOnIngest := other.hooks()&(transform.OnPublish|transform.OnIngest) == transform.OnIngest
	return isOnlyOnIngest && coversAccount(other.Transform, p.accounts, r.comesFrom) && other.isMask()
}

// relation says why a transform gets messages only after a renamer. A later constant needs the stronger remedy.
type relation uint8

const (
	unrelated relation = iota // it runs first, gets other messages, or has a later order on purpose
	tied                      // both have one hook and one order
	fixed                     // no order changes it
	guarded                   // the server refuses a tenant's rename that would skip it
)

// followingHooks are those at which transforms of the same account select by the subject that a hook has produced.
var followingHooks = map[transform.Hooks]transform.Hooks{
	transform.OnPublish: transform.OnIngest | transform.OnExport | transform.OnDeliver,
	transform.OnIngest:  transform.OnExport | transform.OnDeliver,
	transform.OnExport:  transform.OnIngest,
	transform.OnImport:  transform.OnIngest | transform.OnDeliver,
}

// relationTo returns the strongest relation over all hooks. index is the place of other in the plan.
func (r *renamer) relationTo(other *planned, index int) (strongest relation) {
	for _, name := range r.On {
		hook, _ := transform.HookNamed(name)
		strongest = max(strongest, r.relationAt(hook, other, index))
	}
	return strongest
}

func (r *renamer) relationAt(hook transform.Hooks, other *planned, index int) relation {
	hooks := other.hooks()
	switch {
	case r.rank() < other.rank() && hooks&laterHooks(hook) != 0:
		return guarded
	case hooks&followingHooks[hook] != 0:
		return fixed
	case hooks&hook == 0 || !shareKind(r.planned, other):
		return unrelated
	case r.isAccount(), r.rank() > other.rank() && hook == transform.OnDeliver:
		return fixed
	case r.rank() == other.rank() && r.Order == other.Order && r.index < index:
		return tied
	}
	return unrelated
}

func (p *planned) hooks() (all transform.Hooks) {
	for _, name := range p.On {
		hook, _ := transform.HookNamed(name)
		all |= hook
	}
	return all
}

func (p *Plan) shareAccount(a, b *planned) bool {
	coversAny := func(t *planned, names []string) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			return coversAccount(t.Transform, p.accounts, name)
		})
	}
	return len(a.Accounts)+len(b.Accounts) == 0 || coversAny(a, b.Accounts) || coversAny(b, a.Accounts)
}

func shareKind(a, b *planned) bool {
	return len(a.Kinds) == 0 || len(b.Kinds) == 0 ||
		slices.ContainsFunc(a.Kinds, func(kind string) bool { return slices.Contains(b.Kinds, kind) })
}

// commonSubjects returns the patterns that both transforms select.
func commonSubjects(a, b *planned) []string {
	return slices.DeleteFunc(intersections(a.Subjects, b.Subjects), func(both string) bool {
		return subsetOfAny(both, a.Except) || subsetOfAny(both, b.Except)
	})
}

func intersections(some, others []string) (all []string) {
	for _, a := range some {
		for _, b := range others {
			if both, overlap := subject.Intersection(a, b); overlap {
				all = append(all, both)
			}
		}
	}
	return all
}

func subsetOfAny(pattern string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(of string) bool { return subject.SubsetOf(pattern, of) })
}

// CheckOutputs refuses a tenant's version if an operator's transform would make all its outputs fail. That is certain
// only for a driver that can change nothing but subjects. Internal use: only the server needs it.
func (d *Deployed) CheckOutputs() error {
	r := &renamer{planned: &d.generation.planned}
	if r.tenant() == "" || r.description.Writes != transform.Subject {
		return nil
	}
	plan := d.owner.installedPlan()
	for _, other := range plan.operators(r.tenant(), laterHooks(transform.OnPublish)) {
		if r.alwaysEvades(other) {
			c := conflict{plan: plan, renamer: r, skipped: other, relation: guarded, outputs: r.emits()}
			return fmt.Errorf("every message that it renames would be refused, because the operator's transform %q "+
				"would not see it. %s", other.Name, c.advice())
		}
	}
	return nil
}

// alwaysEvades reports whether an operator's transform selects all inputs of a tenant's renamer, and no output.
func (r *renamer) alwaysEvades(other *planned) bool {
	unguarded := func(name string) bool {
		hook, _ := transform.HookNamed(name)
		return other.hooks()&laterHooks(hook) == 0
	}
	if slices.ContainsFunc(r.On, unguarded) || isTooLarge(r, other) {
		return false
	}
	selectsInputs := within(r.Subjects, other.Subjects, selectsSubset) && intersections(r.Subjects, other.Except) == nil
	return selectsInputs && !slices.ContainsFunc(r.emits(), other.selectsOutput)
}

// selectsOutput reports whether the transform selects some subjects of a pattern.
func (p *planned) selectsOutput(pattern string) bool {
	return (&stage{config: p.Transform}).overlaps(pattern)
}
