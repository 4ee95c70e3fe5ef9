package rowtest

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

// rowSize is the size of payloads in benchmarks.
const rowSize = 128

// Benchmark measures appends in batches of several sizes, many synchronous publishers, and reads.
func (s Subject) Benchmark(b *testing.B) {
	for _, rows := range []int{1, 100, 1000} {
		b.Run(fmt.Sprintf("append/batch=%d", rows), func(b *testing.B) { s.append(b, rows) })
	}
	for _, logs := range []int{1, 64} {
		b.Run(fmt.Sprintf("64 publishers in lock step/logs=%d", logs), func(b *testing.B) { s.lockStep(b, 64, logs) })
	}
	b.Run("scan", s.scan)
}

func (s Subject) append(b *testing.B, rows int) {
	store, opening := s.Open(b, s.Settings(b))
	w := NewWriter(store, opening, 0)
	w.Must(b, Create(storage.LogID{}))
	b.ReportAllocs()
	for b.Loop() {
		w.Must(b, w.Append(storage.LogID{}, rows, rowSize))
	}
	b.ReportMetric(float64(w.Seq)/b.Elapsed().Seconds(), "rows/s")
	closeStore(b, store)
}

func closeStore(b *testing.B, store storage.Store) {
	b.StopTimer()
	if _, err := store.Close(context.Background()); err != nil {
		b.Fatal(err)
	}
}

// lockStep runs publishers, spread over logs, that each wait for one record before sending the next.
func (s Subject) lockStep(b *testing.B, publishers, logs int) {
	store, opening := s.Open(b, s.Settings(b))
	w := NewWriter(store, opening, 0)
	writers := make([]*Writer, logs)
	for i := range writers {
		w.Must(b, Create(storage.LogID{15: byte(i)}))
		writers[i] = NewWriter(store, opening, 0)
	}
	var mu sync.Mutex // order of numbers and sequences
	publish := func(log int) error {
		done := make(chan error, 1)
		mu.Lock()
		w.Number++
		batch := &storage.Batch{
			Epoch:  w.Epoch,
			Number: w.Number,
			Ops:    []storage.Op{writers[log].Append(storage.LogID{15: byte(log)}, 1, rowSize)},
		}
		err := store.Submit(batch, func(err error) { done <- err })
		mu.Unlock()
		if err != nil {
			return err
		}
		return <-done
	}
	b.ResetTimer()
	var all sync.WaitGroup
	for p := range publishers {
		all.Go(func() {
			for i := p; i < b.N; i += publishers {
				if err := publish(p % logs); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "rows/s")
	closeStore(b, store)
}

// scan reads a log page by page.
func (s Subject) scan(b *testing.B) {
	const rows = 100_000
	store, opening := s.Open(b, s.Settings(b))
	w := NewWriter(store, opening, 0)
	w.Must(b, Create(storage.LogID{}))
	for w.Seq < rows {
		w.Must(b, w.Append(storage.LogID{}, 1000, rowSize))
	}
	read := 0
	b.ReportAllocs()
	var frame storage.Frame
	for b.Loop() {
		q := storage.Query{Fields: storage.AllFields}
		for more := true; more; more, q.From = frame.More, frame.Next {
			if err := store.Read(context.Background(), &q, &frame); err != nil {
				b.Fatal(err)
			}
			read += len(frame.Records)
		}
	}
	b.ReportMetric(float64(read)/b.Elapsed().Seconds(), "rows/s")
	closeStore(b, store)
}
