package store

import (
	"io"
	"testing"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestRepairOfManyRecordsIsWrittenInSmallBatches(t *testing.T) {
	t.Parallel()
	const count = 300
	id, payload := storage.LogID{1}, make([]byte, 1<<20)
	damage := storage.Damage{Log: id, Range: storage.Range{First: 1, Last: count}}
	r := repair{
		found: &stopped.Findings{Damage: []storage.Damage{damage}}, out: io.Discard,
		spare: make(map[storage.LogID][]storage.Record),
	}
	for seq := range uint64(count) {
		r.spare[id] = append(r.spare[id], storage.Record{Seq: seq + 1, Payload: payload})
	}
	r.plan()
	last := uint64(0)
	for _, ops := range inBatches(r.ops, opSize) {
		if size := (&storage.Batch{Ops: ops}).Size(); size > 2*repairBatchBytes {
			t.Fatalf("a batch has %d bytes", size)
		}
		for _, op := range ops {
			for _, record := range op.Records {
				last++
				if record.Seq != last {
					t.Fatalf("record %d comes in place of %d", record.Seq, last)
				}
			}
		}
	}
	if last != count {
		t.Errorf("%d of %d records are repaired", last, count)
	}
}
