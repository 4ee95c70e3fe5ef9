package engine

import (
	"slices"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
)

// With Interest or WorkQueue retention, a consumer holds each matching message until it has acknowledged it. A message
// is removed when its last holder releases it.

// lowestHeldLocked returns a lower bound of the sequences that the consumer holds.
func (c *Consumer) lowestHeldLocked() uint64 {
	if len(c.missed.set) > 0 {
		return c.stream.state.First
	}
	if lowest := c.acks.LowestUnacked(); lowest != 0 {
		return lowest
	}
	if len(c.tentative) > 0 {
		return min(c.tentative[0], c.acks.Next())
	}
	return c.acks.Next()
}

// heldPatternsLocked returns patterns that match every message that the consumer holds.
func (c *Consumer) heldPatternsLocked() []string {
	if _, found := c.stream.consumers.refiltered[c]; found {
		return []string{">"}
	}
	return c.settings.patterns()
}

// isBeingCopiedLocked reports whether the frontend has taken an unacknowledged message for another stream, as a dead
// letter or a forward. No client has such a message, so the consumer holds it even if its filters no longer match. That
// includes a forward that waits for an earlier one with the same key, or that the frontend has given up.
func (c *Consumer) isBeingCopiedLocked(d ackstate.Delivery) bool {
	return d.DeadLetterPending() || len(c.settings.FormerFilters) > 0
}

// heldByRefilteredLocked reports whether a consumer of an interest stream holds a message under its former filters.
func (cs *consumerSet) heldByRefilteredLocked(seq uint64) bool {
	if len(cs.refiltered) == 0 || cs.stream.settings.Retention != Interest {
		return false
	}
	for c := range cs.refiltered {
		if d, ok := c.acks.Get(seq); ok && c.isBeingCopiedLocked(d) && !c.settings.Passive {
			return true
		}
	}
	return false
}

// holdsLocked reports whether the consumer still needs a message that its filter matches.
func (c *Consumer) holdsLocked(m index.Message) bool {
	if c.settings.Passive {
		return false
	}
	if m.Seq >= c.acks.Next() {
		return !c.acks.Excludes(m.Seq)
	}
	if c.missed.set.Contains(m.Seq) {
		return true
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
	if cs.heldByRefilteredLocked(m.Seq) {
		return true
	}
	holds := func(c *Consumer) bool { return c.holdsLocked(m) }
	return !cs.routes.each(cs.stream.index, m.Subject, func(r *route) bool {
		holder := cs.routes.find(r, holds)
		if holder != nil {
			cs.lastHolder = holder
		}
		return holder == nil
	})
}

// interestedLocked reports whether any consumer would hold a message that is about to be stored.
func (cs *consumerSet) interestedLocked(subject []byte, seq uint64) bool {
	wants := func(c *Consumer) bool { return c.acks.Next() <= seq && !c.settings.Passive }
	return !cs.routes.eachByName(subject, func(r *route) bool { return cs.routes.find(r, wants) == nil })
}

// releaseLocked ends the consumer's hold on a message. A passive consumer has none, and must not remove a rescued
// message that waits for its consumer.
func (c *Consumer) releaseLocked(seq uint64) {
	if !c.settings.Passive {
		c.stream.consumers.releaseLocked(seq)
	}
}

// sweepLocked is releaseLocked for the messages from a sequence on that match some patterns.
func (c *Consumer) sweepLocked(from uint64, patterns ...string) {
	if !c.settings.Passive {
		c.stream.consumers.sweepLocked(from, patterns...)
	}
}

// releaseLocked removes a message that a consumer has finished with, unless another consumer holds it.
func (cs *consumerSet) releaseLocked(seq uint64) {
	s := cs.stream
	m, ok := s.index.Get(seq)
	if !ok || s.settings.Retention == Limits || s.sealedLocked() || cs.heldLocked(m) {
		return
	}
	cs.dropRefilteredLocked(m)
	if len(cs.routes.passive) > 0 { // only those can still have the message before them, or unacknowledged
		cs.beforeRemovalLocked(seq, false)
	}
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

// sweepLocked removes the messages that no consumer holds, after one has lost interest. It considers those from a
// sequence on that match some patterns. It does nothing on a work queue, where messages wait for a future consumer.
func (cs *consumerSet) sweepLocked(from uint64, patterns ...string) {
	s := cs.stream
	if s.settings.Retention != Interest || s.sealedLocked() || s.settings.Importing {
		return
	}
	f := s.index.NewFilter(patterns...)
	defer f.Release()
	if from = s.index.Next(from, f); from == 0 {
		return
	}
	end := from
	for _, pattern := range patterns {
		end = max(end, cs.heldFromLocked(pattern, from))
	}
	if len(cs.byName) == 0 && f == nil && from == s.state.First {
		s.truncateLocked(s.writer.batchLocked(), end)
		return
	}
	eachInChunks(s.index, from, end, f, func(m index.Message) bool { return !cs.heldLocked(m) }, func(seq uint64) {
		s.removeLocked(s.writer.batchWithRoomLocked(0), seq)
	})
}

// heldFromLocked returns a sequence from which on some consumer holds every message that matches a pattern. It stops
// searching once that sequence is at or below enough.
func (cs *consumerSet) heldFromLocked(pattern string, enough uint64) uint64 {
	from := cs.stream.state.Last + 1
	cs.routes.eachCovering(pattern, func(r *route) bool {
		holder := cs.routes.find(r, func(c *Consumer) bool {
			if c.settings.Passive {
				return false
			}
			from = min(from, max(c.acks.Next(), c.acks.SelectedTo()+1))
			return from <= enough
		})
		return holder == nil
	})
	return from
}

// retentionChangedLocked applies a new retention policy of the stream.
func (cs *consumerSet) retentionChangedLocked() {
	for _, c := range cs.byName {
		c.connectLocked()
	}
	cs.sweepLocked(cs.stream.state.First, ">")
}
