//go:build integration

package enginetest

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/storage-drivers/file"
)

// idle is the front of a stream without messages.
type idle struct{ engine.Frontend }

func (idle) Shrunk(int64) {}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// onFiles opens the store in a folder until the test ends.
func onFiles(t *testing.T, dir string) Shelf {
	stores := Shelf{"main": OpenStore(t, file.Driver{}, fmt.Sprintf(`{"dir": %q}`, dir), slog.New(slog.DiscardHandler))}
	t.Cleanup(func() { check(t, stores.Close()) })
	return stores
}

// forget makes a stream and changes it, and takes the change out of the log.
func forget(t *testing.T, e *engine.Engine, log *commands) {
	s, err := e.Create(t.Context(), engine.Name{Stream: path.Base(t.Name())}, engine.Settings{Store: "main"}, nil, idle{})
	check(t, err)
	check(t, s.Update(t.Context(), s.Settings(), []byte("changed")))
	log.mu.Lock()
	defer log.mu.Unlock()
	log.batches = log.batches[:len(log.batches)-1]
}

func TestMissingCommandIsNoticed(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"empty", "restarted"} {
		t.Run(name, func(t *testing.T) {
			stores := onFiles(t, dir)
			e, err := engine.Open(t.Context(), engine.Options{Stores: stores})
			check(t, err)
			forget(t, e, stores["main"].log)
			if err := Close(t, e, stores); !errors.Is(err, ErrDiffers) {
				t.Errorf("closing: %v", err)
			}
		})
	}
	t.Run("program", func(t *testing.T) {
		e, err := Open(t.Context(), engine.Options{Stores: onFiles(t, dir)})
		check(t, err)
		forget(t, e.Engine, e.stores.logs["main"])
		defer func() {
			if err, _ := recover().(error); !errors.Is(err, ErrDiffers) {
				t.Errorf("closing: %v", err)
			}
		}()
		check(t, e.Close(t.Context()))
	})
}

func TestStreamThatWasAReplicaIsReplayed(t *testing.T) {
	stores := onFiles(t, t.TempDir())
	e, err := engine.Open(t.Context(), engine.Options{Stores: stores})
	check(t, err)
	r, err := e.Attach(t.Context(), engine.ReplicaOptions{
		ID: [15]byte{1}, Name: engine.Name{Stream: "S"}, Settings: engine.Settings{Store: "main"}, Founder: true,
		Frontend: idle{}, Replicator: cutOff{},
	})
	check(t, err)
	s, err := r.Localize(t.Context())
	check(t, err)
	s.Adopt(idle{})
	check(t, s.Update(t.Context(), s.Settings(), []byte("changed")))
	check(t, Close(t, e, stores))
	if h := stores["main"].log.histories()[s.ID()]; h.unreplicated || len(h.steps) == 0 {
		t.Errorf("no follower has checked the change: %+v", h)
	}
}
