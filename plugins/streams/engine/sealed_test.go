package engine_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

// A stream that was sealed by an earlier version lacks Settings.Sealed; its frontend calls Seal.
func TestSealKeepsWhatExpiredWhileTheEngineWasClosed(t *testing.T) {
	t.Parallel()
	h, ctx := newFixture(t, "memory", engine.Settings{Expiring: true}), context.Background()
	h.frontend.tryPublish(h.stream, "a", "", expiring(time.Second))
	h.close()
	h.clock.Advance(time.Minute)
	h.open()
	h.stream = h.engine.Recovered()[0]
	h.stream.Seal()
	h.stream.Adopt(h.frontend)
	_, purged := h.stream.Purge(ctx, engine.Purge{})
	for _, err := range []error{purged, h.stream.Remove(ctx, 1, false), h.frontend.tryPublish(h.stream, "a", "", nil).Err} {
		if !errors.Is(err, engine.ErrSealed) {
			t.Errorf("got %v, want %v", err, engine.ErrSealed)
		}
	}
	if !h.has(1) || h.has(2) {
		t.Errorf("the stream has changed: %+v", h.stream.State())
	}
}
