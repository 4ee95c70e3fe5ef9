package store

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// sortedDocuments is a reader of documents alone.
type sortedDocuments struct {
	storage.Reader
	keys []string
}

func (r sortedDocuments) Documents(_ context.Context, from, _ []byte, n int) (page []storage.Document, _ error) {
	for _, key := range r.keys {
		if len(page) < n && bytes.Compare([]byte(key), from) >= 0 {
			page = append(page, storage.Document{Key: []byte(key)})
		}
	}
	return page, nil
}

func TestHidingTheIdentityLosesNoOtherDocument(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		var want, got []string
		for _, prefix := range []string{"s/", "z/"} {
			for i := range rapid.IntRange(0, 600).Draw(t, prefix) {
				want = append(want, fmt.Sprintf("%s%03d", prefix, i))
			}
		}
		all := append(slices.Clone(want), string(incarnationKey), string(dataIDKey))
		slices.Sort(all)
		reader := withoutIdentity(sortedDocuments{keys: all})
		err := storage.EachDocument(t.Context(), reader, func(d *storage.Document) error {
			got = append(got, string(d.Key))
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("%d of %d documents, error %v", len(got), len(want), err)
		}
	})
}

func TestMoveRecordIsReadBack(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	proptest.Check(t, func(t *rapid.T) {
		want := &moveRecord{From: Implicit, To: "to " + rapid.String().Draw(t, "name")}
		phase := rapid.SampledFrom([]movePhase{copying, copied, switched}).Draw(t, "phase")
		if err := want.advance(dir, phase); err != nil {
			t.Fatal(err)
		}
		if got, err := readMoveRecord(dir); err != nil || *got != *want {
			t.Fatalf("got %v, error %v", got, err)
		}
	})
}

func FuzzMoveRecord(f *testing.F) {
	f.Add([]byte(`{"from":"default","to":"lite","phase":"copied"}`))
	f.Add([]byte(`{"from":"default","to":"default","phase":"switched"}`))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, text []byte) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, moveRecordName), text, 0o600); err != nil {
			t.Fatal(err)
		}
		if r, err := readMoveRecord(dir); err == nil && (r == nil || (r.From == Implicit) == (r.To == Implicit)) {
			t.Fatalf("%q is read as %v", text, r)
		}
	})
}
