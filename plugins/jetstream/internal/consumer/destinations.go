package consumer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const deliverSubject = "deliver_subject"

// A destination is a setting by which the server publishes a consumer's messages.
type destination struct {
	key     string // in the metadata, or deliverSubject
	pattern string // matches every subject of a copy
}

func destinationsOf(config *api.ConsumerConfig) (all []destination) {
	if to := config.Metadata[metakey.Forward]; to != "" {
		all = append(all, destination{metakey.Forward, forward.Pattern(to)})
	}
	if to := config.Metadata[metakey.DeadLetter]; to != "" {
		all = append(all, destination{metakey.DeadLetter, to})
	}
	return all
}

// deniedDestinations returns the destinations of a configuration on which its requester may not publish.
func (s *Set) deniedDestinations(config *api.ConsumerConfig, by Requester) []destination {
	all := destinationsOf(config)
	if by.Imports && s.deliversIntoStream(config) {
		all = append(all, destination{deliverSubject, config.DeliverSubject})
	}
	denied := slices.DeleteFunc(all, func(d destination) bool { return by.Rights.Covers(d.pattern) })
	if by.Limits.KeepsDeliveries && config.Push() {
		denied = append(denied, destination{deliverSubject, config.DeliverSubject})
	}
	return denied
}

// deliversIntoStream reports whether a stream would store a consumer's deliveries. A stream that records inboxes, or
// acknowledges nothing, does not count: it audits traffic that is meant for others.
func (s *Set) deliversIntoStream(config *api.ConsumerConfig) bool {
	if !config.Push() || strings.HasPrefix(config.DeliverSubject, "_INBOX.") {
		return false
	}
	target := s.stream.Capturing(config.DeliverSubject)
	return target != nil && !target.NoAck
}

// checkRights refuses a configuration with a denied destination, unless the consumer sends the same there already. The
// caller has locked the name.
func (s *Set) checkRights(name, owner string, config *api.ConsumerConfig, denied []destination) error {
	for _, d := range denied {
		existing, err := s.GetOwned(name, owner)
		if err != nil || !existing.publishesTheSame(config, d.key) {
			return api.ErrConsumerCreate.With(fmt.Sprintf("the requester may not publish on %.256q, the consumer's "+
				"%s: it needs the permission, and from another account a service import", d.pattern, d.key))
		}
	}
	return nil
}

// publishesTheSame reports whether a configuration keeps a destination, and the choice and content of its messages.
func (c *Consumer) publishesTheSame(next *api.ConsumerConfig, key string) bool {
	if key == metakey.Forward && c.engine.Settings().AckWait != 0 { // any update would start it: see errUnchecked
		return false
	}
	old := c.Config()
	if key == deliverSubject && old.DeliverSubject != next.DeliverSubject {
		return false
	}
	differs := func(key string) bool { return old.Metadata[key] != next.Metadata[key] }
	sameMetadata := !slices.ContainsFunc([]string{key, metakey.Filter, metakey.Transform}, differs)
	return sameMetadata && sameFilters(old, next) && old.HeadersOnly == next.HeadersOnly
}

func sameFilters(a, b *api.ConsumerConfig) bool {
	return slices.Equal(slices.Sorted(slices.Values(filtersOrAll(a))), slices.Sorted(slices.Values(filtersOrAll(b))))
}

// CheckSubjects refuses a configuration with which the stream would begin to store the copies of its own consumers.
func (s *Set) CheckSubjects(next *api.StreamConfig) error {
	old := s.stream.Config()
	if slices.Equal(old.Subjects, next.Subjects) {
		return nil
	}
	for _, c := range s.Visible() {
		for _, d := range destinationsOf(c.Config()) {
			if next.Captures(d.pattern) && !old.Captures(d.pattern) {
				return api.ErrStreamInvalidConfig.With(fmt.Sprintf("the subjects include %.256q, the %s of the "+
					"consumer %q, which forms a cycle: change the consumer first", d.pattern, d.key, c.Name()))
			}
		}
	}
	return nil
}
