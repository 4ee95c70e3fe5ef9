package crashtest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
)

// workload generates random batches. They are valid for the model, so a store must accept each.
type workload struct {
	random *rand.Rand
	logs   int // the most logs
	made   int // counts records and documents, so that no two are equal
	// rolling makes most operations those of Raft logs with large entries.
	rolling bool
}

func newWorkload(seed uint64) *workload {
	random := rand.New(rand.NewPCG(seed, 2))
	return &workload{random: random, logs: 2 + random.IntN(5)}
}

// batch returns operations that the model accepts, and the resulting model.
func (w *workload) batch(before *storagetest.Model) ([]storage.Op, *storagetest.Model) {
	for {
		after := before.Clone()
		var ops []storage.Op
		for range 1 + w.random.IntN(4) {
			op := w.op(after)
			if after.Apply(&storage.Batch{Ops: []storage.Op{op}}, storage.Limits{}) == nil {
				ops = append(ops, op)
			}
		}
		if len(ops) > 0 {
			return ops, after
		}
	}
}

// op returns an operation that the model will probably accept.
func (w *workload) op(m *storagetest.Model) storage.Op {
	id := storage.LogID{0: byte(w.random.IntN(w.logs)), 15: 1}
	log := m.Logs[id]
	if w.random.IntN(5) == 0 {
		return w.documentOp(m)
	}
	if log == nil {
		return storage.Op{Kind: storage.Create, Log: id, Label: fmt.Sprintf("LOG_%d", id[0])}
	}
	if w.rolling && w.random.IntN(8) > 0 {
		return w.rollingOp(id, log)
	}
	op := storage.Op{Kind: storage.Append, Log: id}
	switch w.random.IntN(24) {
	case 0:
		op.Kind = storage.Drop
	case 1, 2:
		op.Kind = storage.TruncateBefore
		op.Seq = w.within(log)
	case 3:
		op.Kind = storage.TruncateAfter
		op.Seq = w.within(log)
	case 4, 5, 6, 7:
		op.Kind = storage.Remove
		op.Ranges = w.ranges(log)
		op.Erase = w.random.IntN(4) == 0
	case 8:
		op.Kind = storage.Accept
	default:
		op.Records = w.records(log.Last)
		op.Compress = id[0]%2 == 1
	}
	return op
}

// rollingOp appends a large record, or truncates all but the last one.
func (w *workload) rollingOp(id storage.LogID, log *storagetest.Log) storage.Op {
	if len(log.Records) > 1 {
		return storage.Op{Kind: storage.TruncateBefore, Log: id, Seq: log.Last}
	}
	w.made++
	r := storage.Record{Seq: log.Last + 1, Payload: bytes.Repeat(fmt.Appendf(nil, "<%5d>", w.made), 300+w.made%200)}
	r.Sum = storage.RecordSum(&r)
	return storage.Op{Kind: storage.Append, Log: id, Records: []storage.Record{r}}
}

// within returns a sequence in the log or just outside it.
func (w *workload) within(log *storagetest.Log) uint64 {
	if len(log.Records) == 0 || w.random.IntN(8) == 0 {
		return log.Last + w.random.Uint64N(3)
	}
	return log.Records[w.random.IntN(len(log.Records))].Seq
}

func (w *workload) ranges(log *storagetest.Log) []storage.Range {
	var ranges []storage.Range
	for next := uint64(1); len(ranges) < 1+w.random.IntN(3); {
		first := max(next, w.within(log))
		last := first + w.random.Uint64N(4)
		ranges = append(ranges, storage.Range{First: first, Last: last})
		next = last + 2
	}
	return ranges
}

// records returns records that follow a sequence. Most are small; some are larger than a disk page.
func (w *workload) records(last uint64) []storage.Record {
	var records []storage.Record
	for range 1 + w.random.IntN(6) {
		if w.random.IntN(12) == 0 {
			last += w.random.Uint64N(5)
		}
		last++
		w.made++
		r := storage.Record{
			Seq: last, Time: 1_700_000_000_000_000_000 + w.random.Int64N(1<<40),
			Subject: fmt.Appendf(nil, "orders.%d", w.random.IntN(5)),
			Payload: w.bytes(),
		}
		if w.random.IntN(3) == 0 {
			r.Header = []byte("NATS/1.0\r\nMade: here\r\n\r\n")
		}
		r.Sum = storage.RecordSum(&r)
		records = append(records, r)
	}
	return records
}

// bytes returns a new, unique text.
func (w *workload) bytes() []byte {
	size := w.random.IntN(200)
	switch w.random.IntN(40) {
	case 0:
		size = w.random.IntN(9000)
	case 1:
		size = 0
	}
	text := bytes.Repeat(fmt.Appendf(nil, "<%d>", w.made), size/3+1)
	return text[:size]
}

func (w *workload) documentOp(m *storagetest.Model) storage.Op {
	d := storage.Document{Key: fmt.Appendf(nil, "consumer/%d", w.random.IntN(8))}
	old, found := m.Documents[string(d.Key)]
	op := storage.Op{Kind: storage.Put, Conditional: w.random.IntN(2) == 0, Expect: old.Revision}
	if found && w.random.IntN(4) == 0 {
		op.Kind = storage.Delete
	} else {
		w.made++
		d.Value = w.bytes()
		d.Revision = old.Revision + 1 + w.random.Uint64N(2)
		d.Sum = storage.DocumentSum(&d)
	}
	op.Document = d
	return op
}

// refused returns operations of which the last is invalid.
func (w *workload) refused(before *storagetest.Model) []storage.Op {
	ops, _ := w.batch(before)
	nowhere := storage.LogID{0: 0xff}
	return append(slices.Clip(ops), storage.Op{Kind: storage.Drop, Log: nowhere})
}
