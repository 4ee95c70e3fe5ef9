package ackstate

import "slices"

// State is the acknowledgement state of one consumer. It is not safe for concurrent use.
type State struct {
	machine
	// Log receives every change. It is nil for a consumer that is not stored.
	Log *Changes
	// OmitSelection leaves the selection out of snapshots. The owner restores it with SetSelection.
	OmitSelection bool
}

// New returns a state that starts at the stream sequence next.
func New(policy Policy, next uint64) *State {
	s := new(State)
	s.SetPolicy(policy)
	s.reset(Position{Stream: next - 1})
	return s
}

// SetPolicy replaces the policy. The new ack waits also apply to the pending messages.
func (s *State) SetPolicy(policy Policy) {
	s.policy = policy
	s.awaiting, s.unsorted = make([]list, max(len(policy.AckWaits), 1)), true
	s.sortAwaiting()
}

// Replay applies stored changes without logging them. After an error the state is undefined.
func (s *State) Replay(encoded []byte) error {
	s.ForgetKeys()
	return decodeChanges(encoded, s.apply)
}

// do applies and logs a change that the caller has validated.
func (s *State) do(op op, args ...uint64) {
	c := newChange(op, args...)
	if err := s.apply(c); err != nil {
		panic(err)
	}
	if s.Log != nil {
		s.Log.add(c)
	}
}

// back returns the argument by which a change names a delivered message.
func (s *State) back(seq uint64) uint64 { return s.delivered.Stream - seq }

// Delivered returns the position of the last delivery.
func (s *State) Delivered() Position { return s.delivered }

// Next returns the lowest stream sequence that was not yet considered for delivery.
func (s *State) Next() uint64 { return s.next }

// Floor returns the ack floor: the position up to which no message is pending or held back.
func (s *State) Floor() Position {
	if s.lowestOpen == 0 {
		return s.delivered
	}
	e := s.at(s.lowestOpen)
	return Position{e.ConsumerSeq - 1, e.Seq - 1}
}

// NumPending returns the number of pending messages.
func (s *State) NumPending() int { return s.pending }

// NumRedelivered returns the number of unacknowledged messages that were delivered more than once.
func (s *State) NumRedelivered() int { return s.redelivered }

// NumQueued returns the number of messages that are due for redelivery.
func (s *State) NumQueued() int { return s.queue.count }

// Holds reports whether a message is unacknowledged.
func (s *State) Holds(seq uint64) bool { return s.find(seq) != 0 }

// Get returns an unacknowledged message.
func (s *State) Get(seq uint64) (Delivery, bool) {
	if at := s.find(seq); at != 0 {
		return s.at(at).Delivery, true
	}
	return Delivery{}, false
}

// LowestUnacked returns the lowest unacknowledged sequence, or 0.
func (s *State) LowestUnacked() uint64 {
	if s.first == 0 {
		return 0
	}
	return s.at(s.first).Seq
}

// Unacked yields the unacknowledged messages by sequence. The loop may change or drop the current one.
func (s *State) Unacked(yield func(Delivery) bool) {
	for at := s.first; at != 0; {
		e := s.at(at)
		if at = e.higher; !yield(e.Delivery) {
			return
		}
	}
}

// Queue yields the sequences that are due for redelivery, in order. The loop may change or drop the current one.
func (s *State) Queue(yield func(seq uint64) bool) {
	for at := s.queue.first; at != 0; {
		e := s.at(at)
		if at = e.next; !yield(e.Seq) {
			return
		}
	}
}

// Select restricts a new consumer: up to last, it delivers only seqs, which must be sorted and not below Next.
func (s *State) Select(seqs []uint64, last uint64) {
	if len(seqs) == 0 {
		s.do(opAdvance, last+1-s.next)
		return
	}
	s.do(opAdvance, seqs[0]-s.next)
	s.Restrict(seqs, last)
}

// Restrict is Select for a state that was just reset. It keeps the position, and seqs must not be empty.
func (s *State) Restrict(seqs []uint64, last uint64) {
	previous := s.next - 1
	for _, seq := range seqs {
		s.do(opSelect, seq-previous)
		previous = seq
	}
	s.do(opSelectTo, last+1-s.next)
}

// SetSelection replaces the selection without logging that. No logged change depends on the selection.
func (s *State) SetSelection(seqs []uint64, last uint64) {
	s.selected = seqs
	s.selectedTo = last
}

// SelectedTo returns the highest sequence to which the selection applies, or 0 if there is no selection.
func (s *State) SelectedTo() uint64 { return s.selectedTo }

// SelectedFrom returns the selected sequences from seq on. The caller must not modify them.
func (s *State) SelectedFrom(seq uint64) []uint64 {
	if seq > s.selectedTo {
		return nil
	}
	first, _ := slices.BinarySearch(s.selected, seq)
	return s.selected[first:]
}

// Excludes reports whether the selection rules out a message.
func (s *State) Excludes(seq uint64) bool {
	if seq > s.selectedTo {
		return false
	}
	_, found := slices.BinarySearch(s.selected, seq)
	return !found
}

// TrimSelection frees a selection that was delivered completely. Those deliveries cannot be rewound afterwards.
func (s *State) TrimSelection() {
	if s.next > s.selectedTo {
		s.selected = nil
	}
}

