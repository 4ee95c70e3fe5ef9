package host

import (
	"context"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/tenure"
)

// longestTick is how long a driver may work by itself at a time, however seldom it does.
const longestTick = 30 * time.Second

// beginTicks has Tick of the driver called at its interval, if it has one. The function that it returns ends that, and
// returns when no call is under way.
func (g *generation) beginTicks() (end func()) {
	if g.description.Tick == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	c, interval := g.environment.Clock, g.description.Tick
	next := c.Now().Add(interval)
	go func() {
		defer close(ended)
		for sleepUntil(ctx, c, next) {
			// Like a time.Ticker, keep the cadence and drop the ticks that were missed.
			next = next.Add(c.Now().Sub(next).Truncate(interval) + interval)
			g.tick(ctx)
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

// sleepUntil returns true at the deadline, or false when ctx ends.
func sleepUntil(ctx context.Context, c clock.Clock, deadline time.Time) bool {
	for ctx.Err() == nil {
		now := c.Now()
		if !now.Before(deadline) {
			return true
		}
		due, release := c.After(deadline.Sub(now))
		if c.Now().Sub(now) < clock.Tick { // otherwise a virtual clock has jumped, and the wait would end late
			select {
			case <-due:
			case <-ctx.Done():
			}
		}
		release()
	}
	return false
}

// tick calls Tick once. What goes wrong is logged, unless that is because the driver is about to be closed.
func (g *generation) tick(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, min(g.description.Tick, longestTick))
	defer cancel()
	defer func() {
		if r := recover(); r != nil {
			g.seat.log.Error("tick failed", "error", tenure.Caught(r))
		}
	}()
	if err := g.authenticator.Tick(limited); err != nil && ctx.Err() == nil {
		g.seat.log.Error("tick failed", "error", err)
	}
}
