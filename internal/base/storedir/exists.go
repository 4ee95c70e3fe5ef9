package storedir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// LacksFileStore reports whether a directory has neither the folders nor the checkpoints of a file store.
func LacksFileStore(dir string) bool {
	for _, name := range []string{"checkpoint.1", "checkpoint.2", "journal", "segments"} {
		if _, err := os.Stat(filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
			return false
		}
	}
	return true
}
