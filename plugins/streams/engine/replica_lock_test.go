package engine_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// watchedStores calls a function, once that is set, before each write and each read of records or documents.
type watchedStores struct {
	storeSet
	before atomic.Pointer[func()]
}

func (w *watchedStores) Open(ctx context.Context, name string) (engine.Session, error) {
	s, err := w.storeSet.Open(ctx, name)
	s.Store = watchedStore{s.Store, w}
	return s, err
}

func (w *watchedStores) watch() {
	if before := w.before.Load(); before != nil {
		(*before)()
	}
}

type watchedStore struct {
	storage.Store
	stores *watchedStores
}

func (s watchedStore) Submit(b *storage.Batch, done func(error)) error {
	s.stores.watch()
	return s.Store.Submit(b, done)
}

func (s watchedStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	s.stores.watch()
	return s.Store.Read(ctx, q, f)
}

func (s watchedStore) Documents(ctx context.Context, from, to []byte, limit int) ([]storage.Document, error) {
	s.stores.watch()
	return s.Store.Documents(ctx, from, to, limit)
}

// isolated is the replicator of a replica that reaches no other.
type isolated struct{}

var errIsolated = errors.New("no other replica answers")

func (isolated) Propose(_, _ []storage.Op, done func(error)) { done(errIsolated) }
func (isolated) Probe(storage.Op)                            {}
func (isolated) Ask(context.Context, []byte) ([]byte, error) { return nil, errIsolated }

// replicaWithPendingMessage returns a follower whose consumer "c" has not acknowledged its first message.
func replicaWithPendingMessage(t *testing.T) (*engine.Replica, *watchedStores) {
	h := build(t, openStore(t, "memory", t.TempDir()), engine.Settings{})
	h.publish("a", "b")
	h.expect(h.consumer("c", engine.ConsumerSettings{AckWait: time.Hour}), 1, 1)
	if err := h.engine.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	stores := &watchedStores{storeSet: h.stores}
	e, err := engine.Open(t.Context(), engine.Options{Stores: stores, Clock: clocktest.New()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stores.before.Store(nil)
		if err := errors.Join(e.Close(context.Background()), h.stores.Close()); err != nil {
			t.Error(err)
		}
	})
	r, err := e.Attach(t.Context(), engine.ReplicaOptions{
		ID: h.stream.ID(), Name: h.stream.Name(), Settings: engine.Settings{Store: "main"},
		Frontend: h.frontend, Replicator: isolated{},
	})
	if err != nil {
		t.Fatal(err)
	}
	return r, stores
}

func TestStreamAnswersWhileItsReplicaWaitsForTheStore(t *testing.T) {
	t.Parallel()
	for name, use := range map[string]func(context.Context, *engine.Replica) error{
		"keeping an unfinished copy": func(ctx context.Context, r *engine.Replica) error {
			return r.KeepPartial(ctx, engine.Settings{}, nil, func(func([]storage.Op, error) bool) {})
		},
		"reloading": func(ctx context.Context, r *engine.Replica) error { return r.Reload(ctx) },
		"resigning with an unwritten acknowledgement": func(ctx context.Context, r *engine.Replica) error {
			if err := r.Lead(); err != nil {
				return err
			}
			r.Stream().Consumer("c").Acknowledge(engine.Acknowledgement{Kind: engine.Ack, Seq: 1, Position: 1}, nil)
			return r.Resign(ctx)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, stores := replicaWithPendingMessage(t)
			var calls atomic.Int64
			stores.before.Store(new(func() {
				if t.Failed() {
					return
				}
				calls.Add(1)
				answered := make(chan struct{})
				go r.Stream().Held(func(int64) { close(answered) })
				select {
				case <-answered:
				case <-time.After(30 * time.Second):
					t.Error("the stream is locked during a call of its store")
				}
			}))
			if err := use(t.Context(), r); err != nil || calls.Load() == 0 {
				t.Fatalf("after %d calls of the store: %v", calls.Load(), err)
			}
		})
	}
}
