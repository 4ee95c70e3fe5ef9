package engine_test

import (
	"context"
	"errors"
	"testing"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/sdk/storage"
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
