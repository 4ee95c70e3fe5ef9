package consumer

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/subjectindex"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// maxDownstreams is how many consumers of mirrors and sources a stream may have beside max_consumers.
const maxDownstreams = 1024

var errDownstreams = api.ErrConsumerCreate.With(
	fmt.Sprintf("a stream with max_consumers can have at most %d mirrors and sources", maxDownstreams))

// CheckTogether returns an error unless a stream may have all of these consumers, whose configurations are resolved.
func CheckTogether(stream Stream, configs []*api.ConsumerConfig) error {
	return cmp.Or(checkCount(stream, configs), checkOverlap(stream, configs))
}

// checkCount returns an error if the stream or the account allows fewer consumers than these.
func checkCount(stream Stream, configs []*api.ConsumerConfig) error {
	var total, downstreams int
	byTier := make(map[int]int)
	for _, config := range configs {
		streamLimit := stream.MaxConsumers(config.Replicas)
		tier, tierLimit := stream.ConsumerTier(config.Replicas)
		if !ordinary(config) {
			downstreams++
			if downstreams > maxDownstreams && (streamLimit > 0 || tierLimit > 0) {
				return errDownstreams
			}
			continue
		}
		total++
		byTier[tier]++
		if streamLimit > 0 && total > streamLimit || tierLimit > 0 && byTier[tier] > tierLimit {
			return api.ErrMaximumConsumersLimit
		}
	}
	return nil
}

// checkDownstreams returns an error if config is that of a mirror or source, and max_consumers has no room for it.
func (s *Set) checkDownstreams(config *api.ConsumerConfig, claimed configSet) error {
	_, tierLimit := s.stream.ConsumerTier(config.Replicas)
	if ordinary(config) || s.stream.MaxConsumers(config.Replicas) <= 0 && tierLimit <= 0 {
		return nil
	}
	count := 0
	for claim := range claimed {
		if isOfSource(claim) {
			count++
		}
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if count+len(s.byName)-s.ordinaryCount >= maxDownstreams {
		return errDownstreams
	}
	return nil
}

// checkOverlap returns an error if the stream is a work queue, and two of the consumers would share messages.
func checkOverlap(stream Stream, configs []*api.ConsumerConfig) error {
	if stream.Config().Retention != api.WorkQueueRetention {
		return nil
	}
	var earlier subjectindex.Index[*api.ConsumerConfig]
	for _, config := range slices.DeleteFunc(slices.Clone(configs), isOfSource) {
		err := config.CheckUnique(earlier.Overlapping(filtersOrAll(config)...))
		if err != nil {
			return err
		}
		earlier.Add(config, filtersOrAll(config)...)
	}
	return nil
}

func isOfSource(c *api.ConsumerConfig) bool { return !ordinary(c) }
