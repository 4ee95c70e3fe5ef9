package pipeline

import "sync"

// CallLimiter lets the senders that share it make one blocking call of a transform at a time. Senders whose last call
// has timed out take turns apart, so that a service which hangs for them does not hold up the others. The zero value is
// ready for use.
type CallLimiter struct {
	mu     sync.Mutex
	queues map[turnKey]*turnQueue // only those in use
}

type turnKey struct {
	transform string
	timedOut  bool
}

type turnQueue struct {
	taken   chan struct{}
	senders int // that have the turn or wait for it
}

// take waits for a turn, and returns the function that ends it.
func (t *CallLimiter) take(key turnKey) (end func()) {
	q := t.join(key)
	q.taken <- struct{}{}
	return func() {
		<-q.taken
		t.leave(key, q)
	}
}

func (t *CallLimiter) join(key turnKey) *turnQueue {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.queues == nil {
		t.queues = make(map[turnKey]*turnQueue)
	}
	q := t.queues[key]
	if q == nil {
		q = &turnQueue{taken: make(chan struct{}, 1)}
		t.queues[key] = q
	}
	q.senders++
	return q
}

func (t *CallLimiter) leave(key turnKey, q *turnQueue) {
	t.mu.Lock()
	defer t.mu.Unlock()
	q.senders--
	if q.senders == 0 {
		delete(t.queues, key)
	}
}
