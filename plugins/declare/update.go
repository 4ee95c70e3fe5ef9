package declare

import (
	"cmp"
	"errors"
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// update is the change that would bring an object in line with its declaration.
type update struct {
	config document
	// immutable is why the server would refuse it, or nil.
	immutable error
	// discarding names the fields whose change can discard messages.
	discarding []string
}

func (d *declaration) update(current document) (update, error) {
	u := update{config: d.over(current)}
	if d.consumer != "" {
		var old, next api.ConsumerConfig
		err := cmp.Or(convert(current, &old), convert(u.config, &next))
		u.immutable = old.CheckUpdate(&next)
		u.discarding = discardingForConsumer(&old, &next)
		return u, err
	}
	var old, next api.StreamConfig
	err := cmp.Or(convert(current, &old), convert(u.config, &next))
	_, declaresWindow := d.fields["duplicate_window"]
	if !declaresWindow && next.MaxAge > 0 && next.Window > next.MaxAge { // the server then chooses one that fits
		delete(u.config, "duplicate_window")
	}
	u.discarding = discardingForStream(&old, &next)
	u.immutable = next.Succeed(&old)
	if old.FirstSeq != next.FirstSeq {
		u.immutable = errors.New("the first sequence can not be updated")
	}
	return u, err
}

func discardingForStream(old, next *api.StreamConfig) []string {
	changesStore := old.Metadata[api.StoreKey] != next.Metadata[api.StoreKey]
	return namesOf(map[string]bool{
		"max_msgs":             lowers(old.MaxMsgs, next.MaxMsgs),
		"max_bytes":            lowers(old.MaxBytes, next.MaxBytes),
		"max_age":              lowers(old.MaxAge, next.MaxAge),
		"max_msgs_per_subject": lowers(old.MaxPerSubject, next.MaxPerSubject),
		"num_replicas":         lowers(old.Replicas, next.Replicas),
		"retention":            old.Retention != next.Retention,
		"discard":              old.Discard == api.DiscardNew && next.Discard != api.DiscardNew,
		// Without it, a subject at its limit loses its oldest message.
		"discard_new_per_subject": old.DiscardNewPerSubject && !next.DiscardNewPerSubject,
		// Only such a stream can move to a store that a restart empties.
		"store": changesStore && next.Storage == api.MemoryStorage,
	})
}

func discardingForConsumer(old, next *api.ConsumerConfig) []string {
	filters := func(c *api.ConsumerConfig) []string { return slices.Sorted(slices.Values(c.Filters())) }
	return namesOf(map[string]bool{
		"filter_subjects":    !slices.Equal(filters(old), filters(next)),
		api.FilterKey:        old.Metadata[api.FilterKey] != next.Metadata[api.FilterKey],
		"max_deliver":        lowers(old.MaxDeliver, next.MaxDeliver),
		"inactive_threshold": lowers(old.InactiveThreshold, next.InactiveThreshold),
		"num_replicas":       old.Replicas > 0 && lowers(old.Replicas, next.Replicas),
	})
}

// lowers compares two limits, for which a value below 1 means none.
func lowers[N ~int | ~int64](old, next N) bool { return next > 0 && (old <= 0 || next < old) }

func namesOf(conditions map[string]bool) (names []string) {
	for name, holds := range conditions {
		if holds {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
