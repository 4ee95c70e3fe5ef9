package ackstate

import "slices"

// Requeue queues messages that were passed over or exhausted. seqs must be sorted and not above the delivered position,
// and some message must have been delivered. No change can insert an entry below others, so this is not logged: the
// owner must write a snapshot next.
func (s *State) Requeue(seqs []uint64) {
	var entries []Delivery
	rest := seqs
	insertUpTo := func(last, consumerSeq uint64) {
		for ; len(rest) > 0 && rest[0] <= last; rest = rest[1:] {
			if !s.Holds(rest[0]) {
				entries = append(entries, Delivery{Seq: rest[0], ConsumerSeq: consumerSeq, Time: s.now})
			}
		}
	}
	for d := range s.Unacked {
		insertUpTo(d.Seq, d.ConsumerSeq)
		entries = append(entries, d)
	}
	insertUpTo(s.delivered.Stream, s.delivered.Consumer)
	selected, selectedTo := s.selected, s.selectedTo
	if err := s.Replay(s.snapshotWith(slices.Values(entries), seqs)); err != nil {
		panic(err)
	}
	s.SetSelection(selected, selectedTo)
}
