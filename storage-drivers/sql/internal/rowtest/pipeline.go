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
