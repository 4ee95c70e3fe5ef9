package consumer

import (
	"crypto/sha256"
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// maxReaderStarts is how many readers a stream remembers. A further one replaces any of them.
const maxReaderStarts = 1024

// readerStarts has the sequences after which mirrors and sources began. They store a position of their own only with
// their first message.
type readerStarts struct {
	mu       sync.Mutex
	byReader map[[sha256.Size]byte]uint64
}

// RecordStart remembers that a mirror or source begins at the consumer's position.
func (c *Consumer) RecordStart(reader []byte) {
	start := c.engine.State().Delivered.Stream
	r := &c.set.readerStarts
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byReader == nil {
		r.byReader = make(map[[sha256.Size]byte]uint64)
	}
	for other := range r.byReader {
		if len(r.byReader) < maxReaderStarts {
			break
		}
		delete(r.byReader, other)
	}
	r.byReader[sha256.Sum256(reader)] = start
}

// StartOf returns what RecordStart has recorded for any consumer of the stream.
func (c *Consumer) StartOf(reader []byte) (seq uint64, known bool) {
	r := &c.set.readerStarts
	r.mu.Lock()
	defer r.mu.Unlock()
	seq, known = r.byReader[sha256.Sum256(reader)]
	return seq, known
}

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
