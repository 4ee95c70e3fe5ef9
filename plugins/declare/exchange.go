package declare

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Streams that exchange subjects block each other's updates. Each therefore gives up its old subjects first, but only
// if that frees all its new ones.

// overlapKey identifies a stream in round.overlaps and round.causes.
type overlapKey struct{ account, stream string }

// noteOverlap takes an object after an attempt to update it.
func (r *reconciler) noteOverlap(o *object, current, next document) {
	if !errors.Is(o.err, api.ErrStreamSubjectOverlap) {
		return
	}
	key := overlapKey{r.account, o.stream}
	r.overlaps.Store(key, step{o.declaration, current, next})
	if cause, found := r.causes.Load(key); found {
		o.fail(failed, cause.(error))
	}
}

// takeOverlaps returns and forgets the updates of an account that need subjects of other streams, by stream.
func (r *round) takeOverlaps(account string) map[string]step {
	taken := make(map[string]step)
	for key, value := range r.overlaps.Range {
		if key.(overlapKey).account == account {
			r.overlaps.Delete(key)
			taken[key.(overlapKey).stream] = value.(step)
		}
	}
	return taken
}

// releaseSubjects makes way for the updates of an account that block each other, and reports whether there are any.
func (r *round) releaseSubjects(ctx context.Context, account string) (found bool) {
	c := client{host: r.service.host, account: account}
	defer c.close()
	overlaps := r.takeOverlaps(account)
	holders := make(map[string][]string)
	for name, o := range overlaps {
		var err error
		holders[name], err = c.capturing(ctx, subjectsOf(o.next))
		if err != nil {
			return false // the next round tries again
		}
	}
	dropBlocked(overlaps, holders)
	if len(overlaps) == 0 {
		return false
	}
	setSubjects := func(o step, subjects []string) error {
		values := o.currentValues(intakeFields)
		values["subjects"] = subjects
		_, err := c.update(ctx, o.stream, o.interim(values, r.service.plan.Load().cluster()))
		if err != nil {
			r.causes.Store(overlapKey{account, o.stream.stream}, err)
		}
		return err
	}
	// A cluster reports an overlap before other faults. So what does not concern the subjects comes first.
	maps.DeleteFunc(overlaps, func(_ string, o step) bool { return setSubjects(o, subjectsOf(o.current)) != nil })
	dropBlocked(overlaps, holders)
	var tried []step
	for _, o := range overlaps {
		tried = append(tried, o)
		if setSubjects(o, o.keptSubjects()) == nil {
			continue
		}
		for _, undone := range tried {
			_ = setSubjects(undone, subjectsOf(undone.current)) // its state gets the cause
		}
		break
	}
	return true
}

// dropBlocked removes the updates that need a subject of a stream without one, until none is left.
func dropBlocked(overlaps map[string]step, holders map[string][]string) {
	stays := func(holder string) bool { return overlaps[holder].stream == nil }
	isBlocked := func(name string, _ step) bool { return slices.ContainsFunc(holders[name], stays) }
	for before := -1; before != len(overlaps); {
		before = len(overlaps)
		maps.DeleteFunc(overlaps, isBlocked)
	}
}

// keptSubjects returns what the stream captures both before and after the update.
func (o step) keptSubjects() []string {
	current, next := subjectsOf(o.current), subjectsOf(o.next)
	kept := slices.Concat(coveredBy(current, next), coveredBy(next, current))
	if len(kept) == 0 { // the server would choose the stream's name
		return []string{"_exchange_" + digestOf(o.stream.stream)}
	}
	slices.Sort(kept)
	return slices.Compact(kept)
}

func subjectsOf(config document) (subjects []string) {
	_ = convert(config["subjects"], &subjects) // the server has decoded the configuration
	return subjects
}

// coveredBy returns the subjects that one of the patterns includes.
func coveredBy(subjects, patterns []string) []string {
	return slices.DeleteFunc(slices.Clone(subjects), func(name string) bool {
		return !slices.ContainsFunc(patterns, func(pattern string) bool { return subject.SubsetOf(name, pattern) })
	})
}
