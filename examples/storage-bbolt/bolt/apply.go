package bolt

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/trellismq/trellis/sdk/storage"
)

// Apply implements storage.Applier: all batches are one transaction, and share its sync.
func (f *boltFile) Apply(ctx context.Context, batches []*storage.Batch) (int, error) {
	var refused *storage.RefusedError
	applied := 0
	err := f.db.Update(func(tx *bbolt.Tx) error {
		state := readState(tx)
		for _, b := range batches {
			if err := apply(tx, &state, b); err != nil {
				return err
			}
			applied++
		}
		return writeState(tx, &state)
	})
	switch {
	case err == nil:
		return applied, nil
	case !errors.As(err, &refused):
		return 0, mapError(err, f.path)
	case applied == 0:
		return 0, refused
	}
	// The whole transaction was rolled back, so apply the batches before the refused one again.
	if n, err := f.Apply(ctx, batches[:applied]); err != nil {
		return n, err
	}
	return applied, refused
}

// apply applies a batch. After an error the transaction must not be committed.
func apply(tx *bbolt.Tx, state *storage.State, b *storage.Batch) error {
	state.Epoch, state.Number = b.Epoch, b.Number
	for i := range b.Ops {
		op := &b.Ops[i]
		var err error
		switch op.Kind {
		case storage.Create:
			err = create(tx, state, op)
		case storage.Put, storage.Delete:
			err = change(tx, state, op)
		default:
			err = onLog(tx, state, op)
		}
		for _, refusal := range []error{
			storage.ErrLogExists, storage.ErrNoLog, storage.ErrSequence, storage.ErrRevision,
		} {
			if errors.Is(err, refusal) {
				return b.Refuse(i, err)
			}
		}
		if err != nil {
			return fmt.Errorf("%v: %w", op.Kind, err)
		}
	}
	return nil
}

// A log's bucket holds its header under headKey, and its records in a nested bucket.
var (
	headKey       = []byte("head")
	recordsBucket = []byte("records")
)

func create(tx *bbolt.Tx, state *storage.State, op *storage.Op) error {
	logs := tx.Bucket(logsBucket)
	if logs.Bucket(op.Log[:]) != nil {
		return storage.ErrLogExists
	}
	log, err := logs.CreateBucket(op.Log[:])
	if err != nil {
		return err
	}
	if _, err := log.CreateBucket(recordsBucket); err != nil {
		return err
	}
	state.Logs++
	return log.Put(headKey, (&logHeader{label: op.Label}).append(nil))
}

// onLog applies an operation to an existing log.
func onLog(tx *bbolt.Tx, state *storage.State, op *storage.Op) error {
	log := tx.Bucket(logsBucket).Bucket(op.Log[:])
	if log == nil {
		return storage.ErrNoLog
	}
	h, err := readLogHeader(log.Get(headKey))
	if err != nil {
		return err
	}
	before := h
	records := log.Bucket(recordsBucket)
	switch op.Kind {
	case storage.Drop:
		state.Logs--
		state.Records -= h.count
		state.Bytes -= h.bytes
		return tx.Bucket(logsBucket).DeleteBucket(op.Log[:])
	case storage.Append:
		err = h.add(records, op.Records)
	case storage.Remove:
		for _, r := range op.Ranges {
			err = errors.Join(err, h.remove(records, r))
		}
	case storage.TruncateBefore:
		if op.Seq > 0 {
			err = h.remove(records, storage.Range{First: 0, Last: op.Seq - 1})
			h.last = max(h.last, op.Seq-1)
		}
	case storage.TruncateAfter:
		if op.Seq < h.last {
			err = h.remove(records, storage.Range{First: op.Seq + 1, Last: h.last})
			h.last = op.Seq
		}
	case storage.Repair:
		err = h.repair(records, op.Records)
	case storage.Accept: // this driver never reports a truncated log
	}
	if err != nil {
		return err
	}
	state.Records, state.Bytes = state.Records-before.count+h.count, state.Bytes-before.bytes+h.bytes
	return log.Put(headKey, h.append(nil))
}

func (h *logHeader) add(records *bbolt.Bucket, added []storage.Record) error {
	for i := range added {
		r := &added[i]
		if r.Seq <= h.last {
			return storage.ErrSequence
		}
		if err := records.Put(recordKey(r.Seq), appendRecord(nil, r)); err != nil {
			return err
		}
		h.last = r.Seq
		h.count++
		h.bytes += uint64(r.Size())
	}
	return nil
}

func (h *logHeader) remove(records *bbolt.Bucket, r storage.Range) error {
	c := records.Cursor()
	for key, v := c.Seek(recordKey(r.First)); key != nil; key, v = c.Seek(recordKey(r.First)) {
		seq := binary.BigEndian.Uint64(key)
		if seq > r.Last {
			break
		}
		h.count, h.bytes = h.count-1, h.bytes-storedSize(v)
		if err := c.Delete(); err != nil {
			return err
		}
		r.First = seq + 1
	}
	return nil
}

// repair replaces damaged records.
func (h *logHeader) repair(records *bbolt.Bucket, whole []storage.Record) error {
	for i := range whole {
		r, old := &whole[i], storage.Record{}
		if r.Seq > h.last {
			return storage.ErrSequence
		}
		v := records.Get(recordKey(r.Seq))
		if v == nil || readRecord(r.Seq, v, &old) == nil {
			continue // removed or intact
		}
		h.bytes = h.bytes - storedSize(v) + uint64(r.Size())
		if err := records.Put(recordKey(r.Seq), appendRecord(nil, r)); err != nil {
			return err
		}
	}
	return nil
}

// change writes or removes a document.
func change(tx *bbolt.Tx, state *storage.State, op *storage.Op) error {
	documents, key := tx.Bucket(documentsBucket), op.Document.Key
	v := documents.Get(key)
	if op.Conditional {
		revision := uint64(0)
		if len(v) >= documentHead {
			revision = binary.BigEndian.Uint64(v)
		}
		if revision != op.Expect {
			return storage.ErrRevision
		}
	}
	if op.Kind == storage.Delete {
		if v != nil {
			state.Documents--
		}
		return documents.Delete(key)
	}
	if v == nil {
		state.Documents++
	}
	return documents.Put(key, appendDocument(nil, &op.Document))
}
