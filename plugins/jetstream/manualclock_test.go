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

// runClock lets the clock run at about real speed until the test ends.
func runClock(t testing.TB, manual *clocktest.Manual) {
	const step = 5 * time.Millisecond
	ticks, ended := time.Tick(step), t.Context().Done()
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
	for deadline := time.Now().Add(patience); ; manual.Advance(10 * time.Millisecond) {
		m, err := in.NextMsg(time.Millisecond)
		if err == nil {
			return m
		}
		if !errors.Is(err, nats.ErrTimeout) || time.Now().After(deadline) {
			in.Fatalf("at %s: %v", in.Subject, err)
		}
	}
}
