package consensus

import (
	"context"
	"sync"
	"time"
)

// signal wakes all goroutines that wait for it. Take the channel before checking the condition, so that no wake-up is
// lost. The zero value is ready.
type signal struct {
	mu sync.Mutex
	ch chan struct{}
}

func (s *signal) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

func (s *signal) notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}

// slowMutex is a mutex that may be held while waiting for a disk or a timer. It is a channel because virtual time
// stands still while a goroutine waits for a sync.Mutex.
type slowMutex chan struct{}

func (m slowMutex) lock()   { m <- struct{}{} }
func (m slowMutex) unlock() { <-m }

// sleep waits for d, and returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// backoff doubles base for each earlier attempt, up to limit.
func backoff(base, limit time.Duration, attempts int) time.Duration {
	return min(base<<min(attempts, 16), limit)
}
