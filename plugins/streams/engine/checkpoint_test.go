package engine_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

// counting is stores that count the messages that are read.
type counting struct {
	storeSet
	messages int
}

type countingStore struct {
	storage.Store
	counting *counting
}

func (c *counting) Open(ctx context.Context, name string) (engine.Session, error) {
	s, err := c.storeSet.Open(ctx, name)
	s.Store = &countingStore{s.Store, c}
	return s, err
}

func (s *countingStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	err := s.Store.Read(ctx, q, f)
	if q.Log[len(q.Log)-1] == 1 {
		s.counting.messages += len(f.Records)
	}
	return err
}

// A restart reads only what came behind the last checkpoint, whether the server ended in good order or not.
func TestRestartReadsFewMessages(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	for _, c := range []struct {
		name string
		stop func(*fixture)
		most int
	}{
		{"in good order", (*fixture).close, 1 << 10},
		{"killed", func(h *fixture) {
			h.faults.cut.Store(true)
			_ = h.engine.Close(ctx) // it cannot write any more
		}, 1 << 12},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := &fixture{TB: t, stores: storeSet{"main": openStore(t, "file", t.TempDir())}, frontend: newEventFrontend()}
			h.faults = &faultyStores{storeSet: h.stores}
			var err error
			if h.engine, err = engine.Open(ctx, engine.Options{Stores: h.faults}); err != nil {
				t.Fatal(err)
			}
			s, err := h.engine.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"}, engine.Settings{Store: "main", MaxPerSubject: 2}, nil, h.frontend)
			if err != nil {
				t.Fatal(err)
			}
			for turn := range 30 {
				b := new(engine.Batch)
				for i := range 1000 {
					b.Add(fmt.Append(nil, "a.", (turn*1000+i)*7%13_000), nil, []byte("body"), nil)
				}
				s.Append(b)
				<-h.frontend.settled
			}
			untilCheckpointed(t, h.frontend, s, h.stores)
			lived := s.Digest()
			c.stop(h)
			stores := &counting{storeSet: h.stores}
			e, err := engine.Open(ctx, engine.Options{Stores: stores})
			if err != nil {
				t.Fatal(err)
			}
			if again := e.Recovered()[0].Digest(); again != lived {
				t.Error("the stream is another one")
			}
			if stores.messages > c.most {
				t.Errorf("%d messages were read, want no more than %d", stores.messages, c.most)
			}
			if err := errors.Join(enginetest.Close(t, e, stores), h.stores.Close()); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// A checkpoint that does not tell what the stream holds is worth nothing: the messages are.
func TestMismatchedCheckpointsAreDropped(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	for name, spoil := range map[string]func(messages, checkpoints storage.LogInfo) []storage.Op{
		"missing": func(_, c storage.LogInfo) []storage.Op { return []storage.Op{{Kind: storage.Drop, Log: c.ID}} },
		"malformed": func(_, c storage.LogInfo) []storage.Op {
			return []storage.Op{{Kind: storage.Append, Log: c.ID, Records: []storage.Record{{Seq: c.Last + 1, Payload: []byte("nonsense")}}}}
		},
		"without its end": func(_, c storage.LogInfo) []storage.Op {
			return []storage.Op{{Kind: storage.TruncateAfter, Log: c.ID, Seq: c.Last - 3}}
		},
		"without its beginning": func(_, c storage.LogInfo) []storage.Op {
			return []storage.Op{{Kind: storage.TruncateBefore, Log: c.ID, Seq: c.First + 1}}
		},
		"messages were removed": func(m, _ storage.LogInfo) []storage.Op {
			return []storage.Op{{Kind: storage.Remove, Log: m.ID, Ranges: []storage.Range{{First: m.First + 2, Last: m.First + 3}}}}
		},
		"messages were lost": func(m, _ storage.LogInfo) []storage.Op {
			return []storage.Op{{Kind: storage.TruncateAfter, Log: m.ID, Seq: m.Last - 5}}
		},
		"other messages": func(m, _ storage.LogInfo) []storage.Op {
			last := storage.Record{Seq: m.Last, Subject: []byte("x.9"), Payload: []byte("12345")}
			return []storage.Op{{Kind: storage.TruncateAfter, Log: m.ID, Seq: m.Last - 1}, {Kind: storage.Append, Log: m.ID, Records: []storage.Record{last}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			stores := storeSet{"main": openStore(t, "memory", "")}
			f := newEventFrontend()
			e, err := engine.Open(ctx, engine.Options{Stores: stores}.OftenCheckpointed())
			if err != nil {
				t.Fatal(err)
			}
			s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"}, engine.Settings{Store: "main"}, nil, f)
			if err != nil {
				t.Fatal(err)
			}
			for i := range 30 {
				f.publish(t, s, fmt.Sprint("a.", i%7), "12345")
				if i%3 == 2 {
					if err := s.Remove(ctx, uint64(i), false); err != nil {
						t.Fatal(err)
					}
				}
			}
			untilCheckpointed(t, f, s, stores)
			if err := enginetest.Close(t, e, stores); err != nil {
				t.Fatal(err)
			}
			change(t, stores, spoil)
			want := contentsOf(t, stores)
			for range 2 { // what comes after it is remembered as well as ever
				var said bytes.Buffer
				o := engine.Options{Stores: stores}.OftenCheckpointed()
				o.Log = slog.New(slog.NewTextHandler(&said, nil))
				if e, err = engine.Open(ctx, o); err != nil {
					t.Fatal(err)
				}
				s = e.Recovered()[0]
				s.Adopt(f)
				if got := contentsKnown(t, s); got != want {
					t.Errorf("the stream has %s, want %s\n%s", got, want, &said)
				}
				f.publish(t, s, "b", "more")
				if err := s.Remove(ctx, s.State().First, false); err != nil {
					t.Fatal(err)
				}
				if err := enginetest.Close(t, e, stores); err != nil {
					t.Fatal(err)
				}
				want = contentsOf(t, stores)
			}
		})
	}
}

// untilCheckpointed publishes until the only stream has a log of checkpoints: it is begun aside.
func untilCheckpointed(t *testing.T, f *eventFrontend, s *engine.Stream, stores storeSet) {
	t.Helper()
	for {
		f.publish(t, s, "a", "12345")
		logs, err := stores["main"].Logs(context.Background(), storage.LogID{}, 10)
		if err != nil {
			t.Fatal(err)
		}
		if len(logs) == 4 {
			return
		}
	}
}

// change does something to the logs of the only stream behind its back.
func change(t *testing.T, stores storeSet, how func(messages, checkpoints storage.LogInfo) []storage.Op) {
	t.Helper()
	ctx := context.Background()
	session, opening := stores["main"].Session()
	logs, err := session.Logs(ctx, storage.LogID{}, 10)
	if err != nil || len(logs) != 4 {
		t.Fatalf("%d logs, %v", len(logs), err)
	}
	failed := make(chan error, 1)
	if err := session.Submit(&storage.Batch{Epoch: opening.Epoch, Number: 1, Ops: how(logs[0], logs[3])}, func(err error) { failed <- err }); err != nil {
		t.Fatal(err)
	}
	if _, err := session.Close(ctx); err != nil {
		t.Fatal(err)
	}
	if err := <-failed; err != nil {
		t.Fatal(err)
	}
}

// contentsOf is what the log of messages has.
func contentsOf(t *testing.T, stores storeSet) string {
	t.Helper()
	ctx := context.Background()
	logs, err := stores["main"].Logs(ctx, storage.LogID{}, 1)
	if err != nil {
		t.Fatal(err)
	}
	session, _ := stores["main"].Session()
	defer func() { _, _ = session.Close(ctx) }()
	var all strings.Builder
	if err := storage.EachRecord(ctx, session, logs[0].ID, storage.Range{First: 1}, func(page []storage.Record) error {
		for i := range page {
			fmt.Fprintf(&all, "%d %s, ", page[i].Seq, page[i].Subject)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return all.String()
}

// contentsKnown is the same as the stream knows it.
func contentsKnown(t *testing.T, s *engine.Stream) string {
	t.Helper()
	var all strings.Builder
	s.Messages(func(seq uint64, subject []byte) { fmt.Fprintf(&all, "%d %s, ", seq, subject) })
	return all.String()
}

// The log of checkpoints does not grow for ever, though the oldest of what it tells still counts.
func TestCheckpointsStayShort(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	stores := storeSet{"main": openStore(t, "memory", "")}
	e, err := engine.Open(ctx, engine.Options{Stores: stores}.OftenCheckpointed().WithoutPages())
	if err != nil {
		t.Fatal(err)
	}
	f := newEventFrontend()
	s, err := e.Create(ctx, engine.Name{Kind: "test", Account: "A", Stream: "S"}, engine.Settings{Store: "main", MaxPerSubject: 1}, nil, f)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 2000 { // two pages of names
		f.publish(t, s, fmt.Sprint("stays.", i), "")
	}
	untilCheckpointed(t, f, s, stores)
	for i := range 30_000 {
		f.publish(t, s, fmt.Sprint("a.", i%50), "")
	}
	logs, err := stores["main"].Logs(ctx, storage.LogID{}, 10)
	if err != nil {
		t.Fatal(err)
	}
	if l := logs[3]; l.First == 1 || l.Bytes > 200_000 {
		t.Errorf("the log has %d bytes and begins at %d", l.Bytes, l.First)
	}
	checkDigests(t, e, stores)
}
