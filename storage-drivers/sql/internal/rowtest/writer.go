package rowtest

import (
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

// Writer submits batches to a store, one at a time, and counts them.
type Writer struct {
	Store  storage.Store
	Epoch  uint64
	Number uint64 // of the last batch submitted
	Seq    uint64 // of the last record
	done   chan error
}

// NewWriter returns a writer for a newly opened store, which continues after a sequence.
func NewWriter(store storage.Store, opening storage.Opening, seq uint64) *Writer {
	return &Writer{Store: store, Epoch: opening.Epoch, Seq: seq, done: make(chan error, 1)}
}

// Try submits a batch and waits for it.
func (w *Writer) Try(ops ...storage.Op) error {
	b := &storage.Batch{Epoch: w.Epoch, Number: w.Number + 1, Ops: ops}
	if err := w.Store.Submit(b, func(err error) { w.done <- err }); err != nil {
		return err
	}
	w.Number++
	return <-w.done
}

// Must submits a batch, and fails the test on an error.
func (w *Writer) Must(t testing.TB, ops ...storage.Op) {
	t.Helper()
	if err := w.Try(ops...); err != nil {
		t.Fatal(err)
	}
}

// Append returns an operation that adds the next n records to a log, all of the same size.
func (w *Writer) Append(log storage.LogID, n, size int) storage.Op {
	op := storage.Op{Kind: storage.Append, Log: log, Records: make([]storage.Record, n)}
	payload := make([]byte, size)
	for i := range op.Records {
		w.Seq++
		r := &op.Records[i]
		*r = storage.Record{Seq: w.Seq, Time: int64(w.Seq), Subject: []byte("orders.new.customer1"), Payload: payload}
		r.Sum = storage.RecordSum(r)
	}
	return op
}

// Create is an operation that makes a log.
func Create(log storage.LogID) storage.Op {
	return storage.Op{Kind: storage.Create, Log: log, Label: "ORDERS"}
}
