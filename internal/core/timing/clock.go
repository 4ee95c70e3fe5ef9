package timing

import (
	"context"
	"time"

	"github.com/trellismq/trellis/core/clock"
)

// Clock reads the time and runs timers. Timer functions share the wheel's goroutine and must not block.
type Clock struct {
	clock.Clock
	*clock.Wheel
}

// New starts a timer wheel on c. Close stops it.
func New(c clock.Clock) *Clock { return &Clock{Clock: c, Wheel: clock.NewWheel(c)} }

// Sleep waits for d, and reports false if ctx ends first.
func (c *Clock) Sleep(ctx context.Context, d time.Duration) bool {
	fired, release := c.After(d)
	defer release()
	select {
	case <-fired:
		return true
	case <-ctx.Done():
		return false
	}
}
