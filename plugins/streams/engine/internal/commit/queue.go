package commit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/internal/base/storefault"
)

// ErrStopped wraps the error of the first failed batch. Every later batch fails with the same error until Reset.
var ErrStopped = errors.New("stream has stopped")

// ErrUnknown wraps the error of a batch that may have been stored all the same.
var ErrUnknown = errors.New("outcome is unknown")

// Entry is one write batch in a queue. B is the owner's batch type, and S the stream state that a batch leads to.
type Entry[B, S any] struct {
	Batch B
	State S // becomes the committed state if the batch succeeds
	// Rejected is set if the stream had already stopped at submission. Such a batch never reaches the store.
	Rejected error
	// Err is the result. The handler may read it.
	Err error
	// Turn is that of the submitter, or nil. It completes the entry if it still takes tasks by then.
	Turn *runqueue.Turn

	serial uint64
	stored bool // the store has reported its result
}

// Group is a run of entries that complete together.
type Group[B, S any] struct {
	Entries       []*Entry[B, S]
	Before, After S              // the committed state before and after the group
	Failed        bool           // this or an earlier group contains a failure
	Turn          *runqueue.Turn // in which the handler runs, or nil
}

// Queue holds the batches between submission and completion. It is safe for concurrent use. Its lock is taken after
// the stream's, and is not held while the handler runs.
type Queue[B, S any] struct {
	handle func(Group[B, S])
	spawn  func(func())
	inTurn runqueue.Task // completeInTurn

	mu         sync.Mutex
	pending    []*Entry[B, S] // submitted and not completed, oldest first
	completing []*Entry[B, S] // the group that the handler works on, until Detach
	submitted  uint64         // serial of the newest entry
	completed  uint64         // serial of the newest successful entry
	committed  S              // state of that entry
	failure    error
	rejected   uint64 // serial of the newest entry that has completed as rejected
	rejection  error  // of that entry
	waiters    []Waiter
	running    bool // a goroutine is completing entries, or is about to
}

// Init sets the handler, and the function that starts a goroutine. Only one call of the handler runs at a time, and
// each must call Detach.
func (q *Queue[B, S]) Init(handle func(Group[B, S]), spawn func(func())) {
	q.handle, q.spawn = handle, spawn
	q.inTurn = q.completeInTurn
}

// Push appends an entry and returns its serial number. Serial numbers count from 1.
func (q *Queue[B, S]) Push(e *Entry[B, S]) uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.submitted++
	e.serial = q.submitted
	q.pending = append(q.pending, e)
	return e.serial
}

// Finish records the store's result for an entry. The caller may hold the stream's lock.
func (q *Queue[B, S]) Finish(e *Entry[B, S], err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	e.stored, e.Err = true, err
	if q.running || q.pending[0] != e {
		return
	}
	q.running = true
	q.startLocked()
}

// startLocked has the oldest entry completed, in its turn if that is possible.
func (q *Queue[B, S]) startLocked() {
	switch t := q.pending[0].Turn; {
	case t == nil:
		q.spawn(q.completeAll)
	case !t.Post(q.inTurn):
		q.spawn(func() { t.Follow(q.inTurn) })
	}
}

// completeInTurn completes one group. The tasks that it causes must not wait for further ones.
func (q *Queue[B, S]) completeInTurn(t *runqueue.Turn) {
	if !q.completeGroup(t) {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case len(q.pending) == 0 || !q.pending[0].stored:
		q.running = false
	case !t.Post(q.inTurn):
		q.startLocked()
	}
}

func (q *Queue[B, S]) completeAll() {
	for q.completeGroup(nil) {
	}
}

// completeGroup passes the finished entries at the head of the queue to the handler. If there are none, it gives up
// the role of the completing goroutine and returns false.
func (q *Queue[B, S]) completeGroup(t *runqueue.Turn) bool {
	q.mu.Lock()
	n, before := 0, q.committed
	for ; n < len(q.pending) && q.pending[n].stored; n++ {
		q.resolveLocked(q.pending[n])
	}
	if n == 0 {
		q.running = false
		q.mu.Unlock()
		return false
	}
	group := Group[B, S]{slices.Clone(q.pending[:n]), before, q.committed, q.failure != nil, t}
	q.pending, q.completing = slices.Delete(q.pending, 0, n), group.Entries
	q.mu.Unlock()
	q.handle(group)
	return true
}

