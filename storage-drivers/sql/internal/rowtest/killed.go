package rowtest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/sdk/storage"
)

// Killed repeatedly kills the database server during commits. The store must hold every completed batch, and exactly
// the batches that it reports as applied.
func (s Subject) Killed(t *testing.T, kind dbserver.Kind) {
	const rounds, before = 3, 40
	server := kind.Start(t)
	settings := fmt.Sprintf(`{"dsn": %q, "timeout": "20s"}`, server.DSN)
	store, opening := s.Open(t, settings)
	defer store.Close(context.Background())
	w := NewWriter(store, opening, 0)
	w.Must(t, Create(logA))
	for round := range rounds {
		done := flood(t, w, before, server.Kill)
		if _, err := store.Reopen(context.Background()); err == nil {
			t.Fatal("reopened while the server is down")
		}
		if err := server.Run(); err != nil {
			t.Fatal(err)
		}
		opening, err := store.Reopen(context.Background())
		if err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		if opening.Previous.Epoch != w.Epoch || opening.Previous.Number < done {
			t.Fatalf("round %d: %d batches were done in epoch %d, the store knows of %+v",
				round, done, w.Epoch, opening.Previous)
		}
		seq := verifyRow(t, store)
		if seq != opening.Previous.Records {
			t.Fatalf("round %d: %d records in a row, %d counted", round, seq, opening.Previous.Records)
		}
		w = NewWriter(store, opening, seq)
	}
	w.Must(t, w.Append(logA, 1, 10))
}

// flood submits batches until the store stops, calls strike once some are done, and returns the number of the last
// one done.
func flood(t testing.TB, w *Writer, before uint64, strike func()) (done uint64) {
	t.Helper()
	var striking sync.WaitGroup
	first := w.Number
	window := make(chan struct{}, 256) // batches under way
	for {
		window <- struct{}{}
		number := w.Number + 1
		batch := &storage.Batch{Epoch: w.Epoch, Number: number, Ops: []storage.Op{w.Append(logA, 1, 100)}}
		err := w.Store.Submit(batch, func(err error) {
			if err == nil {
				done = number
			}
			if err == nil && number == first+before {
				striking.Go(strike)
			}
			<-window
		})
		if err != nil {
			if !errors.Is(err, storage.ErrStopped) {
				t.Errorf("submit: %v", err)
			}
			<-window
			break
		}
		w.Number = number
	}
	for range cap(window) { // full when nothing is under way
		window <- struct{}{}
	}
	striking.Wait()
	return done
}

// verifyRow checks that a log's records are consecutive from 1, and returns the last.
func verifyRow(t testing.TB, store storage.Store) (seq uint64) {
	t.Helper()
	var frame storage.Frame
	q := storage.Query{Log: logA, Fields: storage.AllFields}
	for more := true; more; more, q.From = frame.More, frame.Next {
		if err := store.Read(context.Background(), &q, &frame); err != nil {
			t.Fatal(err)
		}
		for i := range frame.Records {
			seq++
			if frame.Records[i].Seq != seq {
				t.Fatalf("record %d comes where %d should", frame.Records[i].Seq, seq)
			}
		}
	}
	return seq
}
