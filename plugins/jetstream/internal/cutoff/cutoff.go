package cutoff

import (
	"context"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// SuspectAfter is the silence after which the owner calls Await.
	SuspectAfter = 1500 * time.Millisecond
	// probeTimeout bounds a probe, for which a plugin opens the whole store.
	probeTimeout = 20 * time.Second
	// retryDelay is the time between two rounds of probes.
	retryDelay = time.Second
	// grace is how much later than another server the owner may get its answer.
	grace = 2500 * time.Millisecond

	// A forced probe costs the waiting work if a pause ends during it. So it is late, short and rare.
	firstForced   = 7 * time.Second
	forcedTimeout = 3 * time.Second
	forcedDelay   = 30 * time.Second
	forcedGrace   = 2 * time.Second
)

// Result is what the other servers have found. Of two servers' results, the greater one counts.
type Result uint8

// The results. Their values are part of the protocol between servers.
const (
	Untested  Result = iota // only a forced probe could tell
	Unreached               // the store does not answer them, or there is no other server
	Reached
)

// Probes are the tests of one store. Each may block until its context ends.
type Probes struct {
	// Others has the servers open the store that could own it. A forced probe may fence the owner.
	Others func(ctx context.Context, isForced bool) Result
	// Own are the ways in which the owner can still get an answer. Each returns nil if it does.
	Own []func(context.Context) error
	// HasFailed reports whether the work that waited for the store has failed, so that a forced probe costs nothing.
	HasFailed func() bool
}

// Await returns true once the owner should give the store up. It returns false when ctx ends, which the caller brings
// about when the store answers again.
func (p Probes) Await(ctx context.Context) bool {
	forceAt := time.Now().Add(firstForced)
	for ctx.Err() == nil {
		result := p.askOthers(ctx, probeTimeout, false)
		isCutOff := false
		switch {
		case result == Reached:
			isCutOff = p.ownerFailsDuring(ctx, func() bool { return p.othersKeepReaching(ctx) })
		case result == Untested && (p.HasFailed() || !time.Now().Before(forceAt)):
			forceAt = time.Now().Add(forcedDelay)
			isCutOff = p.askOthers(ctx, forcedTimeout, true) == Reached &&
				p.ownerFailsDuring(ctx, func() bool { return wait.Sleep(ctx, forcedGrace) })
		}
		if isCutOff {
			return true
		}
		wait.Sleep(ctx, retryDelay)
	}
	return false
}

// othersKeepReaching reports whether the probes of the other servers succeed until grace has passed. The first begins
// retryDelay after the owner's, so that those have had more time, however distant the store is.
func (p Probes) othersKeepReaching(ctx context.Context) bool {
	end := time.Now().Add(grace)
	for pause := retryDelay; time.Now().Before(end); {
		wait.Sleep(ctx, pause)
		began := time.Now()
		if ctx.Err() != nil || p.askOthers(ctx, probeTimeout, false) != Reached {
			return false
		}
		pause = time.Until(end) - time.Since(began) // so that the next probe ends with the grace
	}
	return true
}

func (p Probes) askOthers(ctx context.Context, timeout time.Duration, isForced bool) Result {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return p.Others(ctx, isForced)
}

// ownerFailsDuring reports whether confirm returns true before any of the owner's probes has succeeded.
func (p Probes) ownerFailsDuring(ctx context.Context, confirm func() bool) bool {
	unanswered, noteAnswer := context.WithCancel(ctx)
	defer noteAnswer()
	for _, probe := range p.Own {
		go func() {
			if probe(unanswered) == nil {
				noteAnswer()
			}
		}()
	}
	return confirm() && unanswered.Err() == nil
}
