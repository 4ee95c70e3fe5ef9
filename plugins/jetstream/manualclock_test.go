package jetstream

import (
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// manualClock returns a clock that stands at the present time.
func manualClock() *clocktest.Manual {
	manual := clocktest.New()
	manual.Advance(time.Since(manual.Now()))
	return manual
}

// startStreamWithManualClock is startStream with a clock that only the test moves. A test that must act before a
// timer fires can then take as long as the machine needs.
func startStreamWithManualClock(t testing.TB, config string) (client, *clocktest.Manual) {
	t.Helper()
	manual := manualClock()
	_, c := startStreamWithClock(t, manual, config, memory.Driver{}, "{}", nil)
	return c, manual
}

// startManualStream starts the stream S on s.> with a manual clock.
func startManualStream(t testing.TB) (*JetStream, client) {
	t.Helper()
	return startStreamWithClock(t, manualClock(), `{"name":"S","subjects":["s.>"]}`, memory.Driver{}, "{}", nil)
}

// runClock lets the clock run at about real speed until the test ends.
func runClock(t testing.TB, manual *clocktest.Manual) { runClockUntil(t.Context().Done(), manual) }

func runClockUntil(ended <-chan struct{}, manual *clocktest.Manual) {
	const step = 5 * time.Millisecond
	ticks := time.Tick(step)
	go func() {
		for {
			select {
			case <-ticks:
				manual.Advance(step)
			case <-ended:
				return
			}
		}
	}()
}

// advanceUntilNext moves the clock in small steps until a message arrives.
func (in inbox) advanceUntilNext(manual *clocktest.Manual) *nats.Msg {
	in.Helper()
	for deadline := time.Now().Add(timeout); ; manual.Advance(10 * time.Millisecond) {
		m, err := in.NextMsg(time.Millisecond)
		if err == nil {
			return m
		}
		if !errors.Is(err, nats.ErrTimeout) || time.Now().After(deadline) {
			in.Fatalf("at %s: %v", in.Subject, err)
		}
	}
}

// await polls until a condition holds. If the server has a manual clock, each poll advances it by step.
func (c client) await(what string, step time.Duration, holds func() bool) {
	c.Helper()
	for deadline := time.Now().Add(timeout); !holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			c.Fatalf("timeout waiting for %s", what)
		}
		if c.clock != nil {
			c.clock.Advance(step)
		}
	}
}

// expectAdvancing is expect for messages that a timer sends.
func (in inbox) expectAdvancing(lines ...string) (last *nats.Msg) {
	in.Helper()
	for _, want := range lines {
		if last = in.advanceUntilNext(in.clock); line(last) != want {
			in.Fatalf("at %s: %q, want %q", in.Subject, line(last), want)
		}
	}
	return last
}

// expireAckWaits advances the clock until n messages of consumer C of stream S are queued for redelivery.
func (c client) expireAckWaits(js *JetStream, n int) {
	c.Helper()
	s, err := js.account("$G").stream("S")
	if err != nil {
		c.Fatal(err)
	}
	c.await("the ack waits to expire", 100*time.Millisecond, func() bool {
		return s.engine.Consumer("C").State().Queued == n
	})
}
