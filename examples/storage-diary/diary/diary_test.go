//go:build integration

package diary

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestConformance(t *testing.T) {
	storagetest.Run(t, storagetest.Suite{
		Driver: Driver{},
		Settings: func(t testing.TB) string {
			return fmt.Sprintf(`{"file": %q}`, filepath.ToSlash(filepath.Join(t.TempDir(), "diary")))
		},
		Invalid:   map[string]string{"no file": `{}`, "no folder": `{"file": "/no/such/folder/diary"}`},
		Class:     storage.SurvivesPower,
		Histories: 10,
	})
}

// written is the text of a diary with three batches.
func written(t *testing.T, path string) []byte {
	t.Helper()
	store, opening := open(t, path)
	for number := range uint64(3) {
		d := storage.Document{Key: []byte("k"), Value: fmt.Append(nil, number+1), Revision: number + 1}
		b := &storage.Batch{Epoch: opening.Epoch, Number: number + 1, Ops: []storage.Op{{Kind: storage.Put, Document: d}}}
		done := make(chan error, 1)
		if err := store.Submit(b, func(err error) { done <- err }); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	if _, err := store.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func open(t *testing.T, path string) (storage.Store, storage.Opening) {
	t.Helper()
	store, opening, err := tryOpen(t, path)
	if err != nil {
		t.Fatal(err)
	}
	return store, opening
}

func tryOpen(t *testing.T, path string) (storage.Store, storage.Opening, error) {
	t.Helper()
	settings, err := conformance.Settings(t, table, fmt.Sprintf(`{"file": %q}`, filepath.ToSlash(path)))
	if err != nil {
		t.Fatal(err)
	}
	return Driver{}.Open(context.Background(), settings, new(conformance.Host))
}

// Cut off anywhere, a diary has a number of whole batches, and says which.
func TestTornEnd(t *testing.T) {
	path := filepath.Join(t.TempDir(), "diary")
	text := written(t, path)
	for length := range text {
		if err := os.WriteFile(path, text[:length], 0o600); err != nil {
			t.Fatal(err)
		}
		store, opening := open(t, path)
		lines := uint64(bytes.Count(text[:length], []byte("\n")))
		if want := max(lines, 1) - 1; opening.Previous.Number != want { // the first line is the epoch
			t.Fatalf("%d bytes of %d: %d batches, want %d", length, len(text), opening.Previous.Number, want)
		}
		list, err := store.Documents(context.Background(), nil, nil, 10)
		if err != nil || len(list) == 1 && list[0].Revision != opening.Previous.Number {
			t.Fatalf("%d bytes of %d: %+v, %v", length, len(text), list, err)
		}
		if _, err := store.Close(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
}

// A byte changed before the last line is told, whichever it is.
func TestDamage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "diary")
	text := written(t, path)
	last := bytes.LastIndexByte(text[:len(text)-1], '\n')
	for i := range last {
		damaged := bytes.Clone(text)
		damaged[i] ^= 1
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		store, _, err := tryOpen(t, path)
		if _, ok := errors.AsType[*storage.DamageError](err); !ok {
			if err == nil {
				_, _ = store.Close(context.Background())
			}
			t.Fatalf("byte %d: %v, want damage", i, err)
		}
	}
}