// resolveLocked settles the result of the oldest entry and wakes its waiters.
func (q *Queue[B, S]) resolveLocked(e *Entry[B, S]) {
	switch {
	case e.Rejected != nil:
		e.Err = e.Rejected
		q.rejected, q.rejection = e.serial, e.Rejected
	case q.failure != nil:
		e.Err = q.failure
	case e.Err != nil:
		q.failure = fmt.Errorf("%w: %w", ErrStopped, e.Err)
		e.Err = q.failure
	default:
		q.committed, q.completed = e.State, e.serial
	}
	if e.Rejected == nil && errors.Is(e.Err, storefault.ErrInDoubt) {
		e.Err = fmt.Errorf("%w: %w", ErrUnknown, e.Err)
	}
	waiting := q.waiters[:0]
	for _, w := range q.waiters {
		if w.serial <= e.serial {
			w.result <- e.Err
		} else {
			waiting = append(waiting, w)
		}
	}
	q.waiters = waiting
}

// Detach hides the current group from Search. The handler calls it before the memory of the batches is reused.
func (q *Queue[B, S]) Detach() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.completing = nil
}

// Search offers the batches in flight to found, newest first, until it returns true. The queue is locked meanwhile.
func (q *Queue[B, S]) Search(found func(B) bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, entries := range [...][]*Entry[B, S]{q.pending, q.completing} {
		for _, e := range slices.Backward(entries) {
			if found(e.Batch) {
				return
			}
		}
	}
}

// Committed returns the state after the newest successful batch.
func (q *Queue[B, S]) Committed() S {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.committed
}

// Failure returns the error that stopped the queue, or nil. drained reports that no batch that was sent to the store
// is still queued.
func (q *Queue[B, S]) Failure() (drained bool, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !slices.ContainsFunc(q.pending, func(e *Entry[B, S]) bool { return e.Rejected == nil }), q.failure
}

// Stored reports whether the store has written all submitted batches. The handler may not have seen them yet.
func (q *Queue[B, S]) Stored() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	unwritten := func(e *Entry[B, S]) bool { return !e.stored || e.Err != nil }
	return q.failure == nil && !slices.ContainsFunc(q.pending, unwritten)
}

// Reset clears the failure after the stream was loaded from its store, and makes state the committed state.
func (q *Queue[B, S]) Reset(state S) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.committed, q.completed, q.failure = state, q.submitted, nil
}

// Waiter waits for the completion of one entry. The zero Waiter has nothing to wait for.
type Waiter struct {
	serial uint64
	result chan error // capacity 1
}

// Watch returns a waiter for the entry with a serial number.
func (q *Queue[B, S]) Watch(serial uint64) Waiter {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.completed >= serial {
		return Waiter{}
	}
	w := Waiter{serial, make(chan error, 1)}
	switch {
	case q.failure != nil:
		w.result <- q.failure
	case q.rejected >= serial: // a stream stays stopped after Reset has cleared the failure
		w.result <- q.rejection
	default:
		q.waiters = append(q.waiters, w)
	}
	return w
}

// Completed returns the serial of the last committed entry.
func (q *Queue[B, S]) Completed() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.completed
}

// Committed reports whether the entry was already committed when Watch was called.
func (w Waiter) Committed() bool { return w.result == nil }

// Result returns the channel that receives the entry's result, in place of Wait. It is nil if Committed is true.
func (w Waiter) Result() <-chan error { return w.result }

// Syncer is the part of a store that Wait needs.
type Syncer interface {
	Sync(ctx context.Context) error
}

// Wait returns the result of the entry. While it is outstanding, Wait calls store.Sync, which lets the store commit on
// the calling goroutine.
func (w Waiter) Wait(ctx context.Context, store Syncer) error {
	if w.Committed() {
		return nil
	}
	select {
	case err := <-w.result:
		return err
	default:
	}
	_ = store.Sync(ctx) // a failure is reported through the entry
	select {
	case err := <-w.result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("waiting for the store: %w", ctx.Err())
	}
}
