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

// overlap is an update that the server has refused because another stream has one of its subjects.
type overlap struct {
	stream        *declaration
	current, next document
}

// overlapKey identifies a stream in round.overlaps.
type overlapKey struct{ account, stream string }

// noteOverlap takes an object after an attempt to update it.
func (r *reconciler) noteOverlap(o *object, current, next document) {
	if errors.Is(o.err, api.ErrStreamSubjectOverlap) {
		r.overlaps.Store(overlapKey{r.account, o.stream}, overlap{o.declaration, current, next})
	}
}

// takeOverlaps returns and forgets the overlaps of an account, by stream.
func (r *round) takeOverlaps(account string) map[string]overlap {
	taken := make(map[string]overlap)
	for key, value := range r.overlaps.Range {
		if key.(overlapKey).account == account {
			r.overlaps.Delete(key)
			taken[key.(overlapKey).stream] = value.(overlap)
		}
	}
	return taken
}

// releaseSubjects makes way for the updates of an account that block each other, and reports whether there are any.
func (r *round) releaseSubjects(ctx context.Context, account string) (released bool) {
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
	stays := func(holder string) bool { return overlaps[holder].stream == nil }
	for before := -1; before != len(overlaps); {
		before = len(overlaps)
		maps.DeleteFunc(overlaps, func(name string, _ overlap) bool { return slices.ContainsFunc(holders[name], stays) })
	}
	for name, o := range overlaps {
		if _, err := c.update(ctx, o.stream, o.interim(r.service.plan.Load().cluster())); err != nil {
			r.service.host.Log.Warn("A declared stream cannot give up its subjects",
				"name", account+"/"+name, "error", err)
		}
	}
	return len(overlaps) > 0
}

// interim returns the update with only the subjects that the stream keeps. It is recorded as a declaration of its own,
// so that the rest is an ordinary update, also after a crash.
func (o overlap) interim(cluster string) document {
	current, next := subjectsOf(o.current), subjectsOf(o.next)
	kept := slices.Concat(coveredBy(current, next), coveredBy(next, current))
	slices.Sort(kept)
	kept = slices.Compact(kept)
	if len(kept) == 0 { // the server would choose the stream's name
		kept = []string{"_exchange_" + digestOf(o.stream.stream)}
	}
	d := *o.stream
	d.fields = maps.Clone(d.fields)
	d.fields["subjects"] = kept
	config := maps.Clone(o.next)
	config["subjects"] = kept
	config["metadata"] = maps.Clone(o.next.metadata())
	config.metadata()[api.DeclaredKey] = digestOf(d.fields, d.metadata)
	d.markApplied(config, cluster)
	return config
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
