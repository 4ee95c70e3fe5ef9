package frame

import (
	"maps"
	"slices"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

// appended are the records of a frame that appends some with these sequences.
func appended(t *testing.T, seqs ...uint64) Records {
	t.Helper()
	op := storage.Op{Kind: storage.Append}
	for _, seq := range seqs {
		op.Records = append(op.Records, record(seq, "", "", string(make([]byte, 76)))) // 100 bytes with the header
	}
	return only(t, Append(nil, &storage.Batch{Ops: []storage.Op{op}})).Records
}

// only is the operation of a frame that has no other.
func only(t *testing.T, b []byte) *Op {
	t.Helper()
	one, _, err := Cut(b)
	if err != nil {
		t.Fatal(err)
	}
	reader, op := Read(one), new(Op)
	if more, err := reader.Next(op); !more || err != nil {
		t.Fatal(more, err)
	}
	return op
}

// Records are split where there is no more room, and the journal tells of both parts with the sequences and sizes that they had.
func TestSplitAndPlaced(t *testing.T) {
	for _, seqs := range [][]uint64{{5, 6, 7, 8}, {5, 7, 8, 20}} {
		for room, want := range map[int]int{0: 1, 100: 1, 299: 2, 300: 3, 399: 3, 400: 4, 1000: 4} {
			whole := appended(t, seqs...)
			fit, rest := whole.Split(room)
			if fit.Count != want || rest.Count != len(seqs)-want {
				t.Errorf("%d bytes: %d and %d records, want %d first", room, fit.Count, rest.Count, want)
			}
			var found []uint64
			for _, part := range []Records{fit, rest} {
				if part.Count == 0 {
					continue
				}
				b, start := Begin(nil)
				b = AppendPlaced(b, &Op{Log: storage.LogID{1}}, &part, Place{File: 3, Life: 4, Offset: 5})
				End(b, start)
				op := only(t, b)
				if op.Records.Place == nil || *op.Records.Place != (Place{File: 3, Life: 4, Offset: 5}) || op.Records.Bytes() != 100*part.Count {
					t.Errorf("%+v at %+v", op.Records, op.Records.Place)
				}
				sizes := maps.Collect(op.Records.Sizes())
				found = append(found, slices.Sorted(maps.Keys(sizes))...)
				if last := op.Records.Last(); last != found[len(found)-1] {
					t.Errorf("the last is %d", last)
				}
			}
			if !slices.Equal(found, seqs) {
				t.Errorf("%d bytes: records %v, want %v", room, found, seqs)
			}
		}
	}
}
