package hostservice

import (
	"sync"
	"time"
)

// tracedCounters are the counters of one account that a trace has used. Each begins as a copy of the real one.
type tracedCounters struct {
	mu     sync.Mutex // guards copied, and orders the copy before the first increment
	copied map[string]bool
	table  counterTable
}

// increment adds to the copy of a counter of an account.
func (t *tracedCounters) increment(
	original *counters, account, key string, delta int64, ttl time.Duration, now time.Time,
) (int64, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.copied == nil {
		t.copied = make(map[string]bool)
		t.table.byKey = make(map[string]*counter)
	}
	if c, found := original.get(account, key); found && !t.copied[key] {
		t.copied[key] = true
		t.table.byKey[key] = &c
		t.table.bytes += len(key) + counterOverhead
	}
	return t.table.increment(key, delta, ttl, now)
}

// get returns a copy of a counter, which may have expired.
func (c *counters) get(account, key string) (_ counter, found bool) {
	table, found := c.byAccount.Load(account)
	if !found {
		return counter{}, false
	}
	t := table.(*counterTable)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byKey[key] == nil {
		return counter{}, false
	}
	return *t.byKey[key], true
}
