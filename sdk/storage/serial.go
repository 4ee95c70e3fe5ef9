package storage

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// Applier is what a driver has to write when it wants to be simple: everything
// that a [Store] has but the order, the budget and the callbacks, which [Serial]
// adds. Apply, Sync, Reopen and Close are called one at a time, the others concurrently with everything.
type Applier interface {
	// Apply applies batches in order, each one atomically and as durable as it asks, and returns how
	// many it has applied. An error is about the one after these: a *RefusedError, or why
	// the store failed. Epochs, numbers and Refusal(limits) have been checked.
	Apply(ctx context.Context, batches []*Batch) (int, error)
	// Sync makes durable what Apply has applied.
	Sync(ctx context.Context) error
	Read(ctx context.Context, q *Query, f *Frame) error
	Logs(ctx context.Context, from LogID, n int) ([]LogInfo, error)
	Documents(ctx context.Context, from, to []byte, n int) ([]Document, error)
	Check(ctx context.Context, cursor []byte, budget int64) (CheckSlice, error)
	Reopen(ctx context.Context) (Opening, error)
	Close(ctx context.Context) (State, error)
}

// Serial makes a [Store] out of an [Applier]. Batches that wait are handed over together, so
// that an applier can put them into one transaction; whoever was woken by the ones before is let in first, see [Gather].
type Serial struct {
	Applier
	limits Limits
	budget int
	end    context.CancelFunc // of the context that Apply gets
	ended  chan struct{}      // closed by run

	work sync.Mutex // held during Apply, Sync, Reopen and Close of the applier; taken before mu

	mu      sync.Mutex
	changed sync.Cond // of what follows
	waiting []submitted
	spare   []submitted // memory of the queue before
	bytes   int         // of all batches not done
	epoch   uint64
	number  uint64 // of the last batch taken
	taken   uint64 // batches, ever
	done    uint64 // batches, ever
	stopped error  // why nothing is taken
	paused  bool   // nothing is taken while Reopen waits and works
	closing bool
}

// submitted is a batch on its way.
type submitted struct {
	batch *Batch
	size  int
	done  func(error)
}

// batchOverhead is what a batch counts for besides its bytes.
const batchOverhead = 256

// NewSerial starts a store whose applier has just been opened. It takes batches up to a
// budget of bytes in flight, and a single one of any size when it is idle.
func NewSerial(a Applier, opening Opening, limits Limits, budget int) *Serial {
	ctx, end := context.WithCancel(context.Background())
	s := &Serial{
		Applier: a, limits: limits, budget: budget,
		end: end, ended: make(chan struct{}),
		epoch: opening.Epoch, stopped: stoppedBy(opening.Unwritable),
	}
	s.changed.L = &s.mu
	go s.run(ctx)
	return s
}

// stoppedBy is what Submit answers after a cause.
func stoppedBy(cause error) error {
	if cause == nil || errors.Is(cause, ErrStopped) {
		return cause
	}
	return fmt.Errorf("%w: %w", ErrStopped, cause)
}

// Submit implements [Store].
func (s *Serial) Submit(batch *Batch, done func(error)) error {
	size := batch.Size() + batchOverhead
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closing:
		return ErrClosed
	case s.stopped != nil:
		return s.stopped
	case s.paused:
		return fmt.Errorf("%w: it is being reopened", ErrStopped)
	case batch.Epoch != s.epoch:
		return fmt.Errorf("%w: batch of epoch %d, the store is at %d", ErrFenced, batch.Epoch, s.epoch)
	case batch.Number != s.number+1:
		return fmt.Errorf("%w: number %d after %d", ErrMalformed, batch.Number, s.number)
	case s.bytes > 0 && s.bytes+size > s.budget:
		return ErrBusy
	}
	s.number++
	s.taken++
	s.bytes += size
	s.waiting = append(s.waiting, submitted{batch, size, done})
	s.changed.Broadcast()
	return nil
}

