package engine_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
)

type durableFrontend struct{ engine.Frontend }

func (durableFrontend) Durable() bool { return true }

// logLines passes each log line to a channel, and drops what does not fit.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

// The name of the target may have come to stand for a volatile store since the frontend has accepted the move.
func TestPendingMoveOfADurableStreamSkipsAVolatileStore(t *testing.T) {
	t.Parallel()
	stores, lines := newCatalogued(t), make(logLines, 16)
	stores.storeSet["main"] = openStore(t, "file", t.TempDir())
	e, err := engine.Open(t.Context(), engine.Options{Stores: stores, Log: slog.New(slog.NewTextHandler(lines, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close(t.Context())
	name := engine.Name{Kind: "test", Account: "A", Stream: "S"}
	s, err := e.Create(t.Context(), name, engine.Settings{Store: "main"}, nil, durableFrontend{newFrontend()})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Update(t.Context(), engine.Settings{Store: "other"}, nil); err != nil {
		t.Fatal(err)
	}
	if line := <-lines; !strings.Contains(line, "must survive a restart") || s.Settings().Store != "main" {
		t.Errorf("the stream lies in %q, and the log says %s", s.Settings().Store, line)
	}
}
