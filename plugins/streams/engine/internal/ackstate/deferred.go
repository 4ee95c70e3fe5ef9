package ackstate

import (
	"math"
	"slices"
)

// Deferred is the answer to an earlier delivery of a message whose latest delivery is still with a worker. With order
// per key it must be durable at once, but may release the key only when that worker answers or times out.
//
// It is stored as a delay that ends this many nanoseconds after the ack wait; Nak avoids those two instants. So it
// needs no change of its own, and a replica that does not know the convention redelivers the message on time.
type Deferred int64

// The answers that can be deferred. The zero value is none.
const (
	DeferredAck Deferred = iota + 1
	DeferredTerm
)

// Superseded reports whether a later delivery of a message than the given attempt is with a worker.
func (s *State) Superseded(seq uint64, attempt int) bool {
	at := s.find(seq)
	return at != 0 && attempt < int(s.at(at).Attempts) && (s.at(at).Phase == AwaitingAck || s.DeferredOf(seq) != 0)
}

// Defer records the answer for a pending message. It reports false if the ack wait is over.
func (s *State) Defer(seq uint64, answer Deferred) bool {
	left := s.ackDeadline(s.find(seq)) - s.now
	if left < 0 {
		return false
	}
	s.do(opDelay, s.back(seq), uint64(left+int64(answer)))
	return true
}

// DeferredOf returns the deferred answer for a message, or 0.
func (s *State) DeferredOf(seq uint64) Deferred {
	if s.delayed.Len() == 0 {
		return 0
	}
	at := s.find(seq)
	if at == 0 || s.at(at).Phase != Delayed {
		return 0
	}
	return s.deferredBy(at, s.delayed.due(at))
}

// DeferredUntil returns the messages with a deferred answer whose ack wait ends by a time, in Unix nanoseconds.
func (s *State) DeferredUntil(until int64) (seqs []uint64) {
	var visit func(i int)
	visit = func(i int) {
		if i >= s.delayed.Len() || s.delayed.items[i].due > max(until, s.now) {
			return
		}
		if item := s.delayed.items[i]; s.deferredBy(item.slot, item.due) != 0 {
			seqs = append(seqs, s.at(item.slot).Seq)
		}
		visit(2*i + 1)
		visit(2*i + 2)
	}
	visit(0)
	slices.Sort(seqs)
	return seqs
}

// deferredBy returns the answer that a delay until due stands for, or 0.
func (s *State) deferredBy(at slot, due int64) Deferred {
	answer := Deferred(due - s.ackDeadline(at))
	if s.at(at).Attempts < 2 || answer != DeferredAck && answer != DeferredTerm {
		return 0
	}
	return answer
}

// ackDeadline returns the end of an entry's ack wait, with room for a Deferred below the longest delay.
func (s *State) ackDeadline(at slot) int64 {
	const latest = math.MaxInt64 - int64(DeferredTerm) - 1
	e, waits := s.at(at), s.policy.AckWaits
	if len(waits) == 0 {
		return latest
	}
	return min(e.deadline(waits[min(max(int(e.Attempts), 1), len(waits))-1]), latest)
}
