package dir_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/objecttest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/object"
	"github.com/trellismq/trellis/storage-drivers/objects/dir"
)

func settingsFor(root string) string { return fmt.Sprintf(`{"dir": %q}`, filepath.ToSlash(root)) }

func TestConformance(t *testing.T) {
	t.Parallel()
	objecttest.Run(t, dir.Driver{}, settingsFor(filepath.Join(t.TempDir(), "new")))
}

func TestAMissingDirectoryIsAnOutageAndNoLoss(t *testing.T) {
	t.Parallel()
	root := filepath.Join(t.TempDir(), "objects")
	settings, err := conformance.Settings(t, dir.Driver{}.Describe().Options, settingsFor(root))
	if err != nil {
		t.Fatal(err)
	}
	open := func(ctx context.Context) object.Bucket {
		b, err := dir.Driver{}.Open(ctx, settings, new(conformance.Host))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	running := open(t.Context())
	if err := errors.Join(running.Put(t.Context(), "a/b", []byte("x")), os.Rename(root, root+".away")); err != nil {
		t.Fatal(err)
	}
	buckets := []object.Bucket{running, open(storage.RequireExisting(t.Context()))}
	for _, b := range buckets {
		_, getErr := b.Get(t.Context(), "a/b", 0, make([]byte, 1))
		for i, err := range []error{getErr, b.Put(t.Context(), "a/c", []byte("x")), b.Delete(t.Context(), "a/b")} {
			if err == nil || errors.Is(err, object.ErrNotFound) {
				t.Errorf("request %d: %v", i, err)
			}
		}
	}
	if err := os.Rename(root+".away", root); err != nil {
		t.Fatal(err)
	}
	for _, b := range buckets {
		if n, err := b.Get(t.Context(), "a/b", 0, make([]byte, 1)); n != 1 || err != nil {
			t.Errorf("after its return: %d bytes, %v", n, err)
		}
		if err := b.Put(t.Context(), "../outside", []byte("x")); err == nil {
			t.Error("a key has left the directory")
		}
	}
}
