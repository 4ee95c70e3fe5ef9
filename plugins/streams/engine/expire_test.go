package engine_test

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// marking is a frontend that wants markers for all messages but markers.
type marking struct{ *eventFrontend }

func (marking) Marker(_, header []byte) ([]byte, bool) {
	return []byte("marker"), !bytes.Equal(header, []byte("marker"))
}

// inBubble runs a test under synctest, where a sleep ends only when the engine is idle. The clock then cannot run ahead
// of the expiry.
func inBubble(t *testing.T, driver string, settings engine.Settings, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		h := build(t, openStore(t, driver, t.TempDir()), settings)
		t.Cleanup(func() { _ = h.stores.Close() })
		t.Cleanup(func() { checkDigests(t, h.engine, h.stores) })
		test(t, h)
	})
}

// passes lets time pass until the stream has some number of messages left.
func (h *fixture) passes(left uint64) {
	h.Helper()
	begun := h.clock.Now()
	for h.stream.State().Messages != left {
		if h.clock.Now().Sub(begun) > 24*time.Hour {
			h.Fatalf("a day later: %+v", h.stream.State())
		}
		h.clock.Advance(50 * time.Millisecond)
		time.Sleep(time.Millisecond) // for others to notice; the loop ends by what they do
	}
}

// goAfter lets some time pass, in which no message may go, and another second, after which there must be some number of them left.
func (h *fixture) goAfter(d time.Duration, left uint64) {
	h.Helper()
	before := h.stream.State().Messages
	h.clock.Advance(d - time.Millisecond)
	if err := h.stream.Barrier(context.Background()); err != nil {
		h.Fatal(err)
	}
	if now := h.stream.State().Messages; now != before {
		h.Errorf("%d messages are left before %v, want %d", now, d, before)
	}
	h.clock.Advance(time.Second)
	for begun := time.Now(); h.stream.State().Messages != left; time.Sleep(time.Millisecond) {
		if time.Since(begun) > time.Minute {
			h.Fatalf("a second after %v: %+v", d, h.stream.State())
		}
	}
}

func expiring(ttl time.Duration) func(*engine.Message) {
	return func(m *engine.Message) { m.TTL = ttl }
}

func TestMessagesExpireByAge(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		h := newFixture(t, driver, engine.Settings{MaxAge: time.Minute})
		h.publish("a", "b")
		h.clock.Advance(10 * time.Second)
		h.frontend.tryPublish(h.stream, "a", "", expiring(engine.Never))
		h.frontend.tryPublish(h.stream, "a", "", expiring(time.Hour))
		h.publish("c")
		h.goAfter(50*time.Second, 3)
		h.passes(1)
		if seqs, _, err := get(t, h.stream, engine.Lookup{Select: engine.From}); !slices.Equal(seqs, []uint64{3}) {
			t.Errorf("%v are left, %v", seqs, err)
		}
		if state := h.stream.State(); state.Last != 5 || state.First != 3 {
			t.Errorf("%+v", state)
		}
	})
}

func TestMessagesExpireByTTL(t *testing.T) {
	t.Parallel()
	eachDriver(t, func(t *testing.T, driver string) {
		inBubble(t, driver, engine.Settings{Expiring: true}, expireByTTL)
	})
}

func expireByTTL(t *testing.T, h *fixture) {
	for _, seconds := range []time.Duration{30, 10, 0, 20, 40} {
		h.frontend.tryPublish(h.stream, "a", "", expiring(seconds*time.Second))
	}
	h.goAfter(10*time.Second, 4)
	h.restart()
	h.passes(3)
	// A message that expires while the engine is stopped is removed before the first read.
	h.close()
	h.clock.Advance(15 * time.Second)
	h.open()
	h.stream = h.engine.Recovered()[0]
	h.stream.Adopt(h.frontend)
	if err := h.stream.Barrier(context.Background()); err != nil {
		t.Fatal(err)
	}
	seqs, _, err := get(t, h.stream, engine.Lookup{Select: engine.From, Messages: 9})
	if !slices.Equal(seqs, []uint64{3, 5}) {
		t.Errorf("%v are left, %v", seqs, err)
	}
}

func TestMarkers(t *testing.T) {
	t.Parallel()
	inBubble(t, "memory", engine.Settings{MaxAge: time.Minute, Marker: 10 * time.Second}, leaveMarkers)
}

func leaveMarkers(t *testing.T, h *fixture) {
	h.stream.Adopt(marking{h.frontend})
	h.publish("a", "a", "b")
	h.clock.Advance(time.Millisecond) // their times are nanoseconds apart: no pass falls between them
	h.passes(2)                       // a marker for each of the subjects
	seqs, _, err := get(t, h.stream, engine.Lookup{Select: engine.From, Messages: 9})
	if !slices.Equal(seqs, []uint64{4, 5}) || err != nil {
		t.Errorf("%v are left, %v", seqs, err)
	}
	h.goAfter(9900*time.Millisecond, 0)
}

func TestVeryLongLifetimes(t *testing.T) {
	t.Parallel()
	h := newFixture(t, "memory", engine.Settings{Expiring: true, MaxAge: engine.Never})
	h.frontend.tryPublish(h.stream, "a", "", expiring(engine.Never-time.Hour))
	h.frontend.tryPublish(h.stream, "a", "", expiring(time.Minute))
	h.goAfter(time.Minute, 1)
}
