package engine

import (
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ttl"
)

const (
	// maxInDoubt is how many evicted messages of a consumer may wait for an acknowledgement. Further ones are missed.
	maxInDoubt = 1 << 16
	// deliveryPatience is how long a live consumer may take to deliver its copy of an evicted message.
	deliveryPatience = 10 * time.Second
	// doubtInterval is how often overdue acknowledgements are looked for.
	doubtInterval = time.Second
	// evictionWarningInterval is the shortest time between two log lines about one consumer.
	evictionWarningInterval = time.Minute
)

// Evicted counts the messages that the stream's limits have removed although a consumer needed them. Internal use.
type Evicted struct {
	Unprocessed uint64 // before their acknowledgement, or their delivery if the policy is not AckExplicit
	Highest     uint64 // sequence of those
	DeadLetters uint64 // while they waited to be stored as dead letters
}

// consumerEvictions counts the evictions that concern one consumer.
type consumerEvictions struct {
	consumer *Consumer
	counts   Evicted
	enabled  bool // unprocessed messages are counted too, and not only dead letters
	// inDoubt has the evicted messages that the client may still process, with the time at which they count as missed.
	inDoubt  map[uint64]int64
	timer    clock.Timer // calls expire
	warnedAt int64
}

// CountEvictions makes the consumer count its unprocessed messages in [ConsumerState.Evicted], if it does not yet.
// wantsAll says that each sequence of the stream was a message for it. Then those count too that were gone before the
// call. Internal use.
func (c *Consumer) CountEvictions(wantsAll bool) {
	s, e := c.stream, &c.evictions
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.enabled {
		return
	}
	e.enabled = true
	e.enlistLocked()
	if next := c.acks.Next(); wantsAll && next < s.state.First && !c.live.active { // a purge would have moved next
		e.missLocked(s.state.First-next, s.state.First-1)
	}
}

// CountEvictionsAfter is CountEvictions for a reader that keeps its own position, and has no consumer during an outage.
// The count restarts with the evictions above seq since the first such call for the same filters. Internal use.
func (c *Consumer) CountEvictionsAfter(seq uint64, wantsAll bool) {
	s, e := c.stream, &c.evictions
	s.mu.Lock()
	defer s.mu.Unlock()
	e.enabled = true
	e.enlistLocked()
	clear(e.inDoubt)
	e.counts = Evicted{DeadLetters: e.counts.DeadLetters}
	loggedFrom := s.state.First
	for _, pattern := range c.settings.patterns() {
		l := s.evictor.logLocked(pattern)
		e.missLocked(l.CountAfter(seq), l.Highest())
		loggedFrom = min(loggedFrom, l.from)
	}
	if wantsAll && seq < loggedFrom {
		e.missLocked(loggedFrom-1-seq, loggedFrom-1)
	}
}

func (e *consumerEvictions) enlistLocked() {
	if c := e.consumer; e.enabled || c.settings.DeadLetters {
		c.routing.enlist(roleCounting)
		c.stream.evictor.watched = true
	}
}

// noteLocked handles the eviction of a message that matches the consumer's filters. It counts the message if the
// consumer still needed it, unless the client may yet process it.
func (e *consumerEvictions) noteLocked(seq uint64) {
	c := e.consumer
	d, known := c.acks.Get(seq)
	undelivered := seq >= c.acks.Next() && !c.acks.Excludes(seq)
	// With another policy than AckExplicit, the delivery is all that counts. An exhausted message was given up before
	// the limit removed it.
	unacknowledged := known && c.settings.Ack == AckExplicit && d.Phase != ackstate.Exhausted
	switch {
	case known && d.DeadLetterPending():
		// The message was waiting to be copied to the stream of dead letters, and now cannot be.
		e.counts.DeadLetters++
		e.warnLocked()
	case !e.enabled:
		// Without a call of CountEvictions or CountEvictionsAfter, the consumer counts only dead letters.
	case undelivered && c.live.active:
		// The consumer is live, so a copy of the message is normally retained for it, which it can still deliver.
		e.doubtLocked(seq)
	case unacknowledged && d.Phase == ackstate.AwaitingAck:
		// A client has the message, and may still acknowledge it.
		e.doubtLocked(seq)
	case undelivered:
		// The consumer has no copy, so no client will get the message.
		e.missLocked(1, seq)
	case unacknowledged:
		// No client is working on the message: it was waiting for its redelivery, or held back behind its key.
		e.missLocked(1, seq)
	default:
		// The consumer was done with the message, or its start position had left the message out.
	}
}

// doubtLocked gives the client time to process an evicted message, before that counts as missed.
func (e *consumerEvictions) doubtLocked(seq uint64) {
	c := e.consumer
	if len(e.inDoubt) >= maxInDoubt { // bounds the memory, at the price of a count that may be too high
		e.missLocked(1, seq)
		return
	}
	if e.inDoubt == nil {
		e.inDoubt = make(map[uint64]int64)
	}
	patience := deliveryPatience
	if c.settings.Ack == AckExplicit {
		patience += max(c.settings.AckWait, 0)
	}
	e.inDoubt[seq] = ttl.ExpiresAt(c.nowLocked(), patience)
	e.armLocked()
}

func (e *consumerEvictions) armLocked() {
	if len(e.inDoubt) > 0 && !e.timer.Armed() {
		engine := e.consumer.stream.engine
		engine.wheel.Arm(&e.timer, doubtInterval, func(time.Time) { engine.tasks.Go(e.expire) })
	}
}

func (e *consumerEvictions) expire() {
	c := e.consumer
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	if c.usableLocked() == nil {
		e.expireLocked()
		e.armLocked()
	}
}

// settleLocked ends the doubt about a message, if there is any.
func (e *consumerEvictions) settleLocked(seq uint64, processed bool) {
	if _, found := e.inDoubt[seq]; !found {
		return
	}
	delete(e.inDoubt, seq)
	if !processed {
		e.missLocked(1, seq)
	}
}

// releasedLocked handles the end of a live consumer's retained copy. A delivered one may yet be acknowledged.
func (e *consumerEvictions) releasedLocked(seq uint64) {
	c := e.consumer
	if delivered := seq < c.acks.Next(); !delivered || c.settings.Ack != AckExplicit {
		e.settleLocked(seq, delivered)
	}
}

// expireLocked counts the messages whose acknowledgement is overdue.
func (e *consumerEvictions) expireLocked() {
	now := e.consumer.nowLocked()
	for seq, deadline := range e.inDoubt {
		if deadline <= now {
			e.settleLocked(seq, false)
		}
	}
}

func (e *consumerEvictions) missLocked(messages, highest uint64) {
	if messages == 0 {
		return
	}
	e.counts.Unprocessed += messages
	e.counts.Highest = max(e.counts.Highest, highest)
	if e.consumer.settings.Ack == AckExplicit { // a mirror or source logs on its own server
		e.warnLocked()
	}
}

func (e *consumerEvictions) warnLocked() {
	c := e.consumer
	if now := c.nowLocked(); now-e.warnedAt >= int64(evictionWarningInterval) {
		e.warnedAt = now
		c.stream.logger().Warn("The stream's limits remove messages before they are copied", "consumer", c.name,
			"missed", e.counts.Unprocessed+e.counts.DeadLetters)
	}
}
