package engine

import (
	"iter"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
)

// cursor tracks how far a consumer has searched the stream, and whether the frontend waits for more.
type cursor struct {
	consumer *Consumer
	epoch    uint64 // increases when a planned fetch may have become wrong
	scanned  uint64 // no undelivered matching message lies at or below this sequence
	// caughtUp means that the last search reached the end of the stream. While waiting is also set, every message
	// that is announced without a notification counts as scanned.
	caughtUp   bool
	waiting    bool // the frontend waits for Frontend.Ready
	filledLast bool // the last fetch got all that it asked for, so what it scanned beyond does not count as passed
	blocked    bool // there are new messages, but MaxPending is reached
}

// passedLocked returns the highest sequence that the consumer has delivered or ruled out.
func (k *cursor) passedLocked() uint64 {
	c := k.consumer
	passed := c.acks.Next() - 1
	if k.filledLast {
		return passed
	}
	if k.waiting && k.caughtUp {
		passed = max(passed, c.stream.consumers.announced)
	}
	return max(passed, k.scanned)
}

// reachedEndLocked records that nothing more matches up to the committed sequence last.
func (k *cursor) reachedEndLocked(last uint64) {
	k.scanned, k.caughtUp = max(k.scanned, last), true
	k.consumer.live.setActiveLocked(true)
}

func (k *cursor) resetLocked() {
	k.epoch++
	k.scanned, k.caughtUp, k.blocked = 0, false, false
}

// startWaitingLocked asks for a call of Frontend.Ready when there may be something to fetch.
func (k *cursor) startWaitingLocked() {
	if !k.waiting {
		k.waiting = true
		k.consumer.stream.consumers.waiting.Add(1)
		k.consumer.routing.enlist(roleWaiting)
	}
}

func (k *cursor) stopWaitingLocked() {
	if k.waiting {
		k.waiting, k.caughtUp = false, false
		k.consumer.stream.consumers.waiting.Add(-1)
	}
}

// notifyLocked calls Frontend.Ready if the frontend is waiting.
func (k *cursor) notifyLocked() {
	if k.waiting {
		k.stopWaitingLocked()
		k.consumer.stream.frontend.Ready(k.consumer, k.consumer.stream.turn)
	}
}

// arrivedLocked handles a newly committed message that matches the consumer's filter.
func (k *cursor) arrivedLocked(seq uint64) {
	c := k.consumer
	if !k.waiting || seq < c.acks.Next() {
		return
	}
	if k.caughtUp { // this is the first match since the last search
		k.scanned = max(k.scanned, seq-1)
		c.remaining.upTo = max(c.remaining.upTo, seq-1)
	}
	k.notifyLocked()
}

// Await asks for a call of Frontend.Ready when the next matching message arrives, even if others are available now.
func (c *Consumer) Await() {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	c.cursor.startWaitingLocked()
}

// Halt reports that no client wants messages for now. The consumer does not pass the messages that arrive before the
// next Fetch, so they are still considered if its filters change. What it has passed until now is stored, so that a
// restart makes no difference to that. A consumer with AckNone is left out, because Return relies on its position.
func (c *Consumer) Halt() {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	c.live.setActiveLocked(false)
	if k := &c.cursor; k.caughtUp {
		k.scanned, k.caughtUp = max(k.scanned, k.passedLocked()), false
	}
	if c.settings.Ack != AckNone && !c.frozenLocked() {
		c.skipPassedLocked()
		c.stream.consumers.log.markDirtyLocked(c)
	}
}

// skipPassedLocked moves the position in the acknowledgement state up to the cursor.
func (c *Consumer) skipPassedLocked() {
	if passed := c.cursor.passedLocked(); passed >= c.acks.Next() {
		c.acks.SkipTo(passed + 1)
	}
}

// matchesLocked reports whether the consumer's filter and start selection include a message.
func (c *Consumer) matchesLocked(m index.Message) bool {
	return !c.acks.Excludes(m.Seq) && c.filter.Matches(m.Subject)
}

// selectedLocked yields the messages from a sequence on that StartWithLastPerSubject selected and that still match.
func (c *Consumer) selectedLocked(from uint64) iter.Seq[index.Message] {
	return func(yield func(index.Message) bool) {
		for _, seq := range c.acks.SelectedFrom(from) {
			m, ok := c.stream.index.Get(seq)
			if c.stream.index.Err() != nil || ok && c.filter.Matches(m.Subject) && !yield(m) {
				return
			}
		}
	}
}

// matchingLocked yields the messages from a sequence on for which matchesLocked is true.
func (c *Consumer) matchingLocked(from uint64) iter.Seq[index.Message] {
	return func(yield func(index.Message) bool) {
		for m := range c.selectedLocked(from) {
			if !yield(m) {
				return
			}
		}
		c.stream.index.Messages(max(from, c.acks.SelectedTo()+1), c.filter)(yield)
	}
}

// nextMatchLocked returns the lowest undelivered sequence that matches, or 0.
func (c *Consumer) nextMatchLocked() uint64 {
	for m := range c.matchingLocked(c.acks.Next()) {
		return m.Seq
	}
	return 0
}
