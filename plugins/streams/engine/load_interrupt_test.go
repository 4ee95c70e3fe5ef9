package engine_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

// interrupting is stores that end a context at the first read of a checkpoint log.
type interrupting struct {
	storeSet
	cancel context.CancelFunc
}

type interruptingStore struct {
	storage.Store
	cancel context.CancelFunc
}

func (i interrupting) Open(ctx context.Context, name string) (engine.Session, error) {
	s, err := i.storeSet.Open(ctx, name)
	s.Store = interruptingStore{s.Store, i.cancel}
	return s, err
}

func (s interruptingStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if q.Log[len(q.Log)-1] == byte(layout.Checkpoints) {
		s.cancel()
		return context.Canceled
	}
	return s.Store.Read(ctx, q, f)
}

func TestInterruptedLoadDoesNotBlameTheCheckpoint(t *testing.T) {
	t.Parallel()
	stores := storeSet{"main": openStore(t, "memory", "")}
	f := newEventFrontend()
	options := engine.Options{Stores: stores}.OftenCheckpointed()
	e, err := engine.Open(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	name := engine.Name{Kind: "test", Account: "A", Stream: "S"}
	s, err := e.Create(t.Context(), name, engine.Settings{Store: "main"}, nil, f)
	if err != nil {
		t.Fatal(err)
	}
	for range 30 {
		f.publish(t, s, "a", "12345")
	}
	untilCheckpointed(t, f, s, stores)
	if err := enginetest.Close(t, e, stores); err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var said bytes.Buffer
	options.Stores = interrupting{stores, cancel}
	options.Log = slog.New(slog.NewTextHandler(&said, nil))
	e, err = engine.Open(ctx, options)
	if err == nil {
		err = e.Close(t.Context())
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if ctx.Err() == nil || strings.Contains(said.String(), "unusable") {
		t.Errorf("the context ended with %v, and the log says %q", ctx.Err(), said.String())
	}
}

func TestPassingFailureDuringALoadCausesNoRefusedBatch(t *testing.T) {
	eachFailure(t, func(t *testing.T, failing func(*server, func() error) error) {
		s := serverWith(t, engine.Settings{}, "a")
		must(t, s.engine.UnloadStore(t.Context(), "main"))
		var loaded []*engine.Stream
		load := func() (err error) {
			loaded, err = s.engine.LoadStore(t.Context(), "main")
			return err
		}
		if failing(s, load) != nil {
			must(t, load())
		}
		s.adopt(loaded...)
		s.publish("b")
		want(t, "refused batches", s.log.count("was refused"), 0)
		want(t, "messages", messagesOf(t, s.stream), "1:a 2:b")
	})
}
