package jetstream

import (
	"context"
	"sync"
)

// mostWorkers is how many requests of a queue are worked on at a time.
const mostWorkers = 8

// queue has requests worked on by a few goroutines, which are there while it is not empty. Its zero value is ready.
type queue struct {
	mu      sync.Mutex
	waiting []func(context.Context)
	workers int
	working int // workers that are at a request
	idle    sync.WaitGroup
	ctx     context.Context // ends with the queue; nil before the first request
	cancel  context.CancelFunc
	closed  bool
}

// add has work done soon.
func (q *queue) add(work func(context.Context)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	if q.ctx == nil {
		q.ctx, q.cancel = context.WithCancel(context.Background())
	}
	q.waiting = append(q.waiting, work)
	if q.workers < mostWorkers {
		q.workers++
		q.idle.Go(q.work)
	}
}

// drop discards the waiting requests and returns their number.
func (q *queue) drop() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	dropped := len(q.waiting)
	q.waiting = nil
	return dropped
}

func (q *queue) work() {
	for {
		q.mu.Lock()
		if len(q.waiting) == 0 {
			q.workers--
			q.mu.Unlock()
			return
		}
		next := q.waiting[0]
		q.waiting = q.waiting[1:]
		q.working++
		q.mu.Unlock()
		next(q.ctx)
		q.mu.Lock()
		q.working--
		q.mu.Unlock()
	}
}

// QueueState is how many requests wait in a queue, and how many are worked on.
type QueueState struct{ Waiting, Working int }

func (q *queue) state() QueueState {
	q.mu.Lock()
	defer q.mu.Unlock()
	return QueueState{len(q.waiting), q.working}
}

// Queues tells of the queues of requests, by their names.
func (js *JetStream) Queues() map[string]QueueState {
	return map[string]QueueState{
		"JetStream API queue":      js.dispatcher.state(&js.requests),
		"JetStream API info queue": js.dispatcher.state(&js.infos),
	}
}

// close drops what waits, interrupts what is worked on and waits for that.
func (q *queue) close() {
	q.mu.Lock()
	q.closed, q.waiting = true, nil
	if q.cancel != nil {
		q.cancel()
	}
	q.mu.Unlock()
	q.idle.Wait()
}
