package enginetest

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// idle is the front of a stream without messages.
type idle struct{ engine.Front }

func (idle) Shrunk(int64) {}

func TestMissingCommandIsNoticed(t *testing.T) {
	stores := Shelf{"main": OpenStore(t, memory.Driver{}, "{}", slog.New(slog.DiscardHandler))}
	e, err := engine.Open(t.Context(), engine.Options{Stores: stores})
	if err != nil {
		t.Fatal(err)
	}
	s, err := e.Create(t.Context(), engine.Name{Stream: "S"}, engine.Settings{Store: "main"}, nil, idle{})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Update(t.Context(), s.Settings(), []byte("changed")); err != nil {
		t.Fatal(err)
	}
	log := stores["main"].log
	log.mu.Lock()
	log.batches = log.batches[:len(log.batches)-1]
	log.mu.Unlock()
	if err := errors.Join(Close(t, e, stores), stores.Close()); !errors.Is(err, ErrDiffers) {
		t.Errorf("closing: %v", err)
	}
}
