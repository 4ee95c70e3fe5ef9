package stopped

import (
	"os"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/statelock"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// HasIdleStores reports whether a configuration leads to stores that a server has used, and none uses now. A server
// that runs with the same file then has other variables or another working directory, and is not the one meant.
func HasIdleStores(file string) bool {
	o, report, err := config.Load(file, os.LookupEnv)
	if err != nil || report.Err() != nil {
		return false
	}
	hasStores := o.Storage != nil || configured.JetStream(o)
	if !hasStores || !configured.StoreDir(o) {
		return false
	}
	dir := store.Directory(o)
	if ExamineWorkdir(file, dir, true).Check("store_dir", dir) != nil {
		return false
	}
	free, err := statelock.IsFree(dir)
	return err == nil && free
}

// RecordedFile returns the configuration file of the server that has last used the stores of a file, if that is the
// same file of another release. Otherwise it returns file.
func RecordedFile(file string) string {
	o, report, err := config.Load(file, os.LookupEnv)
	if err != nil || report.Err() != nil || !configured.StoreDir(o) {
		return file
	}
	record, found := storedir.ReadWorkdir(store.Directory(o))
	if !found || !configured.IsOtherFile(record.File, file) || !isOfAnotherRelease(record.File, file) {
		return file
	}
	return record.File
}

// IsLocked reports whether a server or a command certainly uses a state directory, which may be "".
func IsLocked(dir string) bool {
	if dir == "" {
		return false
	}
	free, err := statelock.IsFree(dir)
	return err == nil && !free
}
