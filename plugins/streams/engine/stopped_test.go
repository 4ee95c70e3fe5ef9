package engine_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestStoppedStreamAnswersLookupsAfterARefusedPublish(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serverWithoutPages(t, engine.Settings{}, "a")
		s.disks.readOnly.Store(true)
		defer s.disks.readOnly.Store(false)
		for range 2 { // the first one stops the stream
			wantError(t, s.try("b", nil).Err, engine.ErrStopped)
			synctest.Wait()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for subject, answer := range map[string]error{"a": nil, "b": engine.ErrNotFound} {
			_, err := s.stream.Get(ctx, new(latest(subject)), new(storage.Frame))
			wantError(t, err, answer)
		}
	})
}
