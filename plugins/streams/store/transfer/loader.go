package transfer

import (
	"context"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
)

// loader writes to a store in bulk. It submits batches without waiting for each, and they are durable only after flush.
type loader struct {
	store storage.Store
	epoch uint64

	mu           sync.Mutex
	number       uint64
	pendingBytes int // size of the batches in flight
	err          error
	changed      sync.Cond
}

// loaderWindow limits the bytes in flight.
const loaderWindow = 8 << 20

func newLoader(s storage.Store, opening storage.Opening) *loader {
	l := &loader{store: s, epoch: opening.Epoch}
	l.changed.L = &l.mu
	return l
}

// write submits operations as one batch. The store owns them until the batch completes, which flush waits for.
func (l *loader) write(ops ...storage.Op) error {
	batch := &storage.Batch{Epoch: l.epoch, Durability: storage.Deferred, Ops: ops}
	size := batch.Size()
	l.mu.Lock()
	for l.pendingBytes > 0 && l.pendingBytes+size > loaderWindow && l.err == nil {
		l.changed.Wait()
	}
	if l.err != nil {
		defer l.mu.Unlock()
		return l.err
	}
	l.number++
	batch.Number = l.number
	l.pendingBytes += size
	l.mu.Unlock()
	err := l.store.Submit(batch, func(err error) { l.onDone(size, err) })
	if err != nil {
		l.onDone(size, err)
	}
	return err
}

func (l *loader) onDone(size int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pendingBytes -= size
	if l.err == nil {
		l.err = err
	}
	l.changed.Broadcast()
}

// flush returns when everything written is durable.
func (l *loader) flush(ctx context.Context) error {
	err := l.store.Sync(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return l.err
	}
	return err
}

// cloneRecords copies records out of a frame that will be reused.
func cloneRecords(records []storage.Record) []storage.Record {
	size := 0
	for i := range records {
		size += records[i].Size()
	}
	buf := make([]byte, 0, size)
	keep := func(b []byte) []byte {
		begin := len(buf)
		buf = append(buf, b...)
		return buf[begin:len(buf):len(buf)]
	}
	out := make([]storage.Record, len(records))
	for i := range records {
		r := &records[i]
		out[i] = storage.Record{
			Seq: r.Seq, Time: r.Time, Subject: keep(r.Subject), Header: keep(r.Header), Payload: keep(r.Payload),
		}
	}
	return out
}

// recreate creates an empty log whose first sequence is first. If the log exists, it is dropped first.
func (l *loader) recreate(log storage.LogID, label string, exists bool, first uint64) error {
	var ops []storage.Op
	if exists {
		ops = append(ops, storage.Op{Kind: storage.Drop, Log: log})
	}
	ops = append(ops, storage.Op{Kind: storage.Create, Log: log, Label: label})
	if first > 1 {
		ops = append(ops, storage.Op{Kind: storage.TruncateBefore, Log: log, Seq: first})
	}
	return l.write(ops...)
}

// advance sets a log's last sequence to seq without leaving a record, for logs whose last records were deleted.
func (l *loader) advance(log storage.LogID, seq uint64) error {
	return l.write(
		storage.Op{Kind: storage.Append, Log: log, Records: []storage.Record{{Seq: seq}}},
		storage.Op{Kind: storage.Remove, Log: log, Ranges: []storage.Range{{First: seq, Last: seq}}},
	)
}
