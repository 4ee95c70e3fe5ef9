package wait

import (
	"context"
	"time"
)

// Clock is the part of an injected clock that a sleep needs.
type Clock interface {
	After(d time.Duration) (fired <-chan time.Time, release func())
}

// Sleep waits for d on the system clock. It reports false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	return until(ctx, timer.C)
}

// SleepOn is [Sleep] on an injected clock.
func SleepOn(ctx context.Context, clock Clock, d time.Duration) bool {
	fired, release := clock.After(d)
	defer release()
	return until(ctx, fired)
}

func until(ctx context.Context, fired <-chan time.Time) bool {
	select {
	case <-fired:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// Backoff yields delays that start at First and double up to Limit.
type Backoff struct {
	First, Limit time.Duration

	attempts int
}

// Next returns the delay before the next attempt.
func (b *Backoff) Next() time.Duration {
	delay := Delay(b.First, b.Limit, b.attempts)
	if delay < b.Limit {
		b.attempts++
	}
	return delay
}

// Reset makes the next delay First again.
func (b *Backoff) Reset() { b.attempts = 0 }

// Delay returns first, doubled once for each failed attempt, and at most limit. It serves callers that count the
// attempts themselves.
func Delay(first, limit time.Duration, failed int) time.Duration {
	failed = max(failed, 0)
	if first > limit>>failed {
		return limit
	}
	return first << failed
}
