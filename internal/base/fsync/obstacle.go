package fsync

import (
	"fmt"
	"os"
	"path/filepath"
)

// CheckDir returns an error if a file is in the place of a directory, or of one above it, so that [MkdirAll] would
// fail. It creates nothing. The error begins with the path, so that the name of an option can precede it.
func CheckDir(dir string) error {
	dir = filepath.Clean(dir)
	switch file := fileInPath(dir); file {
	case "":
		return nil
	case dir:
		return fmt.Errorf("%q is a file, not a directory", dir)
	default:
		return fmt.Errorf("%q cannot be created: %q is a file, not a directory", dir, file)
	}
}

// fileInPath returns the longest part of a path that exists, or "" if that is a directory.
func fileInPath(path string) string {
	for {
		info, err := os.Stat(path)
		if err == nil && !info.IsDir() {
			return path
		}
		parent := filepath.Dir(path)
		if err == nil || parent == path {
			return ""
		}
		path = parent
	}
}
