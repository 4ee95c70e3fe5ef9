package wasm_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// A store in C.
func TestShelf(t *testing.T) {
	p, err := load(t, "../examples/guests/shelf/shelf.wasm", `{}`)
	if err != nil {
		t.Fatal(err)
	}
	storagetest.Run(t, storagetest.Suite{
		Driver:    p.Storage,
		Settings:  func(testing.TB) string { return `{}` },
		Invalid:   map[string]string{"too small": `{"megabytes": 0}`, "too large": `{"megabytes": 100}`, "no number": `{"megabytes": "many"}`},
		Histories: testsize.Pick(10, 50), Slow: true,
	})
}

// The gauge stops only messages, and a guest that runs out of memory loses everything.
func TestAStoreInMemoryRefusesDefinitionsBeforeItsMemoryEnds(t *testing.T) {
	t.Parallel()
	p, err := load(t, "../examples/guests/shelf/shelf.wasm", `{}`)
	if err != nil {
		t.Fatal(err)
	}
	settings, err := conformance.Settings(t, p.Storage.Describe().Options, `{"megabytes": 20}`)
	if err != nil {
		t.Fatal(err)
	}
	store, opening, err := p.Storage.Open(t.Context(), settings, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close(context.Background())
	var number uint64
	write := func(kind storage.OpKind, key int, value []byte) error {
		number++
		document := storage.Document{Key: fmt.Appendf(nil, "%04d", key), Value: value, Revision: uint64(len(value))}
		batch := &storage.Batch{Epoch: opening.Epoch, Number: number, Ops: []storage.Op{{Kind: kind, Document: document}}}
		done := make(chan error, 1)
		if err := store.Submit(batch, func(err error) { done <- err }); err != nil {
			return err
		}
		return <-done
	}
	stored := -1
	for err == nil {
		stored++
		err = write(storage.Put, stored, make([]byte, 60_000))
	}
	if !errors.Is(err, storage.ErrFull) || !strings.Contains(err.Error(), "limits.memory") {
		t.Fatalf("after %d documents: %v", stored, err)
	}
	opening, err = store.Reopen(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	number = 0
	documents, err := store.Documents(t.Context(), nil, nil, 1000)
	if err != nil || len(documents) != stored {
		t.Fatalf("%d of %d documents are listed: %v", len(documents), stored, err)
	}
	for key := range 2 {
		if err := write(storage.Delete, key, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := write(storage.Put, 0, make([]byte, 1000)); err != nil {
		t.Errorf("after a removal: %v", err)
	}
}
