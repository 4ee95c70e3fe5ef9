package consumer

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/internal/base/subjectindex"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// CheckTogether returns an error unless a stream may have all of these consumers, whose configurations are resolved.
func CheckTogether(stream Stream, configs []*api.ConsumerConfig) error {
	return cmp.Or(checkCount(stream, configs), checkOverlap(stream, configs))
}

// checkCount returns an error if the stream or the account allows fewer consumers than these.
func checkCount(stream Stream, configs []*api.ConsumerConfig) error {
	total, byTier := 0, make(map[int]int)
	for _, config := range configs {
		if !ordinary(config) {
			continue
		}
		tier, tierLimit := stream.ConsumerTier(config.Replicas)
		total++
		byTier[tier]++
		streamLimit := stream.Config().MaxConsumers
		if streamLimit > 0 && total > streamLimit || tierLimit > 0 && byTier[tier] > tierLimit {
			return api.ErrMaximumConsumersLimit
		}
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
