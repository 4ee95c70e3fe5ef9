package consumer

import (
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// CountMissed returns what the stream's limits have removed before the consumer processed it. The first call starts
// the count.
func (c *Consumer) CountMissed() engine.Evicted {
	c.engine.CountEvictions(wantsAll(c.Config(), c.set.stream.Config()))
	return c.engine.State().Evicted
}

// CountMissedAfter restarts the count for a mirror or source that has copied the stream up to seq.
func (c *Consumer) CountMissedAfter(seq uint64) engine.Evicted {
	c.engine.CountEvictionsAfter(seq, wantsAll(c.Config(), c.set.stream.Config()))
	return c.engine.State().Evicted
}

// wantsAll reports whether every sequence of a stream is certain to have been a message for a consumer.
func wantsAll(c *api.ConsumerConfig, stream *api.StreamConfig) bool {
	filters := c.Filters()
	notCovered := func(name string) bool {
		return !slices.ContainsFunc(filters, func(filter string) bool { return subject.SubsetOf(name, filter) })
	}
	switch {
	case stream.Retention != api.LimitsRetention, stream.Mirror != nil: // these skip sequences
		return false
	case len(filters) == 0:
		return true
	case len(stream.Sources) > 0, stream.SubjectTransform != nil: // these store other subjects
		return false
	}
	return !slices.ContainsFunc(stream.Subjects, notCovered)
}
