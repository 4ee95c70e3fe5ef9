package rowtest

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

// RoundTrips counts how often a commit waits for the server, which listens on a Unix socket.
func (s Subject) RoundTrips(t *testing.T, socket string) {
	dir, err := os.MkdirTemp("", "trips") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	trips := countRoundTrips(t, filepath.Join(dir, filepath.Base(socket)), socket)
	store, opening := s.Open(t, strings.Replace(s.Settings(t), filepath.Dir(socket), dir, 1))
	defer store.Close(context.Background())
	w := NewWriter(store, opening, 0)
	w.Must(t, Create(logA), w.Append(logA, 2, 100))
	w.Must(t, truncation(storage.TruncateBefore, 2)) // all statements are prepared now
	require := func(what string, want int64, ops ...storage.Op) {
		before := trips.Load()
		w.Must(t, ops...)
		if got := trips.Load() - before; got != want {
			t.Errorf("%s takes %d round trips, want %d", what, got, want)
		}
	}
	require("an append", 1, w.Append(logA, 1, 100))
	require("an append of several records", 1, w.Append(logA, 13, 100))
	require("an append at a limit", 3, w.Append(logA, 1, 100), truncation(storage.TruncateBefore, 3))
	for _, size := range []int{5, 50} {
		manyRoundTrips(t, store, w, size, trips)
	}
}

// manyRoundTrips requires that the round trips of a commit or a read do not depend on how much it names.
func manyRoundTrips(t *testing.T, store storage.Store, w *Writer, size int, trips *atomic.Int64) {
	require := func(what string, want int64, do func(round uint64)) {
		do(0) // prepares the statements
		before := trips.Load()
		do(1)
		if got := trips.Load() - before; got > want {
			t.Errorf("%s, at size %d: %d round trips, want %d", what, size, got, want)
		}
	}
	firsts := make(map[storage.LogID]uint64)
	for i := range size {
		log := storage.LogID{0xee, byte(size), byte(i)}
		firsts[log] = w.Seq + 1
		w.Must(t, Create(log), w.Append(log, 3, 10))
	}
	require("logs at their limits", 3, func(round uint64) {
		var ops []storage.Op
		for log, first := range firsts {
			ops = append(ops, storage.Op{Kind: storage.TruncateBefore, Log: log, Seq: first + round + 1})
		}
		w.Must(t, ops...)
	})
	first := w.Seq + 1
	w.Must(t, w.Append(logA, 20*size, 10))
	require("a list of records", 2, func(uint64) { // one may be a ping
		q := storage.Query{Log: logA}
		for seq := first; seq <= w.Seq; seq += 2 {
			q.Seqs = append(q.Seqs, seq)
		}
		var f storage.Frame
		if err := store.Read(t.Context(), &q, &f); err != nil || len(f.Records) != len(q.Seqs) {
			t.Errorf("read %d of %d records: %v", len(f.Records), len(q.Seqs), err)
		}
	})
	require("scattered removals", 2, func(round uint64) {
		op := storage.Op{Kind: storage.Remove, Log: logA}
		for seq := first + 10*round; seq <= w.Seq; seq += 20 {
			op.Ranges = append(op.Ranges,
				storage.Range{First: seq, Last: seq}, storage.Range{First: seq + 2, Last: seq + 3})
		}
		w.Must(t, op)
	})
}

// Link is a relay in front of the database, whose round trip takes more than a millisecond.
type Link interface {
	Redirect(dsn string) string
	Connections() int64
}

// AbandonedReads requires that readers who give up on a healthy database cost no connection.
func (s Subject) AbandonedReads(t *testing.T, link Link) {
	store, opening := s.Open(t, link.Redirect(s.Settings(t)))
	defer store.Close(context.Background())
	w := NewWriter(store, opening, 0)
	w.Must(t, Create(logA), w.Append(logA, 2, 100))
	before := link.Connections()
	for range 20 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		_ = store.Read(ctx, &storage.Query{Log: logA}, new(storage.Frame)) // either result is right
		cancel()
		if err := store.Read(t.Context(), &storage.Query{Log: logA}, new(storage.Frame)); err != nil {
			t.Fatal(err)
		}
	}
	if opened := link.Connections() - before; opened > 4 {
		t.Errorf("20 abandoned reads have opened %d connections, more than the readers have", opened)
	}
}

// countRoundTrips forwards connections, and counts how often a client writes after it has been answered.
func countRoundTrips(t *testing.T, from, to string) *atomic.Int64 {
	listener, err := net.Listen("unix", from)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	trips := new(atomic.Int64)
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go forwardCounting(client, to, trips)
		}
	}()
	return trips
}

func forwardCounting(client net.Conn, to string, trips *atomic.Int64) {
	defer client.Close()
	server, err := net.Dial("unix", to)
	if err != nil {
		return
	}
	defer server.Close()
	var answered atomic.Int64 // 1 if the server was the last to write
	go func() { _, _ = io.Copy(client, io.TeeReader(server, onWrite(func() { answered.Store(1) }))) }()
	_, _ = io.Copy(server, io.TeeReader(client, onWrite(func() { trips.Add(answered.Swap(0)) })))
}

// onWrite is a writer that only calls a function.
type onWrite func()

func (f onWrite) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

// Fence requires that nothing is stored behind a fence that fails, although the commit has been sent with it.
func (s Subject) Fence(t *testing.T) {
	const takeover = "UPDATE {store} SET epoch = epoch + 1, holder = 'another'"
	for name, c := range map[string]struct {
		change string
		size   int
		more   []storage.Op
	}{
		"a takeover":                  {change: takeover},
		"a takeover and a large row":  {change: takeover, size: 1 << 20},
		"a takeover and a removal":    {change: takeover, more: []storage.Op{scattered(1, 1, 1, 1)}},
		"a takeover and a refusal":    {change: takeover, more: []storage.Op{Create(logA)}},
		"a database that has gone on": {change: "UPDATE {store} SET batch = 7"},
		"a deleted row":               {change: "DELETE FROM {store}"},
	} {
		t.Run(name, func(t *testing.T) {
			settings := s.Settings(t)
			store, opening := s.Open(t, settings)
			defer store.Close(context.Background())
			w := NewWriter(store, opening, 0)
			w.Must(t, Create(logA), w.Append(logA, 1, 10))
			s.Execute(t, settings, c.change)
			err := w.Try(append(c.more, w.Append(logA, 2, c.size))...)
			if err == nil || errors.Is(err, storage.ErrFenced) != (c.change == takeover) {
				t.Errorf("the write has ended with %v", err)
			}
			if rows := s.Count(t, settings, "{records}"); rows != 1 {
				t.Errorf("%d rows, want 1", rows)
			}
		})
	}
}
