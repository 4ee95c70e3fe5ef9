package engine

import (
	"fmt"
	"slices"
)

// The methods in this file let a frontend make a stream equal to one that lives elsewhere; see Settings.Importing. They
// do not wait for the store: Barrier reports the outcome.

// RemoveRange removes the messages from first to last.
func (s *Stream) RemoveRange(first, last uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.mutableLocked(); err != nil {
		return err
	}
	end := min(last, s.state.Last) + 1
	if first <= s.state.First {
		s.truncateLocked(s.writer.batchWithRoomLocked(0), end)
	} else {
		eachInChunks(s.index, first, end, nil, nil, func(seq uint64) {
			s.removeLocked(s.writer.batchWithRoomLocked(0), seq)
		})
	}
	s.writer.flushLaterLocked()
	return nil
}

// Advance moves the last sequence from one value to a higher one without storing messages, and gives it a time in Unix
// nanoseconds. It fails with a [LastSequenceError] if the stream does not end at from.
func (s *Stream) Advance(from, to uint64, at int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.mutableLocked(); err != nil {
		return err
	}
	if s.state.Last != from {
		return &LastSequenceError{s.state.Last}
	}
	if to <= from {
		return fmt.Errorf("%w: %d does not follow %d", ErrSequence, to, from)
	}
	if err := checkSequence(to); err != nil {
		return err
	}
	s.writer.batchLocked()
	s.adoptTime(s.instantLocked(), at)
	s.skipSequence(to, max(at, s.state.LastTime))
	s.writer.submitLocked()
	return nil
}

// LastMatching returns, in ascending order, the newest n sequences from first to last whose subjects match a filter.
// No filter matches all.
func (s *Stream) LastMatching(filters []string, first, last uint64, n int) (seqs []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.index.NewFilter(filters...)
	defer f.Release()
	for last = min(last, s.state.Last); len(seqs) < n && last > 0; {
		seq := s.index.Previous(last, f)
		if seq == 0 || seq < first {
			break
		}
		seqs = append(seqs, seq)
		last = seq - 1
	}
	slices.Reverse(seqs)
	return seqs
}
