package ackstate

import "time"

// Result is the effect of an acknowledgement of any kind.
type Result struct {
	Ahead     bool      // the message was not delivered yet, and nothing has changed
	Effective bool      // the acknowledgement was accepted
	Time      time.Time // of the message's last delivery or progress report
	Attempts  int       // number of its deliveries
}

// lookup returns the entry that an acknowledgement refers to. The result is effective if the message is pending.
func (s *State) lookup(seq uint64) (slot, Result) {
	if seq >= s.next {
		return 0, Result{Ahead: true}
	}
	at := s.find(seq)
	if at == 0 {
		return 0, Result{}
	}
	e := s.at(at)
	if e.Phase == Held && e.Attempts == 0 {
		return 0, Result{Ahead: true}
	}
	return at, Result{Effective: e.Pending(), Time: time.Unix(0, e.Time), Attempts: int(e.Attempts)}
}

// Ack acknowledges a message, and with AckAll those below it. It also accepts exhausted messages.
func (s *State) Ack(seq uint64) Result {
	at, result := s.lookup(seq)
	switch {
	case result.Ahead:
	case s.policy.Mode == AckAll:
		if s.first != 0 && s.at(s.first).Seq <= seq {
			s.do(opAckThrough, s.back(min(seq, s.delivered.Stream))) // seq may have been skipped
			result.Effective = true
		}
	case at != 0 && !s.at(at).DeadLetterPending():
		s.drop(at)
		result.Effective = true
	}
	return result
}

// Term ends the delivery of a message. It is Ack, unless the message must become a dead letter.
func (s *State) Term(seq uint64) Result {
	at, result := s.lookup(seq)
	if !result.Effective || !s.policy.DeadLetters {
		return s.Ack(seq)
	}
	s.do(opDeadLetter, s.back(seq), 1)
	if s.policy.Mode == AckAll && s.at(at).lower != 0 {
		s.do(opAckThrough, s.back(seq))
	}
	return result
}

// Nak schedules a redelivery after delay. consumerSeq identifies the delivery that the client refers to, and now is
// in Unix nanoseconds.
func (s *State) Nak(seq, consumerSeq uint64, delay time.Duration, now int64) Result {
	at, result := s.lookup(seq)
	switch {
	case !result.Effective || consumerSeq <= s.Floor().Consumer || consumerSeq > s.delivered.Consumer:
		result.Effective = false
	case delay > 0:
		s.Delay(seq, delay, now)
	case s.at(at).Phase != Queued:
		s.Retry(seq)
	}
	return result
}

// NakUncounted queues a message for redelivery, and takes back the given attempt. It has no effect unless that attempt
// is the latest one, and still awaits its acknowledgement.
func (s *State) NakUncounted(seq uint64, attempt int) Result {
	at, result := s.lookup(seq)
	result.Effective = result.Effective && s.at(at).Phase == AwaitingAck && attempt == result.Attempts
	if result.Effective {
		s.do(opReturn, s.back(seq))
	}
	return result
}

// AwaitsAck reports whether the ack wait of a message is running.
func (s *State) AwaitsAck(seq uint64) bool {
	at, result := s.lookup(seq)
	return result.Effective && s.at(at).Phase == AwaitingAck
}

// Progress restarts the ack wait of a message at now, in Unix nanoseconds.
func (s *State) Progress(seq uint64, now int64) Result {
	at, result := s.lookup(seq)
	if result.Effective && s.at(at).Phase != Queued {
		s.SetClock(now)
		s.do(opProgress, s.back(seq))
	}
	return result
}
