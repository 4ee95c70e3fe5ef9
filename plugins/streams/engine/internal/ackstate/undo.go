package ackstate

// A delivery that reached no client can be undone in two ways. The newest first deliveries are rewound, so that the
// next delivery reuses their consumer sequences. Any other message goes to the front of the redelivery queue, and the
// undone delivery does not count as an attempt.

import "slices"

// rewind undoes the last count deliveries, and lowers delivered.Stream by distance.
func (m *machine) rewind(count, distance uint64) bool {
	if m.next != m.delivered.Stream+1 || distance > m.delivered.Stream || count > m.delivered.Consumer {
		return false
	}
	to := m.delivered.Stream - distance
	if m.policy.Mode == AckNone {
		m.delivered, m.next = Position{m.delivered.Consumer - count, to}, to+1
		return true
	}
	for range count {
		if m.last == 0 || m.at(m.last).Seq <= to || !m.at(m.last).isFirstDelivery(m.delivered.Consumer) {
			return false
		}
		m.discard(m.last)
		m.delivered.Consumer--
	}
	m.delivered.Stream, m.next = to, to+1
	return m.last == 0 || m.at(m.last).Seq <= to
}

// isFirstDelivery reports whether e was delivered once, with this consumer sequence, and still awaits its ack.
func (e *entry) isFirstDelivery(consumerSeq uint64) bool {
	return e.ConsumerSeq == consumerSeq && e.Attempts == 1 && e.Phase == AwaitingAck
}

// canRewind reports whether seqs, in ascending order, are exactly the newest deliveries and all first ones.
func (m *machine) canRewind(seqs []uint64) bool {
	if m.next != m.delivered.Stream+1 || seqs[len(seqs)-1] != m.delivered.Stream || seqs[0] <= m.selectedTo {
		return false
	}
	s, consumerSeq := m.last, m.delivered.Consumer
	for _, seq := range slices.Backward(seqs) {
		if s == 0 || m.at(s).Seq != seq || !m.at(s).isFirstDelivery(consumerSeq) {
			return false
		}
		s = m.at(s).lower
		consumerSeq--
	}
	return true
}

// undeliver undoes the last delivery of one message and puts it first in the redelivery queue.
func (m *machine) undeliver(s slot) bool {
	e := m.at(s)
	if e.Attempts == 0 {
		return false
	}
	m.setPhase(s, Queued)
	m.pushFront(&m.queue, s)
	if e.Attempts == 2 {
		m.redelivered--
	}
	e.Attempts--
	return true
}

// retreat lowers delivered.Stream by distance. No unacknowledged message may lie above the new position.
func (m *machine) retreat(distance uint64) bool {
	if distance > m.delivered.Stream || m.last != 0 && m.at(m.last).Seq > m.delivered.Stream-distance {
		return false
	}
	m.delivered.Stream -= distance
	m.next = m.delivered.Stream + 1
	return true
}
