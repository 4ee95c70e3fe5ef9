package declare

import (
	"cmp"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// extensionPrefix starts the metadata keys that change how the server treats an object.
const extensionPrefix = "trellis."

// update is the change that would bring an object in line with its declaration.
type update struct {
	config document
	// immutable is why the server would refuse it, or nil.
	immutable error
	// discarding names the fields whose change can discard messages.
	discarding []string
	// endsMirror is set if it turns a mirror into an ordinary stream.
	endsMirror bool
	// changesIntake is set if the stream may get other messages, or keep them for other reasons.
	changesIntake bool
}

// risk says why the update needs `apply --discard`, or returns "".
func (u *update) risk() string {
	var risks []string
	if len(u.discarding) > 0 {
		risks = append(risks, "the change of "+strings.Join(u.discarding, ", ")+" can discard messages")
	}
	if u.endsMirror {
		risks = append(risks, "the removal of mirror cannot be undone")
	}
	return strings.Join(risks, ", and ")
}

// update judges the step between two configurations of the object. It also takes its record, and for a consumer the
// configuration of its stream.
func (d *declaration) update(current, config document, last applied, stream document) (update, error) {
	if d.consumer != "" {
		return d.consumerUpdate(current, config, stream)
	}
	var old, next api.StreamConfig
	if err := cmp.Or(convert(current, &old), convert(config, &next)); err != nil {
		return update{}, err
	}
	next.Replicas = max(next.Replicas, 1)
	_, declaresWindow := d.fields["duplicate_window"]
	isTooLong := next.MaxAge > 0 && next.Window > next.MaxAge
	wasShortened := slices.Contains(last.Fields, "max_age") && old.Window == old.MaxAge && old.Window < d.config.Window
	if !declaresWindow && (isTooLong || wasShortened) { // the server then chooses one that fits
		delete(config, "duplicate_window")
	}
	u := update{config: config, discarding: discardingForStream(&old, &next)}
	u.endsMirror = old.Mirror != nil && next.Mirror == nil
	isKnown := func(source *api.StreamSource) bool {
		return slices.ContainsFunc(old.Sources, func(s *api.StreamSource) bool { return reflect.DeepEqual(s, source) })
	}
	u.changesIntake = len(coveredBy(next.Subjects, old.Subjects)) < len(next.Subjects) ||
		len(slices.DeleteFunc(slices.Clone(next.Sources), isKnown)) > 0 ||
		!reflect.DeepEqual(old.SubjectTransform, next.SubjectTransform) || old.Retention != next.Retention
	u.immutable = next.Succeed(&old)
	if old.FirstSeq != next.FirstSeq {
		u.immutable = errors.New("the first sequence can not be updated")
	}
	return u, nil
}

// consumerUpdate judges a configuration as the server will store it, with what a consumer inherits from its stream.
func (d *declaration) consumerUpdate(current, config, stream document) (update, error) {
	var old, next api.ConsumerConfig
	var parent api.StreamConfig
	if err := cmp.Or(convert(current, &old), convert(config, &next), convert(stream, &parent)); err != nil {
		return update{}, err
	}
	if err := next.Complete(&api.ConsumerPlace{Stream: &parent}, false); err != nil {
		return update{}, err
	}
	_, declaresTimeout := d.fields["priority_timeout"]
	if !declaresTimeout && next.PriorityPolicy == api.PriorityNone { // the server refuses that of an earlier policy
		delete(config, "priority_timeout")
	}
	old.Replicas = cmp.Or(old.Replicas, parent.Replicas)
	next.Replicas = cmp.Or(next.Replicas, parent.Replicas)
	u := update{config: config, discarding: discardingForConsumer(&old, &next)}
	u.immutable = old.CheckUpdate(&next)
	return u, nil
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
		// Each consumer without a threshold gets it at its next update.
		"consumer_limits": lowers(old.ConsumerLimits.InactiveThreshold, next.ConsumerLimits.InactiveThreshold),
		// Only such a stream can move to a store that a restart empties.
		"store": changesStore && next.Storage == api.MemoryStorage,
	})
}

func discardingForConsumer(old, next *api.ConsumerConfig) []string {
	filters := func(c *api.ConsumerConfig) []string { return slices.Sorted(slices.Values(c.Filters())) }
	changes := map[string]bool{
		"filter_subjects":    !slices.Equal(filters(old), filters(next)),
		api.FilterKey:        old.Metadata[api.FilterKey] != next.Metadata[api.FilterKey],
		"max_deliver":        lowers(old.MaxDeliver, next.MaxDeliver),
		"inactive_threshold": lowers(old.InactiveThreshold, next.InactiveThreshold),
		"num_replicas":       lowers(old.Replicas, next.Replicas),
	}
	// Extensions can settle messages without the client: a transform drops them, and a dead letter takes them away.
	for key, value := range next.Metadata {
		isExtension := strings.HasPrefix(key, extensionPrefix) && key != api.DeclaredKey
		if isExtension && value != old.Metadata[key] {
			changes[key] = true
		}
	}
	return namesOf(changes)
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
