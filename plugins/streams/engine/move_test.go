package engine_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// catalogued is stores with a catalogue. They take no more batches after a number of them.
type catalogued struct {
	storeSet
	mu    sync.Mutex
	where map[storage.LogID]string
	left  atomic.Int64
}

func newCatalogued(t *testing.T) *catalogued {
	c := &catalogued{storeSet: storeSet{"main": openStore(t, "memory", ""), "other": openStore(t, "memory", "")}, where: make(map[storage.LogID]string)}
	c.left.Store(1 << 40)
	return c
}

var errCutOff = errors.New("cut off")

func (c *catalogued) Place(id storage.LogID, store, _ string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.left.Add(-1) < 0 {
		return errCutOff
	}
	c.where[id] = store
	return nil
}

func (c *catalogued) Where(id storage.LogID) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.where[id]
}

func (c *catalogued) Open(ctx context.Context, name string) (engine.Session, error) {
	s, err := c.storeSet.Open(ctx, name)
	s.Store = &cataloguedStore{s.Store, c}
	return s, err
}

type cataloguedStore struct {
	storage.Store
	stores *catalogued
}

func (s *cataloguedStore) Submit(b *storage.Batch, done func(error)) error {
	if s.stores.left.Add(-1) < 0 {
		return errCutOff
	}
	return s.Store.Submit(b, done)
}

func (s *cataloguedStore) Reopen(ctx context.Context) (storage.Opening, error) {
	if s.stores.left.Load() < 0 {
		return storage.Opening{}, errCutOff
	}
	return s.Store.Reopen(ctx)
}

// logs counts those of each store.
func (c *catalogued) logs(t *testing.T) map[string]int {
	t.Helper()
	all := make(map[string]int)
	for name, s := range c.storeSet {
		logs, err := s.Logs(context.Background(), storage.LogID{}, 100)
		if err != nil {
			t.Fatal(err)
		}
		all[name] = len(logs)
	}
	return all
}

// A stream moves to another store and back while it is published to and consumed, and nobody notices.
func TestMove(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	stores := newCatalogued(t)
	e, err := engine.Open(ctx, engine.Options{Stores: stores}.OftenCheckpointed())
	if err != nil {
		t.Fatal(err)
	}
	f := newFrontend()
	settings := engine.Settings{Store: "main", MaxPerSubject: 20, Duplicates: time.Hour}
	s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"}, settings, nil, f)
	if err != nil {
		t.Fatal(err)
	}
	c, err := s.AddConsumer(ctx, "c", engine.ConsumerSettings{AckWait: time.Hour}, nil)
	if err != nil {
		t.Fatal(err)
	}
	var page engine.Page
	taken := uint64(0)
	work := func() {
		seq := f.publish(t, s, fmt.Sprint("a.", s.State().Last%7), "body")
		if err := c.Fetch(ctx, 10, &page); err != nil {
			t.Fatal(err)
		}
		for _, d := range page.Deliveries {
			if taken++; d.Seq != taken || d.Attempts != 1 {
				t.Fatalf("message %d comes for the %dth time, want %d", d.Seq, d.Attempts, taken)
			}
			c.Acknowledge(engine.Acknowledgement{Seq: d.Seq}, nil)
		}
		if taken != seq {
			t.Fatalf("%d were taken after %d", taken, seq)
		}
	}
	for range 300 {
		work()
	}
	for _, to := range []string{"other", "main", "other"} {
		settings.Store = to
		if err := s.Update(ctx, settings, nil); err != nil {
			t.Fatal(err)
		}
		for s.Settings().Store != to {
			work()
		}
		for range 50 {
			work()
		}
	}
	if o := s.State(); o.Messages != 140 {
		t.Errorf("%+v", o)
	}
	settings.Store = "nowhere"
	if err := s.Update(ctx, settings, nil); err == nil {
		t.Error("a stream moves to a store that there is not")
	}
	checkDigests(t, e, stores)
	if logs := stores.logs(t); logs["main"] != 0 || logs["other"] == 0 {
		t.Errorf("logs: %v", logs)
	}
}

// A move that is interrupted, wherever that is, leaves the stream whole in one of the stores. It is finished after the start.
func TestInterruptedMoves(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	places := make(map[string]bool)
	for after := int64(1); after < 25; after++ {
		stores := newCatalogued(t)
		e, err := engine.Open(ctx, engine.Options{Stores: stores})
		if err != nil {
			t.Fatal(err)
		}
		f := newFrontend()
		s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"}, engine.Settings{Store: "main"}, nil, f)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.AddConsumer(ctx, "c", engine.ConsumerSettings{AckWait: time.Hour}, nil); err != nil {
			t.Fatal(err)
		}
		for range 10 {
			f.publish(t, s, "a", "body")
		}
		want := s.State()
		stores.left.Store(after)
		_ = s.Update(ctx, engine.Settings{Store: "other"}, nil) // it may be cut off already
		for stores.left.Load() >= 0 && s.Settings().Store == "main" {
			time.Sleep(time.Millisecond) // until it has moved or is cut off
		}
		_ = e.Close(ctx) // likewise
		stores.left.Store(1 << 40)
		if e, err = engine.Open(ctx, engine.Options{Stores: stores}); err != nil {
			t.Fatal(err)
		}
		if found := e.Recovered(); len(found) != 1 || found[0].State() != want || found[0].Consumer("c") == nil {
			t.Fatalf("cut off after %d batches: %d streams", after, len(found))
		}
		s = e.Recovered()[0]
		places[s.Settings().Store] = true
		if logs := stores.logs(t); logs["main"]+logs["other"] != 3 {
			t.Errorf("cut off after %d batches: logs %v", after, logs)
		}
		s.Adopt(f)
		f.publish(t, s, "a", "body")
		if after <= 2 { // perhaps it was cut off before it was told to move
			if err := s.Update(ctx, engine.Settings{Store: "other"}, nil); err != nil {
				t.Fatal(err)
			}
		}
		for s.Settings().Store != "other" {
			time.Sleep(time.Millisecond) // until it has moved
		}
		checkDigests(t, e, stores)
	}
	if len(places) != 2 {
		t.Errorf("all were found in %v", places)
	}
}