// run hands batches to the applier until the store is closed.
func (s *Serial) run(ctx context.Context) {
	defer close(s.ended)
	var batches []*Batch
	for {
		s.mu.Lock()
		for len(s.waiting) == 0 && !s.closing {
			s.changed.Wait()
		}
		group, stopped := s.waiting, s.stopped
		s.waiting = s.spare[:0]
		s.spare = nil
		s.mu.Unlock()
		if len(group) == 0 {
			return
		}
		batches = batches[:0]
		for i := range group {
			batches = append(batches, group[i].batch)
		}
		s.finish(group, s.apply(ctx, batches, stopped))
		Gather(len(group), s.queued)
	}
}

// queued is how many batches wait.
func (s *Serial) queued() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.waiting)
}

// verdict is how far a group came.
type verdict struct {
	applied int
	err     error // of the batch after those applied
}

// apply hands over as many batches as are in order.
func (s *Serial) apply(ctx context.Context, batches []*Batch, stopped error) verdict {
	if stopped != nil {
		return verdict{0, stopped}
	}
	fit := len(batches)
	var refusal error
	for i, b := range batches {
		refusal = b.Refusal(s.limits)
		if refusal != nil {
			fit = i
			break
		}
	}
	s.work.Lock()
	defer s.work.Unlock()
	if fit > 0 {
		if n, err := s.Applier.Apply(ctx, batches[:fit]); err != nil {
			return verdict{n, err}
		}
	}
	return verdict{fit, refusal}
}

// finish tells a group what became of it. Before the first one hears of it, its bytes count no
// more, and the store has stopped if one failed.
func (s *Serial) finish(group []submitted, v verdict) {
	stopped := stoppedBy(v.err)
	s.mu.Lock()
	if s.stopped == nil {
		s.stopped = stopped
	}
	for i := range group {
		s.bytes -= group[i].size
	}
	s.mu.Unlock()
	for i := range group {
		switch {
		case i < v.applied:
			group[i].done(nil)
		case i == v.applied:
			group[i].done(v.err)
		default:
			group[i].done(stopped)
		}
	}
	s.mu.Lock()
	s.done += uint64(len(group))
	clear(group)
	s.spare = group
	s.changed.Broadcast()
	s.mu.Unlock()
}

// settle waits until everything taken before the call is done.
func (s *Serial) settle(ctx context.Context) error {
	wake := context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.changed.Broadcast()
	})
	defer wake()
	s.mu.Lock()
	defer s.mu.Unlock()
	for goal := s.taken; s.done < goal && ctx.Err() == nil; {
		s.changed.Wait()
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("waiting for the store: %w", err)
	}
	return nil
}

// Sync implements [Store].
func (s *Serial) Sync(ctx context.Context) error {
	if err := s.settle(ctx); err != nil {
		return err
	}
	s.work.Lock()
	defer s.work.Unlock()
	s.mu.Lock()
	stopped := s.stopped
	s.mu.Unlock()
	if stopped != nil {
		return stopped
	}
	err := s.Applier.Sync(ctx)
	if err != nil && ctx.Err() == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.stopped = stoppedBy(err)
	}
	return err
}

// Reopen implements [Store]. Only one is called at a time.
func (s *Serial) Reopen(ctx context.Context) (Opening, error) {
	s.pause(true)
	defer s.pause(false)
	if err := s.settle(ctx); err != nil {
		return Opening{}, err
	}
	s.work.Lock()
	defer s.work.Unlock()
	opening, err := s.Applier.Reopen(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.stopped = stoppedBy(err)
		return Opening{}, err
	}
	s.epoch = opening.Epoch
	s.number = 0
	s.stopped = stoppedBy(opening.Unwritable)
	return opening, nil
}

func (s *Serial) pause(paused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paused = paused
}

// Close implements [Store]. A context that ends cuts the applier off.
func (s *Serial) Close(ctx context.Context) (State, error) {
	s.mu.Lock()
	s.closing = true
	s.changed.Broadcast()
	s.mu.Unlock()
	cut := context.AfterFunc(ctx, s.end)
	<-s.ended
	cut()
	s.end()
	s.work.Lock()
	defer s.work.Unlock()
	return s.Applier.Close(ctx)
}
