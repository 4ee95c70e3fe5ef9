package memory

import (
	"context"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestConformanceAsWASM(t *testing.T) {
	testsize.FullOnly(t)
	s := suite(`{}`)
	s.Driver = runtimes.WASM(t, runtimes.Guest{
		Package: "github.com/trellismq/trellis/storage-drivers/memory", Contract: "Storage", Driver: "driver.Driver{}",
	}).Storage
	s.Histories = 10
	storagetest.Run(t, s)
	t.Run("most of its memory", func(t *testing.T) { fillMemory(t, s.Driver) })
}

// fillMemory keeps 36 of the 64 MB that a module has filled with records, while old ones make room for new ones.
func fillMemory(t *testing.T, driver storage.Driver) {
	settings, err := conformance.Settings(t, table, `{}`)
	if err != nil {
		t.Fatal(err)
	}
	store, opening, err := driver.Open(t.Context(), settings, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close(context.Background())
	log, payload := storage.LogID{1}, make([]byte, 1<<20)
	for seq := uint64(1); seq <= 120; seq++ {
		ops := []storage.Op{{Kind: storage.Create, Log: log}}
		if seq > 1 {
			r := storage.Record{Seq: seq, Payload: payload}
			r.Sum = storage.RecordSum(&r)
			ops = []storage.Op{{Kind: storage.TruncateBefore, Log: log, Seq: max(seq, 37) - 36}, {Kind: storage.Append, Log: log, Records: []storage.Record{r}}}
		}
		done := make(chan error, 1)
		if err := store.Submit(&storage.Batch{Epoch: opening.Epoch, Number: seq, Ops: ops}, func(err error) { done <- err }); err != nil {
			t.Fatalf("batch %d: %v", seq, err)
		}
		if err := <-done; err != nil {
			t.Fatalf("batch %d: %v", seq, err)
		}
	}
}
