package diary

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// log is one log. It is immutable once readers have it.
type log struct {
	label   string
	last    uint64
	bytes   uint64
	records []storage.Record // by sequence
}

// operate returns the log after an operation.
func (l *log) operate(op *storage.Op) (*log, error) {
	after := *l
	switch op.Kind {
	case storage.Append:
		if first := op.Records[0].Seq; first <= l.last {
			return nil, fmt.Errorf("%w: %d, the last is %d", storage.ErrSequence, first, l.last)
		}
		for _, r := range op.Records {
			r.Subject = slices.Clone(r.Subject)
			r.Header = slices.Clone(r.Header)
			r.Payload = slices.Clone(r.Payload)
			after.records = append(after.records, r)
			after.bytes += uint64(r.Size())
			after.last = r.Seq
		}
	case storage.Remove:
		after.remove(op.Ranges)
	case storage.TruncateBefore:
		after.cut(0, after.index(op.Seq))
		after.last = max(after.last, max(op.Seq, 1)-1)
	case storage.TruncateAfter:
		after.cut(after.above(op.Seq), len(after.records))
		after.last = min(after.last, op.Seq)
	case storage.Repair: // a damaged diary does not open, so there is nothing to repair
		if last := op.Records[len(op.Records)-1].Seq; last > l.last {
			return nil, fmt.Errorf("%w: %d was never there", storage.ErrSequence, last)
		}
	}
	return &after, nil
}

// index returns the position of the first record at or above seq.
func (l *log) index(seq uint64) int {
	i, _ := slices.BinarySearchFunc(l.records, seq,
		func(r storage.Record, seq uint64) int { return cmp.Compare(r.Seq, seq) })
	return i
}

// above returns the position of the first record above seq.
func (l *log) above(seq uint64) int {
	if seq >= l.last {
		return len(l.records)
	}
	return l.index(seq + 1)
}

// remove removes the records in some ranges. It copies the others once, however many ranges there are.
func (l *log) remove(ranges []storage.Range) {
	kept := make([]storage.Record, 0, len(l.records))
	next := 0
	for _, r := range ranges {
		first := l.index(r.First)
		kept = append(kept, l.records[next:first]...)
		next = l.above(r.Last)
		for _, removed := range l.records[first:next] {
			l.bytes -= uint64(removed.Size())
		}
	}
	l.records = append(kept, l.records[next:]...)
}

// cut removes the records in [i, j). It copies the others, because readers may hold the old slice.
func (l *log) cut(i, j int) {
	for _, r := range l.records[i:max(i, j)] {
		l.bytes -= uint64(r.Size())
	}
	if i < j {
		l.records = slices.Concat(l.records[:i], l.records[j:])
	}
}

func (l *log) info(id storage.LogID) storage.LogInfo {
	state := storage.LogState{First: l.last + 1, Last: l.last, Count: uint64(len(l.records)), Bytes: l.bytes}
	if len(l.records) > 0 {
		state.First = l.records[0].Seq
	}
	return storage.LogInfo{ID: id, Label: l.label, LogState: state}
}
