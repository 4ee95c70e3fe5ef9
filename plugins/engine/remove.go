package engine

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/core/subject"
)

// removeLocked takes a message out of the index and the state, and has the step remove it. It reports whether it was there.
func (s *Stream) removeLocked(st *step, seq uint64) bool {
	if s.consumers.live.Load() > 0 && !st.erase {
		s.retainLocked(seq)
	}
	if seq >= s.consumers.careful {
		if m, ok := s.index.get(seq); ok {
			s.goingLocked(m)
		}
	}
	return s.removeReleasedLocked(st, seq)
}

// removeReleasedLocked is removeLocked for a message that no consumer has use for.
func (s *Stream) removeReleasedLocked(st *step, seq uint64) bool {
	if !s.contents.remove(seq) {
		return false
	}
	st.remove(seq)
	return true
}

// rollUpLocked removes what a message that was appended takes the place of. A subject with wildcards, which may be published to, stands for
// all that match it; that is how clients purge many keys of a bucket at once.
func (s *Stream) rollUpLocked(st *step, r Rollup, seq uint64, number uint32) {
	if r == RollupNone {
		return
	}
	var f *filter
	if r == RollupOfSubject {
		name := s.index.subjects.name(number)
		if !subject.HasWildcard(name) {
			for e := s.index.subjects.entry(number); e.count > 1; {
				s.removeLocked(st, s.index.first(number))
			}
			return
		}
		f = s.index.filter([]string{string(name)})
		defer f.drop()
	}
	for old := s.index.next(s.state.First, f); old != 0 && old < seq; old = s.index.next(old+1, f) {
		s.removeLocked(st, old)
	}
}

// clearLocked removes all messages of a subject.
func (s *Stream) clearLocked(st *step, name []byte) {
	for number := s.index.subjects.find(name); number != none; number = s.index.subjects.find(name) {
		s.removeLocked(st, s.index.first(number))
	}
}

// limitLocked removes what is beyond the limits after a message of a subject was appended.
func (s *Stream) limitLocked(st *step, number uint32) {
	if s.settings.MaxPerSubject > 0 {
		s.limitSubjectLocked(st, number)
	}
	s.trimLocked(st)
}

// limitSubjectLocked removes the oldest messages of a subject until it has no more than it may have.
func (s *Stream) limitSubjectLocked(st *step, number uint32) {
	for int64(s.index.subjects.entry(number).count) > s.settings.MaxPerSubject {
		s.removeLocked(st, s.index.first(number))
	}
}

// trimLocked removes the oldest messages until the limits of the stream hold. One that discards new messages loses none for them, even when they are
// lowered below what it has: buckets of keys and objects are such streams.
func (s *Stream) trimLocked(st *step) {
	if s.settings.DiscardNew || s.sealedLocked() {
		return
	}
	for s.state.Messages > 0 && (s.settings.MaxMessages > 0 && s.state.Messages > uint64(s.settings.MaxMessages) ||
		s.settings.MaxBytes > 0 && s.state.Bytes > uint64(s.settings.MaxBytes)) {
		s.removeLocked(st, s.state.First)
	}
}

// Remove removes a message, and overwrites its bytes if that is asked and the store can.
func (s *Stream) Remove(ctx context.Context, seq uint64, erase bool) error {
	s.mu.Lock()
	if err := s.mutableLocked(); err != nil {
		s.mu.Unlock()
		return err
	}
	if _, ok := s.index.get(seq); !ok {
		defer s.mu.Unlock()
		return fmt.Errorf("%w: sequence %d", ErrNotFound, seq)
	}
	s.submitLocked() // nothing else is to be overwritten
	st := s.openLocked()
	if st.erase = erase; erase {
		s.dropRecentLocked()
	}
	s.removeLocked(st, seq)
	return s.finishLocked(ctx)
}

// finishLocked submits what was decided, unlocks the stream, and waits until it is durable.
func (s *Stream) finishLocked(ctx context.Context) error {
	s.submitLocked()
	s.removed = s.position
	w := s.awaitLocked(s.position)
	s.mu.Unlock()
	return s.await(ctx, w)
}
