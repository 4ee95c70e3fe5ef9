package storage

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Applier is the simple, synchronous way to write a store. It is a [Store] without the ordering, the byte budget and
// the callbacks, which [Serial] adds. Apply, Sync, Reopen and Close are called one at a time. The other methods may be
// called concurrently with any method.
type Applier interface {
	// Apply applies batches in order, each atomically and with the durability that it requests, and returns how many it
	// applied. An error refers to the first batch that was not applied, and is a *RefusedError or the cause of the
	// store's failure. Serial has already checked epochs, numbers and [Batch.Refusal].
	Apply(ctx context.Context, batches []*Batch) (int, error)
	// Sync makes all applied batches durable.
	Sync(ctx context.Context) error
	Read(ctx context.Context, q *Query, f *Frame) error
	Logs(ctx context.Context, from LogID, n int) ([]LogInfo, error)
	Documents(ctx context.Context, from, to []byte, n int) ([]Document, error)
	Check(ctx context.Context, cursor []byte, budget int64) (CheckSlice, error)
	Reopen(ctx context.Context) (Opening, error)
	Close(ctx context.Context) (State, error)
}

// Serial implements [Store] on top of an [Applier]. It passes all queued batches to one Apply call, so that the applier
// can commit them in one transaction. Between two calls it lets the submitters that it has just woken queue their next
// batches; see [Gather]. After a call of a millisecond or more it may wait for them, for up to half as long.
type Serial struct {
	Applier
	limits      Limits
	budget      int
	cancelApply context.CancelFunc // cancels the context of Apply
	ended       chan struct{}      // closed when run returns
	backoff     delayBackoff       // belongs to run

	work sync.Mutex // held during the applier's Apply, Sync, Reopen and Close; locked before mu

	mu       sync.Mutex
	changed  sync.Cond // signals changes of the fields below
	waiting  []submitted
	spare    []submitted // the previous queue's memory, for reuse
	bytes    int         // total size of the batches that are not done
	epoch    uint64
	number   uint64 // number of the last queued batch
	accepted uint64 // total batches queued
	done     uint64 // total batches done
	stopped  error  // if not nil, the error that Submit returns
	paused   bool   // Submit fails while Reopen runs
	closing  bool
}

// submitted is a queued batch.
type submitted struct {
	batch *Batch
	size  int
	done  func(error)
}

// batchOverhead is the number of bytes that each batch adds to the budget beyond its Size.
const batchOverhead = 256

// NewSerial starts a store on an applier that has just been opened. budget limits the bytes in flight, but an idle
// store accepts one batch of any size.
func NewSerial(a Applier, opening Opening, limits Limits, budget int) *Serial {
	ctx, cancelApply := context.WithCancel(context.Background())
	s := &Serial{
		Applier: a, limits: limits, budget: budget,
		cancelApply: cancelApply, ended: make(chan struct{}),
		epoch: opening.Epoch, stopped: stoppedBy(opening.Unwritable),
	}
	s.changed.L = &s.mu
	go s.run(ctx)
	return s
}

// stoppedBy wraps cause in ErrStopped, for later calls of Submit. It returns nil if cause is nil.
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
	s.accepted++
	s.bytes += size
	s.waiting = append(s.waiting, submitted{batch, size, done})
	s.changed.Broadcast()
	return nil
}

// run passes queued batches to the applier until the store is closed.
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
		began := time.Now()
		result := s.apply(ctx, batches, stopped)
		if took := time.Since(began); took >= slowCommit {
			s.finishSlow(group, result, took)
		} else {
			s.finish(group, result)
		}
		Gather(len(group), s.queued)
	}
}

// queued returns the number of batches in the queue.
func (s *Serial) queued() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.waiting)
}

// groupResult is the result of applying a group of batches.
type groupResult struct {
	applied int
	err     error // the error of the first batch that was not applied
}

// apply passes batches to the applier, up to the first one that is malformed or exceeds the limits.
func (s *Serial) apply(ctx context.Context, batches []*Batch, stopped error) groupResult {
	if stopped != nil {
		return groupResult{0, stopped}
	}
	valid := len(batches)
	var refusal error
	for i, b := range batches {
		refusal = b.Refusal(s.limits)
		if refusal != nil {
			valid = i
			break
		}
	}
	s.work.Lock()
	defer s.work.Unlock()
	if valid > 0 {
		if n, err := s.Applier.Apply(ctx, batches[:valid]); err != nil {
			return groupResult{n, err}
		}
	}
	return groupResult{valid, refusal}
}

// finish calls the callbacks of a group. Before the first callback it releases the group's bytes from the budget and,
// if a batch failed, stops the store.
func (s *Serial) finish(group []submitted, v groupResult) {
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

// waitDone waits until every batch queued before the call is done.
func (s *Serial) waitDone(ctx context.Context) error {
	wake := context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.changed.Broadcast()
	})
	defer wake()
	s.mu.Lock()
	defer s.mu.Unlock()
	for goal := s.accepted; s.done < goal && ctx.Err() == nil; {
		s.changed.Wait()
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("waiting for the store: %w", err)
	}
	return nil
}

// Sync implements [Store].
func (s *Serial) Sync(ctx context.Context) error {
	if err := s.waitDone(ctx); err != nil {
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

// Reopen implements [Store]. Calls must not overlap.
func (s *Serial) Reopen(ctx context.Context) (Opening, error) {
	s.pause(true)
	defer s.pause(false)
	if err := s.waitDone(ctx); err != nil {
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

// Close implements [Store]. If ctx ends first, it cancels the context of Apply.
func (s *Serial) Close(ctx context.Context) (State, error) {
	s.mu.Lock()
	s.closing = true
	s.changed.Broadcast()
	s.mu.Unlock()
	stopCancel := context.AfterFunc(ctx, s.cancelApply)
	<-s.ended
	stopCancel()
	s.cancelApply()
	s.work.Lock()
	defer s.work.Unlock()
	return s.Applier.Close(ctx)
}
