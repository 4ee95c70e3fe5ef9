package sqlite

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/sdk/option"
)

// preflight checks that the database file exists, or that its directory does.
func preflight(s *option.Settings) error {
	file := fileOption.Get(s)
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		return fmt.Errorf("file: %q is a directory; name a file in it, such as %q",
			file, filepath.Join(file, "store.db"))
	}
	dir := filepath.Dir(filepath.Clean(file))
	if err := fsync.CheckDir(dir); err != nil {
		return fmt.Errorf("file: %w", err)
	}
	if _, err := os.Stat(dir); err != nil {
		return fmt.Errorf("file: its directory must exist: %w", err)
	}
	return nil
}
