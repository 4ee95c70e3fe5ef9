package dispatch

import (
	"cmp"
	"context"
	"sync"

	"github.com/trellismq/trellis/internal/base/stack"
	"github.com/trellismq/trellis/sdk/storage"
)

// maxWorkers is the default of Queue.MaxWorkers.
const maxWorkers = 8

// maxDetached is how many jobs of a queue wait for an object store without a worker. Any more keep theirs.
const maxDetached = 1024

// Queue is a worker pool whose goroutines exist only while it has jobs. The zero value is ready.
type Queue struct {
	// MaxWorkers is how many jobs run at a time. It must be set before the first job.
	MaxWorkers int

	mu       sync.Mutex
	waiting  []task // for a worker
	lanes    map[Lane]*laneState
	held     int // tasks that wait for their lanes
	workers  int // goroutines
	running  int // workers that are inside a job
	detached int // goroutines that are inside a job and no longer workers
	done     sync.WaitGroup
	ctx      context.Context // canceled by Close; nil before the first job
	cancel   context.CancelFunc
	closed   bool
}

// task is a job whose locks are free.
type task struct {
	run      func(context.Context)
	release  func() // frees its locks
	lane     Lane
	detaches bool
}

// Stats counts the jobs of a queue.
type Stats struct{ Waiting, Running int }

// Close drops the waiting jobs, cancels the running ones and waits for them to return.
func (q *Queue) Close() {
	q.mu.Lock()
	q.closed = true
	q.dropLocked()
	if q.cancel != nil {
		q.cancel()
	}
	q.mu.Unlock()
	q.done.Wait()
}

func (q *Queue) add(t task) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || !q.enterLocked(t) {
		return
	}
	if q.ctx == nil {
		q.ctx, q.cancel = context.WithCancel(context.Background())
	}
	q.waiting = append(q.waiting, t)
	if q.workers < cmp.Or(q.MaxWorkers, maxWorkers) {
		q.workers++
		q.done.Go(q.work)
	}
}

// work runs jobs until none is waiting.
func (q *Queue) work() {
	stack.Reserve()
	q.mu.Lock()
	for len(q.waiting) > 0 {
		t := q.waiting[0]
		q.waiting[0] = task{}
		q.waiting = q.waiting[1:]
		q.running++
		q.mu.Unlock()
		detached := q.run(t)
		q.mu.Lock()
		if detached {
			q.detached--
			q.mu.Unlock()
			return
		}
		q.running--
		q.leaveLocked(t)
	}
	q.workers--
	q.mu.Unlock()
}

// run runs a task, and reports whether another goroutine has taken the place of this one meanwhile.
func (q *Queue) run(t task) bool {
	if !t.detaches {
		t.run(q.ctx)
		t.release()
		return false
	}
	detached := false
	t.run(storage.WithDownloadHook(q.ctx, func(<-chan struct{}) error {
		if !detached && q.detach(t) {
			detached = true
			t.release()
		}
		return nil
	}))
	if !detached {
		t.release()
	}
	return detached
}

// detach replaces the worker that runs a task, unless too many have been replaced.
func (q *Queue) detach(t task) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.detached == maxDetached {
		return false
	}
	q.detached++
	q.running--
	q.leaveLocked(t)
	q.done.Go(q.work)
	return true
}

// drop discards the waiting jobs and returns their number.
func (q *Queue) drop() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropLocked()
}

func (q *Queue) dropLocked() int {
	dropped := len(q.waiting) + q.held
	for _, l := range q.lanes {
		l.held = nil
	}
	q.held = 0
	for _, t := range q.waiting {
		q.leaveLocked(t)
	}
	q.waiting = nil
	return dropped
}

func (q *Queue) stats() Stats {
	q.mu.Lock()
	defer q.mu.Unlock()
	return Stats{len(q.waiting) + q.held, q.running}
}
