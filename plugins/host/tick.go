package host

import (
	"context"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/tenure"
)

// maxTickTime limits one call of a driver's Tick, however long its interval is.
const maxTickTime = 30 * time.Second

// startTicks calls the driver's Tick at its interval, if it has one. The returned function stops the calls, and waits
// for one in progress.
func (g *generation) startTicks() (end func()) {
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

// sleepUntil returns true at the deadline, or false when ctx ends. Unlike wait.SleepOn, it is not delayed by a virtual
// clock that jumps while the timer is being set.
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

// tick calls Tick once. It logs a panic, and logs an error unless the driver is being closed.
func (g *generation) tick(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, min(g.description.Tick, maxTickTime))
	defer cancel()
	defer func() {
		if r := recover(); r != nil {
			g.host.log.Error("tick failed", "error", tenure.Caught(r))
		}
	}()
	if err := g.authenticator.Tick(limited); err != nil && ctx.Err() == nil {
		g.host.log.Error("tick failed", "error", err)
	}
}
