package ackstate

import (
	"iter"
	"slices"
)

// UnackedFrom yields the unacknowledged messages at or above a sequence, in order. The loop must not change the state.
func (s *State) UnackedFrom(seq uint64) iter.Seq[Delivery] {
	return func(yield func(Delivery) bool) {
		first, _ := slices.BinarySearch(s.bySeq.seqs, seq)
		for _, at := range s.bySeq.slots[first:] {
			if at != 0 && !yield(s.at(at).Delivery) {
				return
			}
		}
	}
}

// Blocks returns the number of messages that wait behind a pending message with the same key.
func (s *State) Blocks(seq uint64) (waiting int) {
	at := s.find(seq)
	if s.keys == nil || at == 0 || !s.at(at).Pending() || s.keys.link(at).prev != 0 {
		return 0
	}
	for at = s.keys.link(at).next; at != 0; at = s.keys.link(at).next {
		waiting++
	}
	return waiting
}
