package crashtest

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// fill appends records until the store fails, and returns what was acknowledged, and why it failed.
func fill(t *testing.T, store storage.Store, opening storage.Opening, model *storagetest.Model) (*storagetest.Model, error) {
	t.Helper()
	id := storage.LogID{0: 0x7f, 1: byte(opening.Epoch)}
	ops := []storage.Op{{Kind: storage.Create, Log: id}}
	for number := uint64(1); number < 10_000; number++ {
		after, err := apply(store, opening.Epoch, number, model, ops)
		if err != nil {
			return model, err
		}
		model = after
		r := storage.Record{Seq: number, Subject: []byte("fill"), Payload: bytes.Repeat([]byte{byte(number)}, 5000)}
		r.Sum = storage.RecordSum(&r)
		ops = []storage.Op{{Kind: storage.Append, Log: id, Records: []storage.Record{r}}}
	}
	t.Fatal("the disk is not full after 10,000 records")
	return nil, nil
}

// apply submits a batch, waits, and returns what the store holds then.
func apply(store storage.Store, epoch, number uint64, model *storagetest.Model, ops []storage.Op) (*storagetest.Model, error) {
	after, b, done := model.Clone(), &storage.Batch{Epoch: epoch, Number: number, Ops: ops}, make(chan error, 1)
	if err := after.Apply(b, storage.Limits{}); err != nil {
		return nil, err
	}
	if err := store.Submit(b, func(err error) { done <- err }); err != nil {
		return nil, err
	}
	return after, <-done
}

// However often a store is reopened in vain on a full disk, it has what was acknowledged, also if the power is lost then.
func TestReopenedInVain(t *testing.T) {
	d := faulty.New()
	store, opening, err := openDriver(d)
	if err != nil {
		t.Fatal(err)
	}
	model := storagetest.NewModel()
	for round := range 3 {
		d.Limit(d.Used() + 100<<10)
		if model, err = fill(t, store, opening, model); !errors.Is(err, storage.ErrFull) {
			t.Fatalf("round %d: %v, want: %v", round, err, storage.ErrFull)
		}
		for try := range 10 {
			if opening, err = store.Reopen(context.Background()); err == nil {
				err = opening.Unwritable
			}
			if err == nil {
				break // the journal had room enough
			}
			if err := model.Compare(context.Background(), store); err != nil {
				t.Fatalf("round %d, reopened %d times in vain: %v", round, try+1, err)
			}
			left, _, err := openDriver(d.Crash(faulty.LoseUnsynced()))
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(model.Compare(context.Background(), withoutTornCuts{left}), closed(left)); err != nil {
				t.Fatalf("round %d, after a loss of power when it was reopened %d times: %v", round, try+1, err)
			}
		}
		d.Heal()
		if opening, err = store.Reopen(context.Background()); err != nil || opening.Unwritable != nil {
			t.Fatalf("reopen with room again: %v, %v", err, opening.Unwritable)
		}
		if err := model.Compare(context.Background(), store); err != nil {
			t.Fatalf("round %d, with room again: %v", round, err)
		}
	}
	if err := closed(store); err != nil {
		t.Error(err)
	}
}
