package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
)

// ErrStopped: the store of the stream cannot be written for now.
var ErrStopped = errors.New("stream has stopped")

// settling is the way of steps from the store to those who wait for them. They are finished by the store and settled, in order,
// by one goroutine at a time, which lives only while there is something to do.
type settling struct {
	mu        sync.Mutex
	steps     []*step // submitted and not settled, in order
	copying   []*step // settled, and being copied to the tail; cleared under Stream.mu
	active    bool    // somebody settles, or is about to
	hosts     int     // goroutines that look, before they go on, for what has to be settled
	due       bool    // there is something for them
	committed State   // as of the last step settled
	position  uint64  // of that step
	waiters   []waiter
	failed    error // of the first step that failed since the stream was taken up; those behind it fail too
}

// waiter waits until a step is settled.
type waiter struct {
	position uint64
	settled  chan error // has room for one; nil if the step was settled already, and nothing failed
}

// submitLocked makes the open step, if there is one, the next one that the store gets.
func (s *Stream) submitLocked() {
	if s.open == nil && len(s.consumers.changed) == 0 {
		return
	}
	st := s.openLocked()
	s.noteLocked(st)
	s.noteLast(st)
	s.noteBookmarks(st, st.marked)
	s.condenseLocked(st)
	st.sortRemoved(s.state.First)
	if s.departed != nil {
		s.departed.ranges = append(s.departed.ranges, st.removed...)
	}
	if s.stopped == nil {
		s.checkpointLocked(st)
	}
	s.open = nil
	s.position++
	st.position, st.state, st.refused = s.position, s.state, s.stopped
	durability := storage.Durable
	if s.settings.Deferred || st.deferred && !st.awaited {
		durability = storage.Deferred
	}
	st.prepare(s.submitted.First, durability)
	if len(st.batch.Ops) > 0 {
		s.deferred = durability == storage.Deferred
	}
	if s.state.Bytes < s.submitted.Bytes && s.front != nil {
		s.front.Shrunk(int64(s.state.Bytes))
	}
	s.submitted = s.state
	if s.lends {
		st.batch.Lend = st.lend
	}
	s.settling.mu.Lock()
	s.settling.steps = append(s.settling.steps, st)
	s.settling.mu.Unlock()
	switch {
	case s.stopped != nil || len(st.batch.Ops) == 0:
		s.finish(st, nil)
	case len(s.busy) > 0:
		st.batch.Lend = nil
		s.busy = append(s.busy, st)
	case !s.handLocked(st):
		st.batch.Lend = nil
		s.busy = append(s.busy, st)
		s.engine.tasks.Go(s.press)
	}
}

// handLocked gives a step to the store. It returns false if the store is busy.
func (s *Stream) handLocked(st *step) bool {
	st.batch.Epoch, st.batch.Number = s.epoch, s.number+1
	err := s.store.Submit(&st.batch, st.done)
	switch {
	case err == nil:
		s.number++
	case errors.Is(err, storage.ErrBusy):
		return false
	default:
		s.finish(st, err)
	}
	return true
}

// press hands over the steps that found the store busy.
func (s *Stream) press() {
	for {
		_ = s.store.Sync(s.engine.running) // when it returns the store is less busy; if it has stopped, the next Submit tells why
		s.mu.Lock()
		for len(s.busy) > 0 && s.handLocked(s.busy[0]) {
			s.busy[0] = nil
			s.busy = s.busy[1:]
		}
		left := len(s.busy)
		if left == 0 {
			s.busy = nil
		}
		s.mu.Unlock()
		if left == 0 {
			return
		}
	}
}

// finish notes what the store made of a step. It may be called with the stream locked or not.
func (s *Stream) finish(st *step, err error) {
	w := &s.settling
	w.mu.Lock()
	defer w.mu.Unlock()
	st.finished, st.err = true, err
	if w.active || w.steps[0] != st {
		return
	}
	w.active = true
	if w.due = w.hosts > 0; !w.due {
		s.engine.tasks.Go(s.settle)
	}
}

// settle tells of all steps that are finished.
func (s *Stream) settle() {
	for s.settleSome() {
	}
}

// settleSome tells of the steps that are finished now. It returns false when there are none; then somebody else may
// settle.
func (s *Stream) settleSome() bool {
	w := &s.settling
	w.mu.Lock()
	n, before := 0, w.committed.Last
	for ; n < len(w.steps) && w.steps[n].finished; n++ {
		w.judgeLocked(w.steps[n])
	}
	if n == 0 {
		w.active = false
		w.mu.Unlock()
		return false
	}
	settled, last := append([]*step(nil), w.steps[:n]...), w.committed.Last
	w.steps = w.steps[:copy(w.steps, w.steps[n:])]
	failed, listening := w.failed != nil, last != before && s.consumers.listening()
	if listening {
		w.copying = settled
	}
	w.mu.Unlock()
	if listening {
		s.extendTail(before, last, settled)
	}
	s.tell(settled)
	s.arrived(before, last)
	if failed {
		s.fail()
	}
	return true
}

// judgeLocked decides what became of a step that is the oldest, and wakes those who wait for it.
func (w *settling) judgeLocked(st *step) {
	switch {
	case st.refused != nil:
		st.err = st.refused
	case w.failed != nil:
		st.err = w.failed
	case st.err != nil:
		w.failed = fmt.Errorf("%w: %w", ErrStopped, st.err)
		st.err = w.failed
	default:
		w.committed, w.position = st.state, st.position
	}
	waiting := w.waiters[:0]
	for _, each := range w.waiters {
		if each.position <= st.position {
			each.settled <- st.err
		} else {
			waiting = append(waiting, each)
		}
	}
	w.waiters = waiting
}

// tell tells the front, and others who wait, what became of steps.
func (s *Stream) tell(settled []*step) {
	var batches []*Batch
	for _, st := range settled {
		if st.err != nil {
			for _, b := range st.batches {
				b.fail(st.err)
			}
		}
		batches = append(batches, st.batches...)
	}
	if len(batches) > 0 {
		s.front.Settled(batches)
	}
	for _, st := range settled {
		for _, tell := range st.after {
			tell(st.err)
		}
		st.retire()
	}
}

// fail gives an error to all messages that have none.
func (b *Batch) fail(err error) {
	for i := range b.Messages {
		if o := &b.Messages[i].Outcome; o.Err == nil {
			*o = Outcome{Err: err}
		}
	}
}

// Barrier returns when all that was decided before the call is durable, or tells why it will not be.
func (s *Stream) Barrier(ctx context.Context) error {
	s.mu.Lock()
	if s.stopped != nil {
		defer s.mu.Unlock()
		return s.stopped
	}
	s.submitLocked()
	w := s.awaitLocked(s.position)
	s.mu.Unlock()
	return s.await(ctx, w)
}

// awaitLocked begins to wait for a step that was submitted.
func (s *Stream) awaitLocked(position uint64) waiter {
	w := &s.settling
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.position >= position {
		return waiter{}
	}
	each := waiter{position, make(chan error, 1)}
	if w.failed != nil {
		each.settled <- w.failed
	} else {
		w.waiters = append(w.waiters, each)
	}
	return each
}

// await returns when a step is settled. It lends its goroutine to the store meanwhile.
func (s *Stream) await(ctx context.Context, w waiter) error {
	if w.settled == nil {
		return nil
	}
	select {
	case err := <-w.settled:
		return err
	default:
	}
	_ = s.store.Sync(ctx) // what went wrong is told by the step
	select {
	case err := <-w.settled:
		return err
	case <-ctx.Done():
		return fmt.Errorf("waiting for the store: %w", ctx.Err())
	}
}
