package ackstate

import "time"

// A message that waits for a client that may see it is set aside. It is an ordinary delayed message with a mark, by
// which its owner leaves it out of the limit of pending messages. The mark is not stored and ends with the delay, so
// after a restart the message just comes again.

// NumAside returns the number of pending messages that are set aside.
func (s *State) NumAside() int { return s.aside }

// IsAside reports whether a message is set aside.
func (s *State) IsAside(seq uint64) bool {
	at := s.find(seq)
	return at != 0 && s.at(at).aside
}

// Delay schedules the redelivery of a pending message. now is in Unix nanoseconds.
func (s *State) Delay(seq uint64, delay time.Duration, now int64) {
	at := s.find(seq)
	s.SetClock(now)
	for s.deferredBy(at, s.now+int64(delay)) != 0 {
		delay++
	}
	s.do(opDelay, s.back(seq), uint64(delay))
}

// DelayByAckWait replaces the running ack wait of a message by a delay of the same length.
func (s *State) DelayByAckWait(seq uint64, now int64) {
	if s.AwaitsAck(seq) && len(s.policy.AckWaits) > 0 {
		s.Delay(seq, s.ackWaitOf(s.at(s.find(seq)).Delivery), now)
	}
}

// SetAside is Delay, and marks the message.
func (s *State) SetAside(seq uint64, delay time.Duration, now int64) {
	s.Delay(seq, delay, now)
	s.at(s.find(seq)).aside = true
	s.aside++
}

// unmarkAside is part of detaching a delayed entry.
func (m *machine) unmarkAside(e *entry) {
	if e.aside {
		e.aside = false
		m.aside--
	}
}
