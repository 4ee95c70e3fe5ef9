package engine

import (
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/seqset"
)

// Acknowledgement is a client's response to a delivery.
type Acknowledgement struct {
	Kind     AckKind
	Seq      uint64        // stream sequence
	Position uint64        // consumer sequence
	Attempt  int           // which delivery of the message it answers, from 1; 0: the latest
	Time     int64         // of the message, as delivered, in Unix nanoseconds; 0: it is not compared
	Answered bool          // the caller responds to the acknowledgement, so Foreign matters even if it has no effect
	Delay    time.Duration // Nak: time until the redelivery; 0 or less: none
	Reason   string        // Term: the client's reason
	// Uncounted makes a Nak take its Attempt back, which then does not count as a delivery. Delay does not apply.
	Uncounted bool
	Turn      *runqueue.Turn // of the caller, or nil; the commit for a confirmation runs in it
}

// AckKind is the type of an acknowledgement.
type AckKind uint8

// The kinds of acknowledgements.
const (
	Ack      AckKind = iota // the message was processed
	Nak                     // redeliver it
	Progress                // restart its ack wait
	Term                    // never redeliver it
)

// AckResult is the effect of an acknowledgement.
type AckResult struct {
	// Ahead reports that the message was not delivered yet, or that the consumer is deleted or on a follower. Nothing
	// has changed, and there is nothing to confirm.
	Ahead bool
	// Foreign reports that the acknowledgement has a Time, and that this consumer has delivered no such message.
	// Ahead is then set too.
	Foreign bool
	// Effective reports that the message was unacknowledged and the acknowledgement was accepted.
	Effective bool
	Given     time.Time // of the message's last delivery or progress report
	Attempts  int       // number of its deliveries
}

// Acknowledge applies an acknowledgement without waiting for a write. It may have to read the message to compare its
// time. Unless the result is Ahead, a non-nil durable is called when this and all earlier changes are durable, or with
// the reason why they are not. It runs on the goroutine that calls Frontend.Settled.
func (c *Consumer) Acknowledge(a Acknowledgement, durable func(error)) AckResult {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if !c.frozenLocked() && c.isForeignLocked(&a) {
		return AckResult{Ahead: true, Foreign: true}
	}
	if c.frozenLocked() {
		return AckResult{Ahead: true}
	}
	if a.Kind != Progress {
		c.evictions.settleLocked(a.Seq, a.Kind == Ack)
	}
	r := c.answerLocked(&a)
	c.propagateLocked()
	if durable != nil && !r.Ahead {
		s.turn = a.Turn
		s.writer.confirmLocked(durable)
		s.turn = nil
	}
	if durable == nil && r.Effective && a.Kind != Progress {
		s.writer.notePlainAckLocked()
	}
	return AckResult{Ahead: r.Ahead, Effective: r.Effective, Given: c.wallTimeLocked(r.Time), Attempts: r.Attempts}
}

// RenewAckWaits restarts the ack waits that are running for some of a consumer's messages. Unlike Progress, it leaves
// the delay of a nak as it is. Internal use: only a server whose transforms hold deliveries up needs it.
func RenewAckWaits(c *Consumer, seqs []uint64) {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.frozenLocked() {
		return
	}
	for _, seq := range seqs {
		if c.acks.AwaitsAck(seq) {
			c.acks.Progress(seq, c.nowLocked())
		}
	}
	c.propagateLocked()
}

// notePlainAckLocked records the batch that carries an acknowledgement whose sender waits for no confirmation.
func (w *writer) notePlainAckLocked() {
	serial := w.serial
	if w.dirtyLocked() {
		serial++
	}
	if w.lastPlainAck.Load() != serial { // most acknowledgements share a batch
		w.lastPlainAck.Store(serial)
	}
}

// HoldsPlainAck reports whether an acknowledgement is still to be written whose sender would not learn of a failure. It
// does not wait for the stream. Internal use: only a server that shuts down needs it.
func HoldsPlainAck(s *Stream) bool {
	_, failure := s.writer.queue.Failure()
	return failure == nil && s.writer.lastPlainAck.Load() > s.writer.queue.Completed()
}

// applyLocked passes an acknowledgement to the state.
func (c *Consumer) applyLocked(a *Acknowledgement) (r ackstate.Result) {
	switch a.Kind {
	case Ack:
		r = c.acks.Ack(a.Seq)
	case Nak:
		if a.Uncounted {
			return c.nakUncountedLocked(a)
		}
		r = c.acks.Nak(a.Seq, a.Position, a.Delay, c.nowLocked())
	case Progress:
		r = c.acks.Progress(a.Seq, c.nowLocked())
	case Term:
		r = c.acks.Term(a.Seq)
		if r.Effective {
			c.noteTerminatedLocked(a, r.Attempts)
		}
	}
	if r.Effective && r.Attempts > 0 && !c.inOrder && !c.acks.Holds(a.Seq) { // it may have been lost since its delivery
		c.missed.remove(seqset.One(a.Seq))
	}
	return r
}

// maxUncountedRanges bounds how many uncounted naks a consumer remembers.
const maxUncountedRanges = 1024

