package cache

import (
	"iter"
	"math"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// maxTailBytes bounds the tail of one stream.
const maxTailBytes = 1 << 20

// Tail holds the newest committed messages of a stream. It is not safe for concurrent use, except for Copy.
type Tail struct {
	Budget *Budget

	records []storage.Record // by sequence
	last    uint64           // every message from records[0] through this sequence is present
	bytes   int
}

// Copy clones the records of some write batches into one allocation, for Extend. It returns nil if they do not fit
// the tail or the budget.
func (t *Tail) Copy(batches iter.Seq[[]storage.Record]) []storage.Record {
	count, size := 0, 0
	for records := range batches {
		count += len(records)
		for i := range records {
			size += records[i].Size()
		}
	}
	if count == 0 || size+count*recordOverhead > maxTailBytes || t.Budget.Exceeded() {
		return nil
	}
	copies, buf := make([]storage.Record, 0, count), make([]byte, 0, size)
	for records := range batches {
		for _, r := range records {
			buf = relocate(&r, buf)
			copies = append(copies, r)
		}
	}
	return copies
}

// Extend appends records, which must be all messages with sequences above after and up to last.
func (t *Tail) Extend(after, last uint64, records []storage.Record) {
	size := 0
	for i := range records {
		size += Cost(&records[i])
	}
	if t.last != after {
		t.Clear()
	} else if t.bytes+size > maxTailBytes {
		t.shrink(min(maxTailBytes/4, maxTailBytes-size))
	}
	t.records, t.last = append(t.records, records...), last
	t.bytes += size
	t.Budget.Add(size)
}

// shrink evicts the oldest records until at most limit bytes remain.
func (t *Tail) shrink(limit int) {
	first, bytes := len(t.records), 0
	for first > 0 && bytes+Cost(&t.records[first-1]) <= limit {
		first--
		bytes += Cost(&t.records[first])
	}
	t.Budget.Add(bytes - t.bytes)
	t.records, t.bytes = slices.Delete(t.records, 0, first), bytes
}

// Clear evicts all records.
func (t *Tail) Clear() {
	t.Budget.Add(-t.bytes)
	t.records, t.last, t.bytes = nil, 0, 0 // Budget stays untouched: Copy reads it without the lock
}

// First returns the lowest sequence in the tail, or math.MaxUint64 if it is empty.
func (t *Tail) First() uint64 {
	if len(t.records) == 0 {
		return math.MaxUint64
	}
	return t.records[0].Seq
}

// Find returns the record with a sequence, or nil.
func (t *Tail) Find(seq uint64) *storage.Record { return Find(t.records, seq) }

// Covers reports whether seqs is sorted and lies within the tail.
func (t *Tail) Covers(seqs []uint64) bool {
	return t.First() <= seqs[0] && seqs[len(seqs)-1] <= t.last && slices.IsSorted(seqs)
}

// Read fills f with the records of seqs, which the tail must cover.
func (t *Tail) Read(seqs []uint64, f *storage.Frame) {
	f.Reset()
	records := t.records
	for _, seq := range seqs {
		if records = records[search(records, seq):]; len(records) > 0 && records[0].Seq == seq {
			f.Records = append(f.Records, records[0])
		}
	}
}
