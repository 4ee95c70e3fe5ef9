package index

import (
	"cmp"
	"iter"
	"slices"

	"github.com/trellismq/trellis/core/subject"
)

// FirstMessages is Messages for a filter that serves one query, which wants few messages. To resolve such a filter
// would check the names of all its subjects. So the query uses the subjects of its rarest token in their place, and
// checks only the names of the messages that it finds.
func (x *Index) FirstMessages(from uint64, f *Filter) iter.Seq[Message] {
	return func(yield func(Message) bool) {
		superset := f.superset()
		if superset == nil {
			x.eachMessage(from, f, yield)
			return
		}
		// If the other tokens exclude many of those subjects, it is cheaper to resolve the filter after all.
		allowance := superset.members.len()/subjectsPerMiss + 1
		var gaveUpAt uint64
		x.eachMessage(from, superset, func(m Message) bool {
			if f.Matches(m.Subject) {
				return yield(m)
			}
			allowance--
			if allowance == 0 {
				gaveUpAt = m.Seq
			}
			return allowance > 0
		})
		if gaveUpAt != 0 {
			x.eachMessage(gaveUpAt, f, yield)
		}
	}
}

// superset returns a filter for the subjects that have the rarest token of a single, unresolved pattern, or nil. The
// index does not maintain it, so it is valid until the subjects change.
func (f *Filter) superset() *Filter {
	if f == nil || f.resolved || len(f.patterns) != 1 || !subject.HasWildcard(f.patterns[0]) {
		return nil
	}
	terms := f.index.subjects.terms
	if terms == nil {
		return nil
	}
	q := terms.plan([]byte(f.patterns[0]))
	if len(q.sets) == 0 { // it has no literal token, or a rare one
		return nil
	}
	rarest := slices.MinFunc(q.sets, func(a, b *idSet) int { return cmp.Compare(a.len(), b.len()) })
	if q.estimate() < rarest.len()/2 { // few subjects have its length
		return nil
	}
	return &Filter{index: f.index, resolved: true, members: *rarest}
}
