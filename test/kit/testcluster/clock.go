package testcluster

import (
	"context"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/clock"
)

// minFastWait keeps a timer from spinning while its clock is paused.
const minFastWait = 100 * time.Microsecond

// Fast returns a clock that runs factor times as fast as the system's, which shortens the waits before reconnects. It
// shortens all timeouts too, so raise those that the test must not hit, such as ping_max and write_deadline. It stands
// still during [Server.Connect].
func Fast(factor int) clock.Clock {
	now := time.Now()
	return &fastClock{factor: time.Duration(factor), base: now, since: now}
}

type fastClock struct {
	factor time.Duration

	mu     sync.Mutex
	base   time.Time // the clock's time at since
	since  time.Time // the system's time of the last pause or resume
	paused bool
}

func (c *fastClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nowLocked()
}

func (c *fastClock) nowLocked() time.Time {
	if c.paused {
		return c.base
	}
	return c.base.Add(time.Since(c.since) * c.factor)
}

func (c *fastClock) setPaused(paused bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.base = c.nowLocked()
	c.since = time.Now()
	c.paused = paused
}

func (c *fastClock) After(d time.Duration) (<-chan time.Time, func()) {
	fired, deadline := make(chan time.Time, 1), c.Now().Add(d)
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		for left := d; left > 0; left = deadline.Sub(c.Now()) {
			select {
			case <-time.After(max(left/c.factor, minFastWait)):
			case <-ctx.Done():
				return
			}
		}
		fired <- c.Now()
	}()
	return fired, cancel
}
