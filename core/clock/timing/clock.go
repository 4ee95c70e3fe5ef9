package timing

import (
	"context"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/wait"
)

// Clock reads the time and runs timers. Timer functions share the wheel's goroutine and must not block.
type Clock struct {
	clock.Clock
	*clock.Wheel
}

// New starts a timer wheel on c. Close stops it.
func New(c clock.Clock) *Clock { return &Clock{Clock: c, Wheel: clock.NewWheel(c)} }

// Sleep is [wait.SleepOn] with this clock.
func (c *Clock) Sleep(ctx context.Context, d time.Duration) bool {
	return wait.SleepOn(ctx, c.Clock, d)
}

// Await reports whether event is closed within a time, and before done is.
func (c *Clock) Await(limit time.Duration, event, done <-chan struct{}) bool {
	timeout, release := c.After(limit)
	defer release()
	select {
	case <-event:
		return true
	case <-timeout:
	case <-done:
	}
	return false
}
