package engine_test

import (
	"context"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// crash opens the engine again with only what it has written so far.
func (h *fixture) crash() {
	h.Helper()
	if err := h.stream.Barrier(context.Background()); err != nil {
		h.Fatal(err)
	}
	h.faults.cut.Store(true)
	_ = h.engine.Close(context.Background()) // fails if it has something to write
	h.open()
	h.stream = h.engine.Recovered()[0]
	h.stream.Adopt(h.frontend)
}

var watcher = engine.ConsumerSettings{Ack: engine.AckNone, Ordered: true, Start: engine.StartWithLastPerSubject}

// startWatcher returns a stream whose consumer "c" has selected 2, 3, 5 and 7, and delivered the first two.
func startWatcher(t *testing.T, settings engine.ConsumerSettings) *fixture {
	h := newFixture(t, "file", engine.Settings{})
	h.publish("x", "a", "b", "x", "c", "x", "x")
	c := h.consumer("c", settings)
	h.expect(c, 1, 2)
	h.publish("c") // takes the first delivery to the store
	h.expect(c, 1, 3)
	h.publish("d")
	return h
}

func TestProgressOfAnOrderedConsumerIsWrittenLate(t *testing.T) {
	t.Parallel()
	plain := watcher
	plain.Ordered = false
	for name, test := range map[string]struct {
		settings engine.ConsumerSettings
		end      func(*fixture)
		want     []uint64
	}{
		"not with a message":    {watcher, (*fixture).crash, []uint64{3, 5, 7, 8, 9}},
		"unlike that of others": {plain, (*fixture).crash, []uint64{5, 7, 8, 9}},
		"at a clean stop":       {watcher, (*fixture).restart, []uint64{5, 7, 8, 9}},
		"by Flush": {watcher, func(h *fixture) {
			if err := h.stream.Flush(context.Background()); err != nil {
				h.Fatal(err)
			}
			h.crash()
		}, []uint64{5, 7, 8, 9}},
		"but a reset at once": {watcher, func(h *fixture) {
			if err := h.stream.Consumer("c").Reset(context.Background(), 0); err != nil {
				h.Fatal(err)
			}
			h.crash()
		}, []uint64{7, 8, 9}}, // the last of each subject at the reset
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := startWatcher(t, test.settings)
			test.end(h)
			h.expect(h.stream.Consumer("c"), 10, test.want...)
		})
	}
}

func TestOrderedConsumerSkipsItsUsedPositionsOnlyIfMessagesAreGone(t *testing.T) {
	t.Parallel()
	for removed, want := range map[uint64]uint64{1: 2, 3: 10} {
		h := startWatcher(t, watcher)
		if err := h.stream.Remove(context.Background(), removed, false); err != nil {
			t.Fatal(err)
		}
		h.crash()
		c := h.stream.Consumer("c")
		c.SkipUsedPositions()
		if got := h.fetch(c, 1).Deliveries[0].Position; got != want {
			t.Errorf("without message %d it goes on at %d, want %d", removed, got, want)
		}
	}
}
