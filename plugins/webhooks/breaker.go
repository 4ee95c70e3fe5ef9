package webhooks

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// The bounds of the back-off between probes.
const (
	firstProbeDelay = time.Second
	maxProbeDelay   = 20 * time.Second
)

// breaker is a circuit breaker. While the receiver is down, it lets one request through at a time, as a probe.
type breaker struct {
	log *slog.Logger
	// probing is held from the wait for a probe until its result. A channel serves its waiters in turn, so a message
	// that the receiver never takes is not the probe every time.
	probing chan struct{}
	// changed tells the waiting probe that probeAt is earlier.
	changed signal

	mu      sync.Mutex // guards the fields below
	cause   string     // of the outage; empty while the receiver is up
	delay   time.Duration
	probeAt time.Time
}

func newBreaker(log *slog.Logger) *breaker {
	return &breaker{log: log, probing: make(chan struct{}, 1), changed: newSignal()}
}

// outage returns why the receiver is down, or "", and the time of the next probe.
func (b *breaker) outage() (cause string, probeAt time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.cause, b.probeAt
}

// call sends a request as soon as one may be sent. It reports false if ctx ends during a wait.
func (b *breaker) call(ctx context.Context, send func() result) (r result, sent bool) {
	isProbe, err := b.awaitTurn(ctx)
	if err != nil {
		return result{}, false
	}
	r = send()
	b.record(r, isProbe)
	if isProbe {
		<-b.probing
	}
	return r, true
}

func (b *breaker) awaitTurn(ctx context.Context) (isProbe bool, err error) {
	if cause, _ := b.outage(); cause == "" {
		return false, nil
	}
	b.probing <- struct{}{} // its holder ends with ctx, or with its request
	for ctx.Err() == nil {
		cause, probeAt := b.outage()
		if cause == "" {
			break
		}
		if !time.Now().Before(probeAt) {
			return true, nil
		}
		b.changed.wait(ctx, time.Until(probeAt))
	}
	<-b.probing
	return false, ctx.Err()
}

// record lets only a probe end an outage, since other requests began before it.
func (b *breaker) record(r result, isProbe bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r.outcome != unavailable {
		if isProbe {
			b.cause, b.delay = "", 0
			b.log.Info("The receiver of a webhook is up again")
		}
		return
	}
	if b.cause == "" {
		b.log.Warn("The receiver of a webhook is down", "error", r.reason)
	}
	if b.cause == "" || isProbe {
		b.delay = min(max(2*b.delay, firstProbeDelay), maxProbeDelay)
		b.probeAt = time.Now().Add(jitter(b.delay))
	}
	if asked := time.Now().Add(r.retryAfter); asked.After(b.probeAt) {
		b.probeAt = asked
	}
	b.cause = r.reason
}

// probeNow ends the back-off.
func (b *breaker) probeNow() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.delay, b.probeAt = 0, time.Time{}
	b.changed.raise()
}