// nakUncountedLocked takes a delivery back. The next one then has the same attempt number, so only the consumer
// sequence tells a repeat of this nak from an answer to that delivery.
func (c *Consumer) nakUncountedLocked(a *Acknowledgement) ackstate.Result {
	if c.uncounted.Contains(a.Position) {
		return ackstate.Result{}
	}
	r := c.acks.NakUncounted(a.Seq, a.Attempt)
	if !r.Effective {
		return r
	}
	if len(c.uncounted) == maxUncountedRanges {
		c.uncounted = slices.Delete(c.uncounted, 0, 1)
	}
	c.uncounted.Add(seqset.One(a.Position))
	c.cursor.epoch++ // the front of the redelivery queue has changed
	c.exhaustOverLimitLocked(1)
	return r
}

// Return undoes deliveries that reached no client, so that they are the next to be fetched. With AckNone it works only
// for the newest deliveries.
func (c *Consumer) Return(seqs []uint64) {
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.frozenLocked() || len(seqs) == 0 {
		return
	}
	oldNext, counted := c.acks.Next(), c.remaining.valid
	newest := c.selection.selector != nil && c.takeBackLocked(seqs)
	switch {
	case c.settings.Ack != AckNone:
		c.acks.Return(seqs)
		c.exhaustOverLimitLocked(len(seqs))
	case seqs[0] == c.missed.latest:
		c.missed.add(seqset.One(seqs[0]))
		c.missed.checked = 0
	case newest || c.areNewestDeliveriesLocked(seqs):
		c.acks.Rewind(seqs)
		if seqs[0] <= c.acks.SelectedTo() && !c.settings.Volatile && c.stored.selectedTo == 0 {
			// An earlier snapshot omits the part of the selection that had been delivered by then.
			s.consumers.log.snapshotLocked(s.writer.batchLocked(), c)
		}
	}
	if c.invalidateLocked(); counted {
		c.remaining.rewoundLocked(oldNext)
	}
	c.propagateLocked()
	c.cursor.notifyLocked()
}

// areNewestDeliveriesLocked reports whether seqs are the last deliveries of a consumer with AckNone, which keeps no
// record of them. Some may have left the stream since.
func (c *Consumer) areNewestDeliveriesLocked(seqs []uint64) bool {
	last := c.acks.Delivered()
	if c.acks.Next() != last.Stream+1 || seqs[len(seqs)-1] != last.Stream || uint64(len(seqs)) > last.Consumer {
		return false
	}
	for m := range c.matchingLocked(seqs[0]) {
		if m.Seq > last.Stream {
			break
		}
		if _, found := slices.BinarySearch(seqs, m.Seq); !found {
			return false
		}
	}
	return true
}

// Release ends the possibility to Return deliveries of a tentative page. It must be called before the next Fetch,
// unless the page is pipelined.
func (c *Consumer) Release(p *Page) {
	p.returnFrame()
	if !p.held {
		return
	}
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	seqs := c.tentative
	c.tentative, p.held = seqs[:0], false
	if c.usableLocked() != nil {
		return
	}
	for _, seq := range seqs {
		if seq < c.acks.Next() { // it was not returned
			c.releaseLocked(seq)
		}
	}
}

// RedeliverPending queues all pending messages for redelivery, in sequence order.
func (c *Consumer) RedeliverPending() {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	if c.frozenLocked() {
		return
	}
	for d := range c.acks.Unacked {
		if d.Pending() && d.Phase != ackstate.Queued {
			c.acks.Retry(d.Seq)
		}
	}
	c.cursor.epoch++
	c.propagateLocked()
}

// exhaustOverLimitLocked exhausts those of the first n queued messages that have reached the delivery limit. Other
// pending messages are checked when their ack wait or delay ends.
func (c *Consumer) exhaustOverLimitLocked(n int) {
	if c.acks.ExhaustOverLimit(n) {
		c.cursor.epoch++
	}
}

// With ConsumerSettings.DeadLetters, an Exhausted or Terminated event asks the frontend to store the message in
// another stream. The consumer holds the message until then, so that a work queue cannot lose it, and repeats the
// event after a restart.

// DeadLettered releases an exhausted or terminated message, after the frontend has stored it as a dead letter.
func (c *Consumer) DeadLettered(seq uint64) {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	if d, ok := c.acks.Get(seq); ok && d.DeadLetterPending() && c.usableLocked() == nil {
		c.acks.Drop(seq)
		c.reasons.remove(seq)
		c.propagateLocked()
	}
}

// emitDeadLettersLocked repeats the events of all pending dead letters.
func (c *Consumer) emitDeadLettersLocked() {
	for d := range c.acks.Unacked {
		switch d.Phase {
		case ackstate.DeadLetterExhausted:
			c.emitLocked(Exhausted, d)
		case ackstate.DeadLetterTerminated:
			c.emitLocked(Terminated, d)
		}
	}
}

// cancelDeadLettersLocked treats the pending dead letters as a consumer without dead letters would have.
func (c *Consumer) cancelDeadLettersLocked() {
	for d := range c.acks.Unacked {
		switch d.Phase {
		case ackstate.DeadLetterExhausted:
			c.acks.Exhaust(d.Seq)
		case ackstate.DeadLetterTerminated:
			c.acks.Drop(d.Seq)
		}
	}
}
