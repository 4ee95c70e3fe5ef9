package ackstate

import "math"

// A consumer that keeps order per key passes the messages whose key is in use, and holds them back. A held message is
// an entry like a delivered one, so it is stored, replicated and removed in the same way. It is not pending, but the
// ack floor stays below it.

// NumHeld returns the number of messages that are held back.
func (s *State) NumHeld() int { return s.held }

// PeakHeld returns the most messages that were held back at once since none was unacknowledged. The state keeps their
// memory for that long.
func (s *State) PeakHeld() int { return max(s.peakHeld, s.held) }

// HoldNew holds back a message at or above Next. Some message must have been delivered.
func (s *State) HoldNew(seq uint64) { s.do(opHoldNew, seq-s.delivered.Stream) }

// Hold holds back a pending message.
func (s *State) Hold(seq uint64) { s.do(opHold, s.back(seq)) }

// DeliverHeld records the delivery of a held message and returns its number of deliveries.
func (s *State) DeliverHeld(seq uint64) (attempts int) {
	s.do(opDeliverHeld, s.back(seq))
	return int(s.at(s.find(seq)).Attempts)
}

// Skipped counts the messages that a consumer has passed over because of their content.
type Skipped struct {
	Messages uint64
	Failures uint64 // of those, the ones on which the selection has failed
}

// Skipped returns the counts since the last reset.
func (s *State) Skipped() Skipped { return s.skipped }

// CountSkipped adds to the counts.
func (s *State) CountSkipped(n Skipped) {
	if n.Messages > 0 {
		s.do(opCountSkipped, n.Messages, n.Failures)
	}
}

// holdNew inserts a held entry at distance above delivered.Stream. The entry takes the latest consumer sequence, so
// that those of the entries still ascend.
func (m *machine) holdNew(distance uint64) bool {
	if m.delivered.Consumer == 0 || distance >= math.MaxInt64-m.delivered.Stream ||
		m.delivered.Stream+distance < m.next {
		return false
	}
	m.delivered.Stream += distance
	m.next = m.delivered.Stream + 1
	m.addPending(Delivery{Seq: m.delivered.Stream, ConsumerSeq: m.delivered.Consumer, Time: m.now})
	m.hold(m.last)
	return true
}

// hold moves a pending entry to Held.
func (m *machine) hold(s slot) {
	m.detach(s)
	m.at(s).Phase = Held
	m.pending--
	m.held++
	m.peakHeld = max(m.peakHeld, m.held)
}

func (m *machine) deliverHeld(s slot) bool {
	if m.at(s).Phase != Held {
		return false
	}
	m.detach(s)
	m.pending++
	m.countDelivery(s)
	return true
}
