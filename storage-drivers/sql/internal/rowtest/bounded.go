package rowtest

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
)

// backgroundTimeout is how long background work may take.
const backgroundTimeout = 5 * time.Minute

// Removals tests removals that are too large for one transaction. Five rounds of history include every kind.
func (s Subject) Removals(t *testing.T, rounds int) {
	t.Run("random histories", func(t *testing.T) { s.largeHistories(t, rounds) })
	t.Run("a removal whose rows cannot be deleted yet", s.blockedRemoval)
	t.Run("a damaged row of the table removals", s.damagedTask)
}

// awaitRows waits until the background has left only so many rows in the table of records.
func (s Subject) awaitRows(t testing.TB, settings string, want int) {
	t.Helper()
	for deadline := time.Now().Add(backgroundTimeout); s.Count(t, settings,
		"{removals}") > 0; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the removals do not finish")
		}
	}
	if got := s.Count(t, settings, "{records}"); got != want {
		t.Errorf("%d rows are left, want %d", got, want)
	}
}

// modelled is a store and what it must hold.
type modelled struct {
	Subject
	*Writer
	t        *testing.T
	settings string
	model    *storagetest.Model
}

func (s Subject) modelled(t *testing.T) *modelled {
	m := &modelled{Subject: s, t: t, settings: s.Settings(t), model: storagetest.NewModel()}
	store, opening := s.Open(t, m.settings)
	m.Writer = NewWriter(store, opening, 0)
	t.Cleanup(func() { _, _ = m.Store.Close(context.Background()) })
	m.do(Create(logA))
	return m
}

func (m *modelled) do(ops ...storage.Op) {
	m.t.Helper()
	if err := m.model.Apply(&storage.Batch{Ops: ops}, storage.Limits{}); err != nil {
		m.t.Fatal(err)
	}
	m.Must(m.t, ops...)
}

func (m *modelled) compare() {
	m.t.Helper()
	if err := m.model.Compare(m.t.Context(), m.Store); err != nil {
		m.t.Fatal(err)
	}
}

// restart closes and reopens the store, and compares its reported state.
func (m *modelled) restart() {
	m.t.Helper()
	closed, err := m.Store.Close(m.t.Context())
	store, opening := m.Open(m.t, m.settings)
	m.Writer = NewWriter(store, opening, m.Seq)
	want := m.model.State()
	want.Epoch, want.Number = closed.Epoch, closed.Number
	if err != nil || closed != want || opening.Previous != want {
		m.t.Fatalf("closed with %+v (%v) and opened with %+v, want %+v", closed, err, opening.Previous, want)
	}
}

// scattered removes a run of length records out of every step.
func scattered(first, last, step, length uint64) storage.Op {
	op := storage.Op{Kind: storage.Remove, Log: logA}
	for ; first <= last; first += step {
		op.Ranges = append(op.Ranges, storage.Range{First: first, Last: first + length - 1})
	}
	return op
}

func truncation(kind storage.OpKind, seq uint64) storage.Op {
	return storage.Op{Kind: kind, Log: logA, Seq: seq}
}

// largeHistories mixes large removals of all kinds, while the background works at those before.
func (s Subject) largeHistories(t *testing.T, rounds int) {
	m, random := s.modelled(t), rand.New(rand.NewPCG(1, 2))
	for round := range rounds {
		m.do(m.Append(logA, 7000, 10))
		first := m.Seq - 6999
		m.do([]storage.Op{
			scattered(first+10, m.Seq-10, 3, 1),
			truncation(storage.TruncateBefore, m.Seq-1500),
			scattered(first+1, m.Seq-10, 7, 4),
			scattered(first+100, first+100, 1, 6500),
		}[round%4], scattered(first, m.Seq, 11, 1))
		switch round {
		case 1, 6:
			m.Seq -= 100 + random.Uint64N(2000)
			m.do(truncation(storage.TruncateAfter, m.Seq), m.Append(logA, 50, 10))
		case 2:
			m.do(truncation(storage.TruncateBefore, m.Seq+1), m.Append(logA, 50, 10))
		case 3:
			m.restart()
		case 4:
			m.do(storage.Op{Kind: storage.Drop, Log: logA}, Create(logA))
		}
		m.compare()
	}
	s.awaitRows(t, m.settings, int(m.model.State().Records))
	m.compare()
	expectDamaged(t, m.Store)
}

// blockedRemoval keeps the background from deleting, so that all that follows meets the hidden rows.
func (s Subject) blockedRemoval(t *testing.T) {
	m := s.modelled(t)
	m.do(m.Append(logA, 15_000, 10), m.Append(logA, 20, 100_000))
	s.Execute(t, m.settings, s.KeepRows...)
	m.do(truncation(storage.TruncateBefore, 5000), scattered(5001, 5001, 1, 4500))
	m.do(scattered(9600, 9600, 1, 5405))
	for range 2 {
		m.compare()
		for _, q := range []storage.Query{
			{Reverse: true}, {From: 4000, To: 9700, MaxRecords: 7}, {Reverse: true, To: 6000}, {MaxBytes: 1000},
			{Seqs: []uint64{15_020, 3, 5000, 5001, 9599, 9600, 15_004, 15_005}},
		} {
			q.Log, q.Fields = logA, storage.AllFields
			got, err := storagetest.Records(t.Context(), m.Store, q)
			want := m.model.Logs[logA].Answer(&q)
			if err != nil || !slices.EqualFunc(got, want, func(a, b storage.Record) bool { return a.Sum == b.Sum }) {
				t.Fatalf("%+v: %d records (%v), want %d", q, len(got), err, len(want))
			}
		}
		if n := s.Count(t, m.settings, "{messages} WHERE seq < 5000"); n > 0 {
			t.Errorf("the view shows %d purged messages", n)
		}
		expectDamaged(t, m.Store)
		m.do(m.Append(logA, 1, 10)) // the failures in the background do not stop the store
		m.restart()
	}
	s.Execute(t, m.settings, s.FreeRows...)
	m.restart()
	s.awaitRows(t, m.settings, int(m.model.State().Records))
	m.compare()
}

