package changeover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/natsstore"
)

// clockSkew is how far the clocks of a cluster's servers are assumed to differ at most.
const clockSkew = int64(5 * time.Second)

// mergeReplicas returns the most advanced replica of a stream, with the most advanced state of each consumer that any
// replica has. Its Damage lists only what no other replica makes up for. Replicas without a configuration are ignored,
// unless there is no other.
func mergeReplicas(replicas []*natsstore.Stream) (*natsstore.Stream, error) {
	usable := slices.DeleteFunc(slices.Clone(replicas), func(s *natsstore.Stream) bool { return s.Config == nil })
	if len(usable) == 0 {
		return slices.MaxFunc(replicas, func(a, b *natsstore.Stream) int { return len(a.Damage) - len(b.Damage) }), nil
	}
	// Replicas with the same end may differ in the deletions that they have applied, or may have lost messages.
	agreeing := make(map[natsstore.State]int)
	for _, s := range usable {
		agreeing[s.State]++
	}
	best := slices.MaxFunc(usable, func(a, b *natsstore.Stream) int {
		return cmp.Or(
			cmp.Compare(a.State.Last, b.State.Last), cmp.Compare(len(b.Damage), len(a.Damage)),
			cmp.Compare(agreeing[a.State], agreeing[b.State]), cmp.Compare(a.State.Messages, b.State.Messages),
		)
	})
	merged := *best
	for _, s := range replicas {
		if s == best {
			continue
		}
		newest := max(s.State.LastTime, s.Created.UnixNano())
		if s.Config != nil && s.State.Last < best.State.Last && best.State.LastTime != 0 &&
			newest > best.State.LastTime+clockSkew {
			return nil, fmt.Errorf("%s has higher sequences than %s, but is older: the stream may have been deleted "+
				"and created again while a server was down. Move the obsolete folder away", best.Dir, s.Dir)
		}
		for _, d := range s.Damage {
			merged.Warnings = append(merged.Warnings, fmt.Sprintf("%v; another replica is used", d))
		}
		if s.Config != nil && s.State != best.State {
			merged.Warnings = append(merged.Warnings, fmt.Sprintf(
				"%s has %d messages up to sequence %d; using %s, which has %d up to %d",
				s.Dir, s.State.Messages, s.State.Last, best.Dir, best.State.Messages, best.State.Last))
		}
	}
	merged.Consumers = mergeConsumers(usable)
	return &merged, nil
}

// mergeConsumers returns every consumer of some replicas. A consumer may have fewer replicas than its stream.
func mergeConsumers(replicas []*natsstore.Stream) (all []*natsstore.Consumer) {
	best := make(map[string]*natsstore.Consumer)
	for _, s := range replicas {
		for _, c := range s.Consumers {
			if other := best[c.Name]; other == nil || compareProgress(c.State, other.State) > 0 {
				best[c.Name] = c
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(best)) {
		all = append(all, best[name])
	}
	return all
}

// compareProgress orders the states of one consumer from earlier to later. Deliveries raise the consumer sequence, and
// between two of them acknowledgements shrink the pending set.
func compareProgress(a, b *natsstore.ConsumerState) int {
	switch {
	case a == nil && b == nil:
		return 0
	case a == nil:
		return -1
	case b == nil:
		return 1
	}
	return cmp.Or(
		cmp.Compare(a.Delivered.Consumer, b.Delivered.Consumer), cmp.Compare(a.Delivered.Stream, b.Delivered.Stream),
		cmp.Compare(len(b.Pending), len(a.Pending)),
	)
}
