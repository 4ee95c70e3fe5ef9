package wasm_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestExchangeOfAStore(t *testing.T) {
	testsize.ExtendedOnly(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	module, err := os.ReadFile(goGuest(t, "wasm/testdata/tally"))
	must(err)
	path := filepath.Join(t.TempDir(), "tally.wasm")
	must(os.WriteFile(path, module, 0o600))
	p, err := load(t, path, `{"limits": {"timeout": "1m"}, "grants": {"files": `+strconv.Quote(t.TempDir())+`}}`)
	must(err)
	settings, err := conformance.Settings(t, p.Storage.Describe().Options, `{}`)
	must(err)
	store, opening, err := p.Storage.Open(t.Context(), settings, new(conformance.Host))
	must(err)
	defer store.Close(t.Context())
	logs := byte(0)
	create := func(number uint64) error {
		done := make(chan error, 1)
		batch := &storage.Batch{Epoch: opening.Epoch, Number: number, Ops: []storage.Op{{Kind: storage.Create, Log: storage.LogID{logs + 1}}}}
		must(store.Submit(batch, func(err error) { done <- err }))
		return <-done
	}
	goesOn := func() {
		t.Helper()
		logs++
		if err := create(2); !errors.Is(err, storage.ErrStopped) {
			t.Fatalf("a batch of the epoch before: %v", err)
		}
		before := opening.Epoch
		if opening, err = store.Reopen(t.Context()); err != nil || opening.Epoch <= before || opening.Previous.Logs != uint64(logs) {
			t.Fatalf("reopened: %+v, %v", opening, err)
		}
		must(create(1))
	}
	must(create(1))
	must(p.Restart(t.Context()))
	goesOn()
	must(os.WriteFile(path, bytes.Replace(module, []byte("miscounts by 0"), []byte("miscounts by 1"), 1), 0o600))
	if err := p.Restart(t.Context()); err == nil || !strings.Contains(err.Error(), "found a different store state") {
		t.Fatalf("a module that miscounts: %v", err)
	}
	goesOn()
}

func TestNoExchangeOfAStoreInMemory(t *testing.T) {
	p, err := load(t, "../examples/guests/shelf/shelf.wasm", `{}`)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Restart(t.Context()); err == nil || !strings.Contains(err.Error(), "the store is volatile") {
		t.Error(err)
	}
}
