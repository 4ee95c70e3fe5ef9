package engine

import "context"

// Purge says what to remove.
type Purge struct {
	Filter string // what matches it; empty: everything
	Before uint64 // only below this sequence; 0: any
	Keep   uint64 // not the newest of them
}

// Purge removes messages and returns how many that were. With Before beyond the last message and without a filter, the next one gets that
// sequence.
func (s *Stream) Purge(ctx context.Context, p Purge) (uint64, error) {
	s.mu.Lock()
	err := s.mutableLocked()
	if err == nil && p.Filter == "" {
		err = checkSequence(p.Before)
	}
	if err != nil {
		s.mu.Unlock()
		return 0, err
	}
	before := s.state.Messages
	s.openLocked()
	s.purgeLocked(p)
	purged := before - s.state.Messages
	return purged, s.finishLocked(ctx)
}

func (s *Stream) purgeLocked(p Purge) {
	var f *filter
	if p.Filter != "" {
		f = s.index.filter([]string{p.Filter})
		defer f.drop()
	}
	end := s.state.Last + 1
	if p.Before != 0 {
		end = min(end, p.Before)
	}
	for ; p.Keep > 0 && end > 0; p.Keep-- {
		end = s.index.previous(end-1, f)
	}
	beyond := f == nil && p.Before > s.state.Last+1
	if beyond {
		s.passLocked(p.Before)
	} else if f == nil {
		s.passLocked(end)
	}
	for seq := s.index.next(s.state.First, f); seq != 0 && seq < end; seq = s.index.next(seq+1, f) {
		s.removeLocked(s.roomLocked(0), seq)
	}
	if f != nil {
		s.overtakeLocked(p.Filter)
	}
	if beyond {
		s.state.First, s.state.Last = p.Before, p.Before-1
	}
}
