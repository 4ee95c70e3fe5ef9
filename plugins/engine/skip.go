package engine

import "context"

// Skip uses up the sequences through seq without storing messages, and returns when that is durable. It does nothing
// if the stream has reached seq already.
func (s *Stream) Skip(ctx context.Context, seq uint64) error {
	s.mu.Lock()
	if seq <= s.state.Last {
		s.mu.Unlock()
		return nil
	}
	err := s.mutableLocked()
	if err == nil {
		err = checkSequence(seq)
	}
	if err != nil {
		s.mu.Unlock()
		return err
	}
	s.openLocked()
	s.skipLocked(seq, s.state.LastTime)
	return s.finishLocked(ctx)
}
