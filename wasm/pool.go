package wasm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
)

// idleTime is how long an unused instance is kept.
const idleTime = 30 * time.Second

// pool holds interchangeable instances of one program, and grows on demand. The most recently used one is taken first,
// so that surplus ones stay idle and are closed.
type pool struct {
	limit   int                       // maximum number of instances
	start   func() (*instance, error) // creates a ready instance
	offer   *budget.Idle              // lets a shortage of memory call reclaim; nil without a budget
	minIdle int                       // idle instances that reclaim leaves

	mu    sync.Mutex // guards all below
	freed sync.Cond
	idle  []*instance
	live  int // instances, idle ones included
	trim  *time.Timer
	state poolState
	// offered is set from an offer until reclaim runs, so that most calls of put take no lock of the budget.
	offered bool
}

// poolState says what becomes of a pool's idle instances.
type poolState uint8

const (
	poolSteady    poolState = iota // there is at most one, which stays
	poolShrinking                  // trim is pending, and closes a surplus one
	poolClosed                     // each is closed at once
)

func newPool(limit int, start func() (*instance, error)) *pool {
	q := &pool{limit: limit, start: start}
	q.freed.L = &q.mu
	return q
}

// take returns an instance for exclusive use, to be returned by put or discard. If all are in use and the pool is full,
// it waits until ctx ends.
func (q *pool) take(ctx context.Context) (*instance, error) {
	q.mu.Lock()
	for len(q.idle) == 0 && q.live >= q.limit {
		if ctx.Err() != nil {
			q.mu.Unlock()
			return nil, fmt.Errorf("no instance is free: %w", context.Cause(ctx))
		}
		q.waitLocked(ctx)
	}
	if len(q.idle) > 0 {
		i := q.popLocked()
		q.mu.Unlock()
		return i, nil
	}
	q.live++
	q.mu.Unlock()
	i, err := q.start()
	if err == nil {
		return i, nil
	}
	q.decrementLive()
	if errors.As(err, new(*budget.MemoryError)) {
		i = q.awaitIdle(ctx)
	}
	if i == nil {
		return nil, err
	}
	return i, nil
}

// awaitIdle takes one of the existing instances. It returns nil if there is none, or ctx ends.
func (q *pool) awaitIdle(ctx context.Context) *instance {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.idle) == 0 {
		if q.live == 0 || ctx.Err() != nil {
			return nil
		}
		q.waitLocked(ctx)
	}
	return q.popLocked()
}

// popLocked removes the most recently used of the idle instances.
func (q *pool) popLocked() *instance {
	last := len(q.idle) - 1
	i := q.idle[last]
	q.idle[last] = nil
	q.idle = q.idle[:last]
	return i
}

// waitLocked waits until an instance may be free or ctx ends. It gives up the caller's turn meanwhile, which the users
// of the instances may need.
func (q *pool) waitLocked(ctx context.Context) {
	budget.Pause(ctx, func(ctx context.Context) {
		stop := context.AfterFunc(ctx, q.wake)
		q.freed.Wait()
		stop()
		q.mu.Unlock() // the wait for the turn may be long
	})
	q.mu.Lock()
}

// wake wakes all waiters, so that they check their contexts.
func (q *pool) wake() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.freed.Broadcast()
}

// put returns an instance for reuse, unless others wait for its memory.
func (q *pool) put(i *instance) {
	if i.charge.Overdrawn() {
		q.discard(i)
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.idle = append(q.idle, i)
	if q.state == poolClosed {
		q.closeOldestLocked()
		q.freed.Broadcast()
		return
	}
	q.freed.Signal()
	if !q.offered {
		q.offered = true
		q.offer.Offer()
	}
	if len(q.idle) > 1 && q.state == poolSteady {
		q.state = poolShrinking
		if q.trim == nil {
			q.trim = time.AfterFunc(idleTime, q.shrink)
		} else {
			q.trim.Reset(idleTime)
		}
	}
}

// discard closes an instance that failed.
func (q *pool) discard(i *instance) {
	i.close()
	q.decrementLive()
}

func (q *pool) decrementLive() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.live--
	q.freed.Broadcast()
}

// shrink closes one idle instance, and reschedules itself while there is more than one.
func (q *pool) shrink() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.state == poolClosed {
		return
	}
	if len(q.idle) <= 1 {
		q.state = poolSteady
		return
	}
	q.closeOldestLocked()
	q.trim.Reset(idleTime)
}

// reclaim closes the idle instances, because their memory is needed.
func (q *pool) reclaim() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.offered = false
	for len(q.idle) > q.minIdle {
		q.closeOldestLocked()
	}
	q.freed.Broadcast()
}

func (q *pool) closeOldestLocked() {
	q.idle[0].close()
	q.idle = slices.Delete(q.idle, 0, 1)
	q.live--
}

// size returns the number of instances, and the memory of the idle ones in bytes.
func (q *pool) size() (instances int, memory uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, i := range q.idle {
		memory += uint64(i.memory.Size())
	}
	return q.live, memory
}

// close closes the idle instances now, and the others when they are returned.
func (q *pool) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.trim != nil {
		q.trim.Stop()
	}
	q.offer.Withdraw()
	q.state = poolClosed
	for len(q.idle) > 0 {
		q.closeOldestLocked()
	}
}