func (s Subject) damagedTask(t *testing.T) {
	settings := s.Settings(t)
	store, opening := s.Open(t, settings)
	w := NewWriter(store, opening, 0)
	w.Must(t, Create(logA), w.Append(logA, 5000, 1))
	s.Execute(t, settings, s.KeepRows...)
	w.Must(t, storage.Op{Kind: storage.Drop, Log: logA})
	if _, err := store.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.Execute(t, settings, append(slices.Clone(s.FreeRows), "UPDATE {removals} SET log = log + 1")...)
	if _, _, err := s.open(t, settings); err == nil || !strings.Contains(err.Error(), "removals, log = 2") {
		t.Errorf("opened: %v", err)
	}
}

// BenchmarkPurge removes a large log in several ways, and reports the longest that a writer of another log has waited.
func (s Subject) BenchmarkPurge(b *testing.B) {
	const rows = 1_500_000
	other := storage.LogID{15: 2}
	for _, c := range []struct {
		name string
		op   storage.Op
		left int
	}{
		{"all", truncation(storage.TruncateBefore, rows+1), 0},
		{"all but ten", truncation(storage.TruncateBefore, rows-9), 10},
		{"every second", scattered(2, rows, 2, 1), rows / 2},
	} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				settings := s.Settings(b)
				store, opening := s.Open(b, settings)
				w := NewWriter(store, opening, 0)
				for w.Must(b, Create(logA), Create(other)); w.Seq < rows; {
					w.Must(b, w.Append(logA, 5000, rowSize))
				}
				began := time.Now()
				w.Must(b, c.op)
				longest, written := time.Since(began), 0
				for ; written%20 > 0 || s.Count(b, settings, "{removals}") > 0; written++ {
					asked := time.Now()
					w.Must(b, w.Append(other, 1, rowSize))
					longest = max(longest, time.Since(asked))
					time.Sleep(10 * time.Millisecond)
				}
				b.ReportMetric(time.Since(began).Seconds(), "s-to-finish")
				b.ReportMetric(float64(longest.Milliseconds()), "longest-wait-ms")
				s.awaitRows(b, settings, c.left+written)
				if _, err := store.Close(b.Context()); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// meter relays connections from one unix socket to another, and counts the bytes that come back.
func meter(t *testing.T, from, to string) *atomic.Int64 {
	listener, err := net.Listen("unix", from)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	received := new(atomic.Int64)
	relay := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("unix", to)
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(server, client)
			_ = server.Close()
		}()
		_, _ = io.Copy(client, countedReader{server, received})
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go relay(client)
		}
	}()
	return received
}

type countedReader struct {
	io.Reader
	bytes *atomic.Int64
}

func (r countedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.bytes.Add(int64(n))
	return n, err
}

// Transfers counts what a database server sends for reads. socket is the path of its unix socket, whose directory the
// settings name.
func (s Subject) Transfers(t *testing.T, socket string) {
	settings := s.Settings(t)
	dir, err := os.MkdirTemp("", "meter") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	received := meter(t, filepath.Join(dir, filepath.Base(socket)), socket)
	store, opening := s.Open(t, strings.ReplaceAll(settings, filepath.Dir(socket), dir))
	defer store.Close(context.Background())
	w := NewWriter(store, opening, 0)
	for i, sizes := range [][]int{{1 << 20}, {600 << 10}, {20 << 10}, {200}, {1 << 20, 300, 300, 300}} {
		log, total := storage.LogID{15: byte(i)}, 0
		var every, second []uint64
		for w.Must(t, Create(log)); total < 8<<20 && len(every) < 2000; {
			op := storage.Op{Kind: storage.Append, Log: log}
			for range max(1, 20_000/sizes[0]) {
				size := sizes[len(every)%len(sizes)]
				op.Records = append(op.Records, w.Append(log, 1, size).Records...)
				every, total = append(every, w.Seq), total+size
				if len(every)%2 == 1 {
					second = append(second, w.Seq)
				}
			}
			w.Must(t, op)
		}
		for name, q := range map[string]storage.Query{
			"forward": {}, "reverse": {Reverse: true}, "listed": {Seqs: second},
			"singly": {MaxRecords: 1, To: every[7]}, "small pages": {MaxBytes: 16 << 10},
		} {
			q.Log, q.Fields = log, storage.AllFields
			before := received.Load()
			records, err := storagetest.Records(t.Context(), store, q)
			delivered := 0
			for k := range records {
				delivered += records[k].Size()
			}
			what := fmt.Sprintf("sizes %v, %s: %d bytes sent for %d", sizes, name, received.Load()-before, delivered)
			t.Log(what)
			if err != nil || received.Load()-before > 2*int64(delivered) {
				t.Errorf("%s (%v)", what, err)
			}
		}
	}
	before := received.Load()
	if slice, err := store.Check(t.Context(), nil, 1<<20); err != nil || received.Load()-before > 3<<20 {
		t.Errorf("a check of 1 MiB has read %d bytes, of %d sent (%v)", slice.Bytes, received.Load()-before, err)
	}
}
