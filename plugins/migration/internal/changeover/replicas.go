package changeover

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

// clockSkew is how far the clocks of a cluster's servers are assumed to differ at most.
const clockSkew = int64(5 * time.Second)

// mergeReplicas returns the most advanced replica of a stream, with the most advanced replica of each consumer. Its
// Damage lists only what no other replica makes up for. defined may be nil.
func mergeReplicas(replicas []*natsstore.Stream, defined *natsstore.Assignment) (*natsstore.Stream, error) {
	usable := slices.DeleteFunc(slices.Clone(replicas), func(s *natsstore.Stream) bool { return s.Config == nil })
	if len(usable) == 0 {
		return slices.MaxFunc(replicas, func(a, b *natsstore.Stream) int { return len(a.Damage) - len(b.Damage) }), nil
	}
	best := slices.MaxFunc(usable, replicaOrder(usable))
	merged := *best
	merged.Damage = nil
	merged.Warnings = slices.Clone(best.Warnings)
	var intact map[string]bool
	merged.Consumers, intact = mergeConsumers(usable, defined)
	for _, s := range replicas {
		for _, d := range s.Damage {
			if d.Consumer == "" && s == best || d.Consumer != "" && !intact[d.Consumer] {
				merged.Damage = append(merged.Damage, d)
			} else {
				merged.Warnings = append(merged.Warnings, fmt.Sprintf("%v; another replica is used", d))
			}
		}
		if s.Config == nil || s.State == best.State {
			continue
		}
		end := best.State
		if s.State.Last < end.Last && end.LastTime != 0 &&
			max(s.State.LastTime, s.Created.UnixNano()) > end.LastTime+clockSkew {
			return nil, fmt.Errorf("%s has higher sequences than %s, but is older: the stream may have been deleted "+
				"and created again while a server was down. Move the obsolete folder away", best.Dir, s.Dir)
		}
		merged.Warnings = append(merged.Warnings, fmt.Sprintf(
			"%s has %s up to sequence %d; using %s, which has %d up to %d",
			s.Dir, count(s.State.Messages, "message"), s.State.Last, best.Dir, end.Messages, end.Last))
	}
	return &merged, nil
}

// replicaOrder returns the order of some replicas, from the least to the most advanced. That one has a configuration
// and the highest sequence. Those that share it may still differ in their damage, in the deletions and updates that
// they have applied, or in messages that they have lost. Then the majority decides.
func replicaOrder(replicas []*natsstore.Stream) func(a, b *natsstore.Stream) int {
	states, configs := make(map[natsstore.State]int), make(map[string]int)
	for _, s := range replicas {
		if s.Config != nil {
			states[s.State]++
			configs[withoutCreated(s.Config)]++
		}
	}
	return func(a, b *natsstore.Stream) int {
		return cmp.Or(
			cmp.Compare(min(len(a.Config), 1), min(len(b.Config), 1)),
			cmp.Compare(a.State.Last, b.State.Last), cmp.Compare(damageOf(b, ""), damageOf(a, "")),
			cmp.Compare(states[a.State], states[b.State]),
			cmp.Compare(configs[withoutCreated(a.Config)], configs[withoutCreated(b.Config)]),
			cmp.Compare(a.State.Messages, b.State.Messages),
		)
	}
}

// damageOf counts the damaged places of a consumer, or of the stream itself for the empty name.
func damageOf(s *natsstore.Stream, consumer string) (places int) {
	for _, d := range s.Damage {
		if d.Consumer == consumer {
			places++
		}
	}
	return places
}

// withoutCreated returns a configuration without the field in which replicas always differ.
func withoutCreated(config []byte) string {
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(config, &fields) // a configuration that is no object fails later
	delete(fields, "Created")
	return fmt.Sprintf("%s", fields)
}

// mergeConsumers returns the best replica of every consumer, and the names of those for which that is undamaged. A
// consumer may have fewer replicas than its stream.
func mergeConsumers(
	replicas []*natsstore.Stream, defined *natsstore.Assignment,
) (all []*natsstore.Consumer, intact map[string]bool) {
	type candidate struct {
		*natsstore.Consumer
		config string
		damage int
	}
	byName, configs := make(map[string][]candidate), make(map[string]int)
	for _, s := range replicas {
		for _, c := range s.Consumers {
			config := withoutCreated(c.Config)
			byName[c.Name] = append(byName[c.Name], candidate{c, config, damageOf(s, c.Name)})
			configs[config]++
		}
	}
	intact = make(map[string]bool)
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		current := slices.DeleteFunc(slices.Clone(byName[name]), func(c candidate) bool {
			return predates(c.Consumer, defined)
		})
		if len(current) == 0 { // the clocks may differ by more than is assumed
			current = byName[name]
		}
		best := slices.MaxFunc(current, func(a, b candidate) int {
			return cmp.Or(cmp.Compare(b.damage, a.damage), compareProgress(a.State, b.State),
				cmp.Compare(configs[a.config], configs[b.config]))
		})
		all, intact[name] = append(all, best.Consumer), best.damage == 0
	}
	return all, intact
}

// predates reports whether a replica belongs to an earlier consumer of its name. A server that was down while the
// consumer was deleted and created again has such a replica, and it may look the most advanced.
func predates(c *natsstore.Consumer, defined *natsstore.Assignment) bool {
	var stored struct{ Created time.Time }
	if defined == nil || json.Unmarshal(c.Config, &stored) != nil || stored.Created.IsZero() {
		return false
	}
	return stored.Created.Add(time.Duration(clockSkew)).Before(defined.ConsumersCreated[c.Name])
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
