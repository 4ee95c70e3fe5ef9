package wasm

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
)

// idleTime is how long an instance is kept that nobody uses.
const idleTime = 30 * time.Second

// pool is instances of one program that any caller may use, as many as are needed at the same time. The last that was used is
// the next, so that those which are not needed are left alone, and end.
type pool struct {
	most  int                       // instances
	start func() (*instance, error) // makes one that is ready

	mu    sync.Mutex // guards all below
	freed sync.Cond
	idle  []*instance
	live  int // instances, idle ones included
	trim  *time.Timer
	// trimming: trim is to fire.
	trimming bool
}

func newPool(most int, start func() (*instance, error)) *pool {
	q := &pool{most: most, start: start}
	q.freed.L = &q.mu
	return q
}

// take returns an instance for the caller alone, who gives it back by put or by discard. It waits while as many as there may be are in use,
// until ctx ends.
func (q *pool) take(ctx context.Context) (*instance, error) {
	q.mu.Lock()
	for len(q.idle) == 0 && q.live >= q.most {
		if ctx.Err() != nil {
			q.mu.Unlock()
			return nil, fmt.Errorf("no instance is free: %w", context.Cause(ctx))
		}
		q.waitLocked(ctx)
	}
	if last := len(q.idle) - 1; last >= 0 {
		i := q.idle[last]
		q.idle = q.idle[:last]
		q.mu.Unlock()
		return i, nil
	}
	q.live++
	q.mu.Unlock()
	i, err := q.start()
	if err == nil {
		return i, nil
	}
	q.gone()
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
	last := len(q.idle) - 1
	i := q.idle[last]
	q.idle = q.idle[:last]
	return i
}

// waitLocked waits until an instance may be free or ctx ends. It gives up the caller's turn meanwhile, which those who
// have the instances may need.
func (q *pool) waitLocked(ctx context.Context) {
	budget.Pause(ctx, func(ctx context.Context) {
		stop := context.AfterFunc(ctx, q.wake)
		q.freed.Wait()
		stop()
		q.mu.Unlock() // the wait for the turn may be long
	})
	q.mu.Lock()
}

// wake has all who wait look whether their time is over.
func (q *pool) wake() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.freed.Broadcast()
}

// put gives an instance back that can be used again.
func (q *pool) put(i *instance) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.idle = append(q.idle, i)
	q.freed.Signal()
	if len(q.idle) > 1 && !q.trimming {
		q.trimming = true
		if q.trim == nil {
			q.trim = time.AfterFunc(idleTime, q.shrink)
		} else {
			q.trim.Reset(idleTime)
		}
	}
}

// discard ends an instance that failed.
func (q *pool) discard(i *instance) {
	i.close()
	q.gone()
}

func (q *pool) gone() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.live--
	q.freed.Broadcast()
}

// shrink ends one idle instance, and comes again as long as there are more than one.
func (q *pool) shrink() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.trimming = len(q.idle) > 1; !q.trimming {
		return
	}
	q.idle[0].close()
	q.idle = append(q.idle[:0], q.idle[1:]...)
	q.live--
	q.trim.Reset(idleTime)
}

// size is how many instances there are, and how many bytes of memory the idle ones have.
func (q *pool) size() (instances int, memory uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, i := range q.idle {
		memory += uint64(i.memory.Size())
	}
	return q.live, memory
}

// close ends all instances. None is in use any more.
func (q *pool) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.trim != nil {
		q.trim.Stop()
	}
	q.trimming = true // for good
	for _, i := range q.idle {
		i.close()
	}
	q.idle, q.live = nil, 0
}
