package streams

import (
	"fmt"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// checkStoreDir returns an error if a file is in the place of JetStream's store_dir, or of a directory above it.
// Opening the stores reports any other problem with the directory.
func checkStoreDir(o *config.Options) error {
	if !configured.JetStream(o) || !configured.StoreDir(o) {
		return nil
	}
	if err := fsync.CheckDir(store.Directory(o)); err != nil {
		return fmt.Errorf("store_dir %w", err)
	}
	return nil
}
