package ackstate

// TermOnly is Term for one pending message, which acknowledges no other even with AckAll.
func (s *State) TermOnly(seq uint64) {
	if s.policy.DeadLetters {
		s.do(opDeadLetter, s.back(seq), 1)
	} else {
		s.Drop(seq)
	}
}
