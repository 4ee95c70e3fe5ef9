package fsync

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
)

func TestMkdirAllSyncsTheParentOfEachNewDirectory(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	a, b := filepath.Join(root, "a"), filepath.Join(root, "a", "b")
	for _, want := range [][]string{{b, a, root}, {b}} { // the second time, all of them exist
		var synced []string
		err := mkdirAll(filepath.Join(b, "c"), 0o700, func(dir string) error {
			synced = append(synced, dir)
			return Dir(dir)
		})
		if err != nil || !slices.Equal(synced, want) {
			t.Errorf("synced %q, want %q: %v", synced, want, err)
		}
	}
}

func TestMkdirAllReportsAFailedSyncOfNewDirectoriesOnly(t *testing.T) {
	t.Parallel()
	dir, failure := filepath.Join(t.TempDir(), "new"), errors.New("I/O error")
	for _, want := range []error{failure, nil} {
		if err := mkdirAll(dir, 0o700, func(string) error { return failure }); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestRenameReplacesTheTarget(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	from, to := filepath.Join(dir, "from"), filepath.Join(dir, "to")
	err := errors.Join(os.WriteFile(from, []byte("new"), 0o600), os.WriteFile(to, nil, 0o600), Rename(from, to))
	if text, _ := os.ReadFile(to); err != nil || string(text) != "new" {
		t.Errorf("the target holds %q: %v", text, err)
	}
}

func TestFailedWriteLeavesNoTemporaryFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "directory")
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	if WriteFile(path, nil, 0o600) == nil || WriteShared(path, nil) == nil {
		t.Error("a file replaced a directory")
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("the directory holds %v: %v", entries, err)
	}
}

func TestOverlappingSharedWritesLeaveOneWholeFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "file")
	contents := []string{"a", "bb", "ccc", "dddd"}
	var writers sync.WaitGroup
	for _, content := range contents {
		writers.Go(func() {
			if err := WriteShared(path, []byte(content)); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	if text, err := os.ReadFile(path); err != nil || !slices.Contains(contents, string(text)) {
		t.Errorf("the file holds %q: %v", text, err)
	}
}
