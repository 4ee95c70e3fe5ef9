package roundtrip_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/delivery/internal/roundtrip"
)

// peer answers a round trip after its delay.
type peer struct {
	delay      time.Duration
	hasStreams bool
}

func (p *peer) Flush() func(context.Context) {
	answer := time.After(p.delay)
	return func(ctx context.Context) {
		select {
		case <-answer:
		case <-ctx.Done():
		}
	}
}

func (p *peer) Drain(hasStreams bool) func(context.Context) {
	p.hasStreams = hasStreams
	return p.Flush()
}

func TestRoundTripsOverlapAndOnlyAFlushGivesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var set roundtrip.Set
		check := func(wantFlush, wantDrain time.Duration) {
			t.Helper()
			began := time.Now()
			set.Start().Await(t.Context())
			flush := time.Since(began)
			set.Drain(t.Context(), true)
			if drain := time.Since(began) - flush; flush != wantFlush || drain != wantDrain {
				t.Errorf("the flush took %v, and the drain %v", flush, drain)
			}
		}
		check(0, 0)
		slow, leaf := &peer{delay: time.Minute}, &peer{delay: 2 * time.Second}
		set.Add(&peer{delay: time.Second}, "peer", true)
		set.Add(&peer{delay: time.Second}, "peer", true)
		set.Add(leaf, "leaf", false)
		check(time.Second, 2*time.Second)
		set.Add(slow, "slow", true)
		check(3*time.Second, time.Minute)
		set.Remove(slow)
		check(time.Second, 2*time.Second)
		if !leaf.hasStreams {
			t.Error("the connection has not learnt of the streams")
		}
	})
}
