package hostservice

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// maxCatchUp is how long a refusal that rests on a missing key waits for the copy to be confirmed.
const maxCatchUp = 500 * time.Millisecond

// missingKeys are the keys that one call has not found, by their copies. It is safe for concurrent use.
type missingKeys struct {
	mu   sync.Mutex // guards keys
	keys map[*bucketCopy][]string
}

func (m *missingKeys) add(c *bucketCopy, key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.keys == nil {
		m.keys = make(map[*bucketCopy][]string)
	}
	m.keys[c] = append(m.keys[c], key)
}

// HasMissedNewKey waits until the copies in which the call has not found a key are current, and reports whether one of
// those keys has arrived. The look-up itself does not wait, because it would hold an instance of the driver meanwhile.
// It fails only with ctx.
func (c *Call) HasMissedNewKey(ctx context.Context) (bool, error) {
	c.missing.mu.Lock()
	missing := maps.Clone(c.missing.keys)
	c.missing.mu.Unlock()
	for bucket, keys := range missing {
		err := bucket.catchUp.await(ctx)
		if err != nil {
			return false, err
		}
		hasArrived := func(key string) bool {
			_, found, _ := bucket.read(key) // a copy that has begun to fail has no new key
			return found
		}
		if slices.ContainsFunc(keys, hasArrived) {
			return true, nil
		}
	}
	return false, nil
}

// catchUp lets look-ups wait until a copy has all that its bucket had when they began. A key may just have been
// acknowledged to its writer, and a client library takes a refusal as final. All look-ups that wait share the next
// confirmation, and the feed makes one at a time. It is safe for concurrent use.
type catchUp struct {
	// wanted has an element while a look-up needs a confirmation that has not begun.
	wanted chan struct{}

	mu                sync.Mutex // guards all below
	requested, served uint64     // the numbers of look-ups
	progress          chan struct{}
	// isOverdue is set from a wait in vain until the next confirmation. JetStream is then unavailable, so none waits.
	isOverdue bool
}

func newCatchUp() *catchUp {
	return &catchUp{wanted: make(chan struct{}, 1), progress: make(chan struct{})}
}

// await returns when a confirmation that begins after the call has ended, or is overdue. It fails only with ctx.
func (c *catchUp) await(ctx context.Context) error {
	c.mu.Lock()
	c.requested++
	number := c.requested
	c.mu.Unlock()
	select {
	case c.wanted <- struct{}{}:
	default:
	}
	limit := time.NewTimer(maxCatchUp)
	defer limit.Stop()
	for next := c.pending(number); next != nil; next = c.pending(number) {
		select {
		case <-next:
		case <-limit.C:
			c.update(0, true)
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// pending returns a channel that is closed at the next update, or nil if a look-up need not wait any longer.
func (c *catchUp) pending(number uint64) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.served >= number || c.isOverdue {
		return nil
	}
	return c.progress
}

// latest returns the number of the latest look-up. A confirmation that begins now serves it.
func (c *catchUp) latest() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.requested
}

// update records the end of a confirmation for the look-ups up to served, or that one is overdue.
func (c *catchUp) update(served uint64, isOverdue bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.served = max(c.served, served)
	c.isOverdue = isOverdue
	close(c.progress)
	c.progress = make(chan struct{})
}
