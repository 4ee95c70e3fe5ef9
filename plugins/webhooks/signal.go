package webhooks

import (
	"context"
	"time"
)

// signal wakes one goroutine. It stays raised until that has seen it. A nil signal is never raised.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// wait returns at the signal, after d, or when ctx ends. It reports whether ctx is still live.
func (s signal) wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-s:
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// sleep is wait without a signal.
func sleep(ctx context.Context, d time.Duration) bool { return signal(nil).wait(ctx, d) }
