package store

import (
	"context"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// interruptedStore calls a function before each read.
type interruptedStore struct {
	storage.Store
	beforeRead func()
}

func (s *interruptedStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	s.beforeRead()
	return s.Store.Read(ctx, q, f)
}

// The reader may pass a range between the decision to spill it and the end of that spill.
func TestViewReturnsEachRecordOnceWheneverASpillEnds(t *testing.T) {
	t.Parallel()
	const last = 12
	ctx, id := t.Context(), storage.LogID{1}
	var want []uint64
	records := storage.Op{Kind: storage.Append, Log: id}
	for seq := uint64(1); seq <= last; seq++ {
		want = append(want, seq)
		records.Records = append(records.Records, storage.Record{Seq: seq})
	}
	d := newDisk()
	batch := &storage.Batch{Ops: []storage.Op{{Kind: storage.Create, Log: id}, records}}
	if err := d.model.Apply(batch, storage.Limits{}); err != nil {
		t.Fatal(err)
	}
	proptest.Check(t, func(t *rapid.T) {
		inner := &interruptedStore{Store: &fake{d}}
		v, err := newView(inner, "")
		if err != nil {
			t.Fatal(err)
		}
		defer v.close()
		if err := v.capture(ctx); err != nil {
			t.Fatal(err)
		}
		spilling := false
		inner.beforeRead = func() {
			if spilling || !rapid.Bool().Draw(t, "spills") {
				return
			}
			seq := rapid.Uint64Range(1, last).Draw(t, "removed")
			spilling = true
			v.spillRange(ctx, v.logs[id], storage.Range{First: seq, Last: seq})
			spilling = false
		}
		var got []uint64
		q := storage.Query{Log: id, MaxRecords: rapid.IntRange(1, 5).Draw(t, "page")}
		for f := (storage.Frame{More: true}); f.More; q.From = f.Next {
			if err := v.Read(ctx, &q, &f); err != nil {
				t.Fatalf("after %v: %v", got, err)
			}
			for _, r := range f.Records {
				got = append(got, r.Seq)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("the view has %v", got)
		}
	})
}
