package engine_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/engine"
)

// A stream that was sealed by an earlier version lacks Settings.Sealed; its front calls Seal.
func TestSealKeepsWhatExpiredWhileTheEngineWasClosed(t *testing.T) {
	t.Parallel()
	h, ctx := newHouse(t, "memory", engine.Settings{Expiring: true}), context.Background()
	h.front.ask(h.stream, "a", "", expiring(time.Second))
	h.close()
	h.clock.Advance(time.Minute)
	h.open()
	h.stream = h.engine.Found()[0]
	h.stream.Seal()
	h.stream.Adopt(h.front)
	_, purged := h.stream.Purge(ctx, engine.Purge{})
	for _, err := range []error{purged, h.stream.Remove(ctx, 1, false), h.front.ask(h.stream, "a", "", nil).Err} {
		if !errors.Is(err, engine.ErrSealed) {
			t.Errorf("got %v, want %v", err, engine.ErrSealed)
		}
	}
	if !h.has(1) || h.has(2) {
		t.Errorf("the stream has changed: %+v", h.stream.State())
	}
}
