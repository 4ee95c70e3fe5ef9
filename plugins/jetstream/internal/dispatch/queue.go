package dispatch

import (
	"cmp"
	"context"
	"sync"
)

// maxWorkers is the default of Queue.MaxWorkers.
const maxWorkers = 8

// Queue is a worker pool whose goroutines exist only while it has jobs. The zero value is ready.
type Queue struct {
	// MaxWorkers is how many jobs run at a time. It must be set before the first job.
	MaxWorkers int

	mu      sync.Mutex
	waiting []func(context.Context)
	workers int // goroutines
	running int // workers that are inside a job
	done    sync.WaitGroup
	ctx     context.Context // canceled by Close; nil before the first job
	cancel  context.CancelFunc
	closed  bool
}

// Stats counts the jobs of a queue.
type Stats struct{ Waiting, Running int }

// Close drops the waiting jobs, cancels the running ones and waits for them to return.
func (q *Queue) Close() {
	q.mu.Lock()
	q.closed, q.waiting = true, nil
	if q.cancel != nil {
		q.cancel()
	}
	q.mu.Unlock()
	q.done.Wait()
}

func (q *Queue) add(run func(context.Context)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	if q.ctx == nil {
		q.ctx, q.cancel = context.WithCancel(context.Background())
	}
	q.waiting = append(q.waiting, run)
	if q.workers < cmp.Or(q.MaxWorkers, maxWorkers) {
		q.workers++
		q.done.Go(q.work)
	}
}

// work runs jobs until none is waiting.
func (q *Queue) work() {
	q.mu.Lock()
	for len(q.waiting) > 0 {
		run := q.waiting[0]
		q.waiting = q.waiting[1:]
		q.running++
		q.mu.Unlock()
		run(q.ctx)
		q.mu.Lock()
		q.running--
	}
	q.workers--
	q.mu.Unlock()
}

// drop discards the waiting jobs and returns their number.
func (q *Queue) drop() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	dropped := len(q.waiting)
	q.waiting = nil
	return dropped
}

func (q *Queue) stats() Stats {
	q.mu.Lock()
	defer q.mu.Unlock()
	return Stats{len(q.waiting), q.running}
}
