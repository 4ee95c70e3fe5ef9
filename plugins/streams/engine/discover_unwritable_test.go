package engine_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/poll"
)

// fullStores have opened on a full disk: their sessions can only read, and cannot sync when they close.
type fullStores struct{ engine.Stores }

func (f fullStores) Open(ctx context.Context, name string) (engine.Session, error) {
	s, err := f.Stores.Open(ctx, name)
	s.Store = fullSession{s.Store}
	s.Opening.Unwritable = storage.ErrFull
	return s, err
}

type fullSession struct{ storage.Store }

func (fullSession) Submit(*storage.Batch, func(error)) error { return storage.ErrStopped }

func (fullSession) Reopen(context.Context) (storage.Opening, error) {
	return storage.Opening{}, storage.ErrFull
}

func (s fullSession) Close(ctx context.Context) (storage.State, error) {
	state, err := s.Store.Close(ctx)
	return state, errors.Join(err, storage.ErrStopped)
}

func TestStreamsAreFoundInAStoreThatCannotBeWritten(t *testing.T) {
	t.Parallel()
	h := build(t, openStore(t, "memory", t.TempDir()), engine.Settings{})
	h.publish("a", "b")
	h.close()
	e, err := engine.Open(t.Context(), engine.Options{Stores: fullStores{h.stores}, Clock: h.clock})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close(context.Background())
	found := e.Recovered()
	if len(found) != 1 || found[0].State().Last != 2 || !errors.Is(found[0].Refusing(), storage.ErrFull) {
		t.Errorf("found %d streams, want one with two messages that refuses more", len(found))
	}
}

// onceFullStores report a full disk when a session opens, until room is set.
type onceFullStores struct {
	*catalogued
	room atomic.Bool
}

func (f *onceFullStores) Open(ctx context.Context, name string) (engine.Session, error) {
	s, err := f.catalogued.Open(ctx, name)
	if !f.room.Load() {
		s.Opening.Unwritable = storage.ErrFull
	}
	return s, err
}

// foundOnAFullDisk prepares a stream in the store "main", and loads it into a new engine while the disk is full. Then
// there is room again.
func foundOnAFullDisk(t *testing.T, prepare func(*engine.Stream)) (*engine.Engine, *engine.Stream) {
	t.Helper()
	stores := &onceFullStores{catalogued: newCatalogued(t)}
	h := build(t, stores.storeSet["main"], engine.Settings{})
	h.publish("a", "b")
	prepare(h.stream)
	if err := h.engine.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	e, err := engine.Open(t.Context(), engine.Options{Stores: stores})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(e.Close(context.Background()), stores.Close()); err != nil {
			t.Error(err)
		}
	})
	stores.room.Store(true)
	return e, e.Recovered()[0]
}

func TestAStreamFoundOnAFullDiskBecomesAReplicaOnceThereIsRoom(t *testing.T) {
	t.Parallel()
	e, s := foundOnAFullDisk(t, func(*engine.Stream) {})
	poll.Until(t, func() error {
		r, err := e.Attach(t.Context(), engine.ReplicaOptions{
			ID: s.ID(), Name: s.Name(), Settings: engine.Settings{Store: "main"},
			Frontend: newFrontend(), Replicator: isolated{},
		})
		if err == nil && r.Stream().State().Messages != 2 {
			t.Errorf("the replica has %+v", r.Stream().State())
		}
		return err
	})
}

func TestAStreamFoundOnAFullDiskContinuesItsMoveOnceThereIsRoom(t *testing.T) {
	t.Parallel()
	_, s := foundOnAFullDisk(t, func(s *engine.Stream) {
		if err := s.MoveTo(t.Context(), "other"); err != nil { // the first engine lacks that store
			t.Fatal(err)
		}
	})
	s.Adopt(newFrontend())
	poll.Until(t, func() error {
		if status := s.MoveStatus(); status.Destination != "" {
			return fmt.Errorf("the move is at %+v", status)
		}
		return nil
	})
}
