package file

import (
	"fmt"

	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/sdk/option"
)

// preflight checks that no file is in the place of the store's directory.
func preflight(s *option.Settings) error {
	if err := fsync.CheckDir(dirOption.Get(s)); err != nil {
		return fmt.Errorf("dir: %w", err)
	}
	return nil
}
