package hostservice

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
)

// maxCatchUp is how long an authenticator's look-up of a missing key waits for the copy to be confirmed.
const maxCatchUp = 500 * time.Millisecond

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
func (c *catchUp) await(ctx context.Context) (err error) {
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
	budget.Pause(ctx, func(ctx context.Context) {
		for next := c.pending(number); next != nil && err == nil; next = c.pending(number) {
			select {
			case <-next:
			case <-limit.C:
				c.update(0, true)
				return
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
	})
	return err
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
