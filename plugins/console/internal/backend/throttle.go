package backend

import (
	"maps"
	"sync"
	"time"
)

// maxThrottled bounds the keys that a throttle remembers.
const maxThrottled = 10_000

// throttle allows each key a burst of attempts, and then one per interval. It is safe for concurrent use.
type throttle[K comparable] struct {
	burst    int
	interval time.Duration

	mu     sync.Mutex
	fullAt map[K]time.Time // when a key has its whole burst again; guarded by mu
}

func newThrottle[K comparable](burst int, interval time.Duration) *throttle[K] {
	return &throttle[K]{burst: burst, interval: interval, fullAt: make(map[K]time.Time)}
}

// take uses up an attempt and returns 0, or returns how long to wait for the next one.
func (t *throttle[K]) take(key K, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	fullAt, known := t.fullAt[key]
	debt := max(fullAt.Sub(now), 0) + t.interval
	if wait := debt - time.Duration(t.burst)*t.interval; wait > 0 {
		return wait
	}
	if !known && len(t.fullAt) >= maxThrottled {
		t.shrinkLocked(now)
	}
	t.fullAt[key] = now.Add(debt)
	return 0
}

// refund returns an attempt that was no guess.
func (t *throttle[K]) refund(key K) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if fullAt, known := t.fullAt[key]; known {
		t.fullAt[key] = fullAt.Add(-t.interval)
	}
}

// shrinkLocked forgets the keys with the fewest recent attempts, until a tenth of the table is free.
func (t *throttle[K]) shrinkLocked(now time.Time) {
	for limit := now; len(t.fullAt) > maxThrottled*9/10; limit = limit.Add(t.interval) {
		maps.DeleteFunc(t.fullAt, func(_ K, fullAt time.Time) bool { return !fullAt.After(limit) })
	}
}
