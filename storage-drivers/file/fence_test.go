//go:build unix

package file

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

func TestReopenAfterTheLockWasLostIsFenced(t *testing.T) {
	t.Parallel()
	log, dir := storage.LogID{1}, t.TempDir()
	first := startWith(t, nil, map[string]any{"dir": dir})
	first.must(t, storage.Op{Kind: storage.Create, Log: log}, row(log, 1, 2))
	if err := os.Remove(filepath.Join(dir, lockName)); err != nil {
		t.Fatal(err)
	}
	second := startWith(t, nil, map[string]any{"dir": dir})
	second.must(t, row(log, 3, 3))
	if _, err := first.Reopen(context.Background()); !errors.Is(err, storage.ErrFenced) {
		t.Errorf("Reopen: %v, want: %v", err, storage.ErrFenced)
	}
	if err := first.submit(row(log, 3, 3)); !errors.Is(err, storage.ErrFenced) {
		t.Errorf("Submit: %v, want: %v", err, storage.ErrFenced)
	}
	second.reopen(t)
	second.must(t, row(log, 4, 4))
}
