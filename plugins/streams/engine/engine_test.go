package engine_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

type storeSet = enginetest.Shelf

// openStore opens a store of a driver by its name. What the file driver writes is in dir.
func openStore(t testing.TB, driver, dir string) *enginetest.Store {
	t.Helper()
	if driver == "file" {
		return openDriver(t, file.Driver{}, fmt.Sprintf(`{"dir": %q}`, dir))
	}
	return openDriver(t, memory.Driver{}, "{}")
}

func openDriver(t testing.TB, driver storage.Driver, text string) *enginetest.Store {
	t.Helper()
	return enginetest.OpenStore(t, driver, text, slog.New(slog.DiscardHandler))
}

// frontend collects what it is given back.
type frontend struct{ settled chan *engine.Batch }

func newFrontend() *frontend { return &frontend{make(chan *engine.Batch, 1000)} }

func (*frontend) Admit(_, _ int64) error { return nil }
func (f *frontend) Settled(batches []*engine.Batch) {
	for _, b := range batches {
		f.settled <- b
	}
}
func (*frontend) Marker(_, _ []byte) ([]byte, bool)      { return nil, false }
func (*frontend) Shrunk(int64)                           {}
func (*frontend) Ready(*engine.Consumer, *runqueue.Turn) {}
func (*frontend) Happened(engine.Event)                  {}

// publish appends a message and waits for it.
func (f *frontend) publish(t testing.TB, s *engine.Stream, subject, body string) uint64 {
	t.Helper()
	b := new(engine.Batch)
	b.Add([]byte(subject), nil, []byte(body), nil)
	s.Append(b)
	b = <-f.settled
	if err := b.Messages[0].Outcome.Err; err != nil {
		t.Fatal(err)
	}
	return b.Messages[0].Outcome.Seq
}

func TestStream(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"memory", "file"} {
		t.Run(driver, func(t *testing.T) {
			ctx := context.Background()
			dir := t.TempDir()
			stores := storeSet{"main": openStore(t, driver, dir)}
			e, err := engine.Open(ctx, engine.Options{Stores: stores}.OftenCheckpointed())
			if err != nil {
				t.Fatal(err)
			}
			f := newFrontend()
			s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"}, engine.Settings{Store: "main"}, []byte("config"), f)
			if err != nil {
				t.Fatal(err)
			}
			for i := range 10 {
				if seq := f.publish(t, s, fmt.Sprint("a.", i%3), fmt.Sprint("body ", i+1)); seq != uint64(i+1) {
					t.Fatalf("message %d has sequence %d", i+1, seq)
				}
			}
			if err := s.Remove(ctx, 10, false); err != nil {
				t.Fatal(err)
			}
			if err := s.Remove(ctx, 10, false); !errors.Is(err, engine.ErrNotFound) {
				t.Fatalf("removed twice: %v", err)
			}
			if n, err := s.Purge(ctx, engine.Purge{Filter: "a.1", Keep: 1}); n != 2 || err != nil {
				t.Fatalf("purged %d, %v", n, err)
			}
			check := func(s *engine.Stream) {
				t.Helper()
				state := s.State()
				state.LastTime = 0
				if want := (engine.State{Messages: 7, Bytes: 7 * (3 + 6), First: 1, Last: 10, Subjects: 3}); state != want {
					t.Errorf("%+v, want %+v", state, want)
				}
				var page storage.Frame
				for _, q := range []struct {
					engine.Lookup
					want string
				}{
					{engine.Lookup{Seq: 3}, "body 3"},
					{engine.Lookup{Seq: 10}, ""},
					{engine.Lookup{Select: engine.Latest, Filters: []string{"a.0"}}, "body 7"},
					{engine.Lookup{Select: engine.Latest, Filters: []string{"a.*"}}, "body 9"},
					{engine.Lookup{Select: engine.From, Seq: 2, Filters: []string{"a.1"}}, "body 8"},
					{engine.Lookup{Select: engine.From, Seq: 10}, ""},
				} {
					_, err := s.Get(ctx, &q.Lookup, &page)
					if q.want == "" {
						if !errors.Is(err, engine.ErrNotFound) {
							t.Errorf("%+v: %v", q.Lookup, err)
						}
						continue
					}
					if err != nil || string(page.Records[0].Payload) != q.want {
						t.Errorf("%+v: %+v, %v, want %q", q.Lookup, page.Records, err, q.want)
					}
				}
			}
			check(s)
			if err := enginetest.Close(t, e, stores); err != nil {
				t.Fatal(err)
			}
			if driver == "file" {
				if _, err := stores["main"].Close(ctx); err != nil {
					t.Fatal(err)
				}
				stores["main"] = openStore(t, driver, dir)
			}
			if e, err = engine.Open(ctx, engine.Options{Stores: stores}.OftenCheckpointed()); err != nil {
				t.Fatal(err)
			}
			s = e.Recovered()[0]
			s.Adopt(f)
			check(s)
			if seq := f.publish(t, s, "b", "after"); seq != 11 {
				t.Errorf("after the restart comes %d", seq)
			}
			if err := enginetest.Close(t, e, stores); err != nil {
				t.Fatal(err)
			}
			if _, err := stores["main"].Close(ctx); err != nil {
				t.Fatal(err)
			}
		})
	}
}
