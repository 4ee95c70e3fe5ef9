//go:build integration

package scenarios

import (
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

func TestFileStreamIsNeverPutIntoAVolatileStore(t *testing.T) {
	t.Parallel()
	o := inOwnDir(t, "default: main\nmain { driver: file, dir: data }\nscratch { driver: memory }")
	s := startStreamServer(t, o)
	refused := func(_ jetstream.Stream, err error) {
		t.Helper()
		var answer *jetstream.APIError
		if !errors.As(err, &answer) || answer.ErrorCode != 10052 ||
			!strings.Contains(answer.Description, "file storage") {
			t.Errorf("got %v, want 10052 about file storage", err)
		}
	}
	s.fill(streamIn("ORDERS", "main"))
	for _, volatile := range []string{"memory", "scratch"} {
		refused(s.js.UpdateStream(t.Context(), streamIn("ORDERS", volatile)))
		refused(s.js.CreateStream(t.Context(), streamIn("NEW", volatile)))
	}
	cache := streamIn("CACHE", "main")
	cache.Storage = jetstream.MemoryStorage
	s.fill(cache)
	cache.Metadata["trellis.store"] = "scratch"
	if _, err := s.js.UpdateStream(t.Context(), cache); err != nil {
		t.Errorf("moving a stream with memory storage: %v", err)
	}
	s.Reload(strings.Replace(o.Config, "default: main", "default: scratch", 1))
	s.WaitFor("The default store is volatile")
	toDefault := streamIn("ORDERS", "main")
	toDefault.Metadata["trellis.store"] = ""
	refused(s.js.UpdateStream(t.Context(), toDefault))
	s.Stop()
	startStreamServer(t, o).expectMessages("ORDERS", 1)
}
