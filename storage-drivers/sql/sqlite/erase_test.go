package sqlite

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
)

func TestAnErasedRecordLeavesTheFiles(t *testing.T) {
	const records, erased = 300, 150
	mark := func(seq uint64) []byte { return fmt.Appendf(nil, "<secret %04d>", seq) }
	for name, c := range map[string]struct {
		repeats int
		earlier []storage.Range // removed before, without erasing
	}{
		"within a page":          {repeats: 3},
		"in overflow pages":      {repeats: 900},
		"among removed records":  {repeats: 20, earlier: []storage.Range{{First: 9, Last: erased - 1}}},
		"that was removed first": {repeats: 900, earlier: []storage.Range{{First: 140, Last: 160}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				settings := subject.Settings(t)
				store, opening := subject.Open(t, settings)
				defer func() { _, _ = store.Close(context.Background()) }()
				stored := func(seq uint64) bool {
					database, _ := os.ReadFile(fileOf(t, settings))
					log, _ := os.ReadFile(fileOf(t, settings) + "-wal")
					return bytes.Contains(database, mark(seq)) || bytes.Contains(log, mark(seq))
				}
				op := storage.Op{Kind: storage.Append, Log: logs[0]}
				for seq := uint64(1); seq <= records; seq++ {
					r := storage.Record{Seq: seq, Payload: bytes.Repeat(mark(seq), c.repeats)}
					r.Sum = storage.RecordSum(&r)
					op.Records = append(op.Records, r)
				}
				w := rowtest.NewWriter(store, opening, 0)
				w.Must(t, rowtest.Create(logs[0]), op)
				if c.earlier != nil {
					w.Must(t, storage.Op{Kind: storage.Remove, Log: logs[0], Ranges: c.earlier})
				}
				only := []storage.Range{{First: erased, Last: erased}}
				w.Must(t, storage.Op{Kind: storage.Remove, Log: logs[0], Ranges: only, Erase: true})
				time.Sleep(time.Second)
				if stored(erased) || !stored(records) {
					t.Errorf("the files have the erased record: %v, the last one: %v", stored(erased), stored(records))
				}
			})
		})
	}
}
