package engine

import (
	"slices"

	"github.com/trellismq/trellis/plugins/engine/internal/index"
)

// With Interest or WorkQueue retention, a consumer holds each matching message until it has acknowledged it. A message
// is removed when its last holder releases it.

// lowestHeldLocked returns a lower bound of the sequences that the consumer holds.
func (c *Consumer) lowestHeldLocked() uint64 {
	if lowest := c.acks.LowestUnacked(); lowest != 0 {
		return lowest
	}
	if len(c.tentative) > 0 {
		return min(c.tentative[0], c.acks.Next())
	}
	return c.acks.Next()
}

// holdsLocked reports whether the consumer still needs a message that its filter matches.
func (c *Consumer) holdsLocked(m index.Message) bool {
	if m.Seq >= c.acks.Next() {
		return !c.acks.Excludes(m.Seq)
	}
	if len(c.tentative) > 0 {
		_, found := slices.BinarySearch(c.tentative, m.Seq)
		return found
	}
	return c.acks.Holds(m.Seq)
}

// heldLocked reports whether any consumer holds a message. It asks the previous holder first, which is usually the
// slowest consumer.
func (cs *consumerSet) heldLocked(m index.Message) bool {
	if c := cs.lastHolder; c != nil && c.filter.Matches(m.Subject) && c.holdsLocked(m) {
		return true
	}
	for c := range cs.matchingLocked(cs.stream.index.Name(m.Subject)) {
		if c.filter.Matches(m.Subject) && c.holdsLocked(m) {
			cs.lastHolder = c
			return true
		}
	}
	return false
}

// interestedLocked reports whether any consumer would hold a message that is about to be stored.
func (cs *consumerSet) interestedLocked(subject []byte, seq uint64) bool {
	for c := range cs.matchingLocked(subject) {
		if c.acks.Next() <= seq {
			return true
		}
	}
	return false
}

// releaseLocked removes a message that a consumer has finished with, unless another consumer holds it.
func (cs *consumerSet) releaseLocked(seq uint64) {
	s := cs.stream
	m, ok := s.index.Get(seq)
	if !ok || s.settings.Retention == Limits || s.sealedLocked() || cs.heldLocked(m) {
		return
	}
	cs.dropRefilteredLocked(m)
	s.removeMessage(seq)
	s.writer.batchLocked().removeMessage(seq)
	s.writer.flushLaterLocked()
}

// dropRefilteredLocked ends the deliveries of a message by the consumers that a lookup by subject cannot find.
func (cs *consumerSet) dropRefilteredLocked(m index.Message) {
	if len(cs.refiltered) == 0 {
		return
	}
	for c := range cs.refiltered {
		if c.acks.LowestUnacked() == 0 {
			delete(cs.refiltered, c)
		} else if !c.filter.Matches(m.Subject) {
			c.dropRemovedLocked(m.Seq)
		}
	}
}

// sweepChunk is the number of messages that a sweep collects before it removes them.
const sweepChunk = 1 << 12

// sweepLocked removes the messages from a sequence on that no consumer holds, after one has lost interest. It does
// nothing on a work queue, where messages wait for a future consumer.
func (cs *consumerSet) sweepLocked(from uint64) {
	s := cs.stream
	if s.settings.Retention != Interest || s.sealedLocked() {
		return
	}
	var unheld []uint64
	for more := true; more; {
		unheld, more = unheld[:0], false
		for m := range s.index.Messages(from, nil) {
			if from, more = m.Seq, len(unheld) == sweepChunk; more {
				break
			}
			if !cs.heldLocked(m) {
				unheld = append(unheld, m.Seq)
			}
		}
		for _, seq := range unheld {
			s.removeLocked(s.writer.batchWithRoomLocked(0), seq)
		}
	}
}

// retentionChangedLocked applies a new retention policy of the stream.
func (cs *consumerSet) retentionChangedLocked() {
	for _, c := range cs.byName {
		c.connectLocked()
	}
	cs.sweepLocked(cs.stream.state.First)
}