// Reset forgets all deliveries, and restarts at the stream sequence next with consumer sequence 1.
//
// The messages below next that wait to become dead letters stay, because nothing would deliver them again. An entry
// needs a consumer sequence, so they share the first one, and the next delivery has the second.
func (s *State) Reset(next uint64) {
	var letters []Delivery
	for d := range s.Unacked {
		if d.Seq < next && d.DeadLetterPending() {
			letters = append(letters, Delivery{Seq: d.Seq, ConsumerSeq: 1, Attempts: d.Attempts, Phase: d.Phase})
		}
	}
	if len(letters) == 0 {
		s.do(opReset, 0, next-1)
		return
	}
	s.Restore(Position{Consumer: 1, Stream: next - 1}, letters)
}

// SkipTo passes over the sequences below next, which must be above Next.
func (s *State) SkipTo(next uint64) { s.do(opSkip, next-s.next) }

// AdvanceTo is SkipTo for sequences that were purged: the delivered position moves too.
func (s *State) AdvanceTo(next uint64) { s.do(opAdvance, next-s.next) }

// RetreatTo lowers the delivered position to last, after the stream has lost the messages above it.
func (s *State) RetreatTo(last uint64) { s.do(opRetreat, s.delivered.Stream-last) }

// Clock returns the state's clock, in Unix nanoseconds.
func (s *State) Clock() int64 { return s.now }

// SetClock advances the state's clock to now, in Unix nanoseconds. Deliveries are stamped with that clock.
func (s *State) SetClock(now int64) {
	if now > s.now {
		s.do(opClock, uint64(now-s.now))
	}
}

// Expire queues or exhausts the messages that are due at now, in Unix nanoseconds.
func (s *State) Expire(now int64) {
	if at, ok := s.NextDeadline(); ok && at <= now {
		s.SetClock(now)
		s.do(opExpire)
	}
}

// Deliver records the first delivery of a message at or above Next.
func (s *State) Deliver(seq uint64) {
	switch distance := seq - s.delivered.Stream; {
	case s.policy.Mode == AckNone:
		s.do(opDeliverNoAck, 1, distance)
	case distance == 1:
		s.do(opDeliverNext, 1)
	default:
		s.do(opDeliver, distance)
	}
}

// Redeliver records the redelivery of a message and returns its number of deliveries. It does nothing and returns 0
// unless the message is first in the queue.
func (s *State) Redeliver(seq uint64) (attempts int) {
	first := s.queue.first
	if first == 0 || s.at(first).Seq != seq {
		return 0
	}
	s.do(opRedeliver, 1)
	return int(s.at(first).Attempts)
}

// SetMessageTime remembers the time of an unacknowledged message, in Unix nanoseconds. It is not part of the changes.
func (s *State) SetMessageTime(seq uint64, time int64) {
	at := s.last
	if at != 0 && s.at(at).Seq != seq {
		at = s.find(seq)
	}
	if at != 0 {
		s.at(at).messageTime = time
	}
}

// MessageTime returns the time that SetMessageTime was given, or 0, and whether the message is unacknowledged.
func (s *State) MessageTime(seq uint64) (time int64, held bool) {
	at := s.find(seq)
	if at == 0 {
		return 0, false
	}
	return s.at(at).messageTime, true
}

// Return undoes deliveries that reached no client. The mode must not be AckNone.
func (s *State) Return(seqs []uint64) {
	if s.canRewind(seqs) {
		s.Rewind(seqs)
		return
	}
	for _, seq := range slices.Backward(seqs) {
		if at := s.find(seq); at != 0 && s.at(at).Phase == AwaitingAck && s.at(at).Attempts > 0 {
			s.do(opReturn, s.back(seq))
		}
	}
}

// Rewind undoes the newest deliveries, whose sequences are seqs in ascending order.
func (s *State) Rewind(seqs []uint64) {
	s.do(opRewind, uint64(len(seqs)), s.delivered.Stream-seqs[0]+1)
}

// Retry queues a pending message for redelivery, or exhausts it at the delivery limit.
func (s *State) Retry(seq uint64) { s.do(opNak, s.back(seq)) }

// Exhaust ends the redelivery of an unacknowledged message, without reporting it in NewlyExhausted.
func (s *State) Exhaust(seq uint64) { s.do(opExhaust, s.back(seq)) }

// ExhaustOverLimit exhausts those of the first n queued messages that have reached the delivery limit, which happens
// when the limit is lowered. It reports whether there were any.
func (s *State) ExhaustOverLimit(n int) (found bool) {
	for at := s.queue.first; at != 0 && n > 0; n-- {
		e := s.at(at)
		if at = e.next; s.atLimit(e) {
			s.Retry(e.Seq)
			found = true
		}
	}
	return found
}

// Drop removes an unacknowledged message in any phase, as if it had been acknowledged.
func (s *State) Drop(seq uint64) { s.drop(s.find(seq)) }

func (s *State) drop(at slot) {
	if at == s.afterLastAck {
		s.do(opAckNext, 1)
	} else {
		s.do(opAck, s.back(s.at(at).Seq))
	}
}
