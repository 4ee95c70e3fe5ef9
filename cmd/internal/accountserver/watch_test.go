package accountserver

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/trellismq/trellis/test/kit/poll"
)

// Some folders appear while the watcher lists the others.
func TestEveryAccountOfANewFolderIsNoticed(t *testing.T) {
	t.Parallel()
	l := layout{root: t.TempDir(), nsc: true}
	if err := os.Mkdir(l.parent(), 0o700); err != nil {
		t.Fatal(err)
	}
	w, err := watch(l)
	if err != nil {
		t.Fatal(err)
	}
	var noticed sync.Map
	w.known = func() []string { return nil }
	w.failed = func(error) {} // the watcher may look at a folder that has just been removed
	w.changed = func(paths []string) {
		for _, path := range paths {
			noticed.Store(path, true)
		}
	}
	go w.run(t.Context())
	for round := range 10 {
		if err := os.RemoveAll(l.parent()); err != nil {
			t.Fatal(err)
		}
		var files []string
		for n := range 40 {
			name := fmt.Sprintf("A%d-%d", round, n)
			file := filepath.Join(l.parent(), name, name+suffix)
			if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
			files = append(files, file)
		}
		poll.Until(t, func() error {
			for _, file := range files {
				if _, found := noticed.Load(file); !found {
					return fmt.Errorf("%s was not noticed", file)
				}
			}
			return nil
		})
	}
}
