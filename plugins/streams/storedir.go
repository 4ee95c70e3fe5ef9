package streams

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/core/configured"
	"github.com/trellismq/trellis/plugins/store"
)

// checkStoreDir returns an error if a file is in the place of JetStream's store_dir, or of a directory above it.
// Opening the stores reports any other problem with the directory.
func checkStoreDir(o *config.Options) error {
	if !configured.JetStream(o) || !configured.StoreDir(o) {
		return nil
	}
	dir := filepath.Clean(store.Directory(o))
	switch file := fileInPath(dir); file {
	case "":
		return nil
	case dir:
		return fmt.Errorf("store_dir %q is a file, not a directory", dir)
	default:
		return fmt.Errorf("store_dir %q cannot be created: %q is a file, not a directory", dir, file)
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
