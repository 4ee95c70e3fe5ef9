package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
)

// A step of a removal visits at most so many pages of the index and so many messages.
const (
	stepPages    = 16
	stepMessages = 1 << 14
)

// stepper spreads the part of a removal that lies in pages of the index over short steps. Each loads its pages without
// the stream's lock, and is committed before the next, so neither the lock nor the store is held for long. Its methods
// unlock the stream meanwhile. Unless they fail, they return with a stream that may be changed.
type stepper struct {
	stream    *Stream
	ctx       context.Context
	committed bool // an earlier step may have changed the stream
}

// removeLocked calls remove for the messages in [from, end) that match a pattern, in order, until that returns false
// or the pages end. It returns where to continue. The last step stays in the open write batch.
func (st *stepper) removeLocked(from, end uint64, pattern string, remove func(seq uint64) bool) (uint64, error) {
	s := st.stream
	for first := true; from < end && from <= s.index.PagedTo(); first = false {
		var err error
		if !first {
			err = st.commitLocked()
		}
		if err == nil {
			from, err = st.stepLocked(from, end, pattern, remove)
		}
		if err != nil {
			return from, err
		}
	}
	return from, nil
}

func (st *stepper) stepLocked(from, end uint64, pattern string, remove func(uint64) bool) (next uint64, err error) {
	s := st.stream
	var pins index.Pins
	defer pins.Release()
	var seqs []uint64
	err = s.queryLocked(&pins, func() {
		f := s.index.NewFilter(pattern)
		defer f.Release()
		seqs, next = seqs[:0], end
		var passed index.PageCounter
		for m := range s.index.Messages(from, f) {
			passed.Add(s.index, m.Seq)
			if m.Seq >= end || len(seqs) == stepMessages || passed.Pages > stepPages {
				next = m.Seq
				return
			}
			seqs = append(seqs, m.Seq)
		}
	})
	if err := cmp.Or(s.mutableLocked(), err); err != nil {
		return from, err
	}
	for _, seq := range seqs {
		if !remove(seq) {
			return end, nil
		}
	}
	return next, nil
}

// commitLocked ends a step.
func (st *stepper) commitLocked() error {
	s := st.stream
	st.committed = true
	err := s.writer.commitAndUnlock(st.ctx)
	s.mu.Lock()
	if errors.Is(st.ctx.Err(), context.DeadlineExceeded) { // the removal goes on, although nobody waits for it
		st.ctx = s.engine.ctx
		return st.commitLocked()
	}
	return cmp.Or(err, s.mutableLocked())
}

// failure returns the error of the whole request, given that of its last step, which may be nil.
func (st *stepper) failure(err error) error {
	if st.committed && errors.Is(err, ErrFollowing) {
		return fmt.Errorf("%w: %v", ErrUnknown, err) // must not match ErrFollowing
	}
	return err
}

// nthBeforeLocked is Index.NthBefore for a pattern. It returns end if n is 0.
func (st *stepper) nthBeforeLocked(end, n uint64, pattern string) (uint64, error) {
	s := st.stream
	for n > 0 && end > 0 {
		var pins index.Pins
		var reached, left uint64
		err := s.queryLocked(&pins, func() { reached, left = stepBack(s.index, end, n, pattern) })
		pins.Release()
		end, n = reached, left
		if n > 0 && end > 0 {
			s.mu.Unlock() // the step may have loaded nothing
			s.mu.Lock()
		}
		if err := cmp.Or(s.mutableLocked(), err); err != nil {
			return 0, err
		}
	}
	return end, nil
}

// stepBack passes up to n matching messages below end, or as many as lie in the pages of one step. It returns the last
// one, and how many are left to pass.
func stepBack(x *index.Index, end, n uint64, pattern string) (reached, left uint64) {
	f := x.NewFilter(pattern)
	defer f.Release()
	var passed index.PageCounter
	for ; n > 0 && end > 0 && passed.Pages < stepPages && x.Err() == nil; n-- {
		end = x.Previous(end-1, f)
		passed.Add(x, end)
	}
	return end, n
}

// A lowered limit per subject takes up to maxTrimPasses, each of which removes what has arrived during the one before.
// Up to smallExcess messages are not worth a pass.
const (
	maxTrimPasses = 3
	smallExcess   = 64
)

// approachLimitsLocked removes most of the old messages that new settings will not allow, and leaves the rest to
// applySettingsLocked. That applies retention, the limit per subject and the other limits in this order, so only the
// first of them that changes can be applied early.
func (st *stepper) approachLimitsLocked(set *Settings) error {
	s := st.stream
	switch {
	case s.index.Paged() == 0, s.sealedLocked(), set.Sealed, set.Retention != s.settings.Retention:
		return nil
	case set.lowersMaxPerSubject(&s.settings):
		return st.trimSubjectsLocked(set.MaxPerSubject)
	case set.DiscardNew:
		return nil
	}
	if err := st.trimMessagesLocked(set.MaxMessages); err != nil {
		return err
	}
	return st.trimBytesLocked(set.MaxBytes)
}

func (st *stepper) trimMessagesLocked(limit int64) error {
	s := st.stream
	if limit <= 0 || s.state.Messages <= uint64(limit) {
		return nil
	}
	var pins index.Pins
	defer pins.Release()
	var end uint64
	err := s.queryLocked(&pins, func() {
		end = s.index.NthBefore(s.state.Last+1, uint64(limit), nil)
		s.index.NeedRemoveBefore(end)
	})
	if err := cmp.Or(s.mutableLocked(), err); err != nil {
		return err
	}
	s.evictor.evictBeforeLocked(s.writer.batchLocked(), end)
	return nil
}

func (st *stepper) trimSubjectsLocked(keep int64) error {
	s := st.stream
	for range maxTrimPasses {
		excess, from := s.index.Excess(keep)
		if excess <= min(s.index.Paged()/rowsPerTrim, smallExcess) || from > s.index.PagedTo() {
			break
		}
		_, err := st.removeLocked(from, s.state.Last+1, ">", func(seq uint64) bool {
			if s.removeExcessLocked(seq, keep) {
				excess--
			}
			return excess > 0
		})
		if err == nil {
			err = st.commitLocked()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (st *stepper) trimBytesLocked(limit int64) error {
	s := st.stream
	tooLarge := func() bool { return limit > 0 && s.state.Bytes > uint64(limit) && s.state.Messages > 1 }
	if !tooLarge() {
		return nil
	}
	if err := st.commitLocked(); err != nil { // what the limit of messages has removed
		return err
	}
	_, err := st.removeLocked(s.state.First, s.state.Last+1, ">", func(seq uint64) bool {
		if tooLarge() {
			s.evictor.evictLocked(s.writer.batchLocked(), seq)
		}
		return tooLarge()
	})
	return err
}
