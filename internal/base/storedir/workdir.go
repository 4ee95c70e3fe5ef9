package storedir

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/trellismq/trellis/internal/base/fsync"
)

// workdirName is the file in the store directory that holds a [Workdir] as JSON.
const workdirName = "trellis.workdir"

// Workdir records where a server has last run, so that commands resolve no relative path elsewhere. Its paths are
// absolute.
type Workdir struct {
	Dir      string `json:"dir"`
	File     string `json:"config,omitempty"`
	StoreDir string `json:"store_dir"`
}

// ReadWorkdir returns the record of a store directory. It returns false without one, and for one that was copied from
// another directory.
func ReadWorkdir(storeDir string) (w Workdir, found bool) {
	text, err := os.ReadFile(filepath.Join(storeDir, workdirName))
	if err != nil || json.Unmarshal(text, &w) != nil {
		return Workdir{}, false
	}
	return w, SameFile(w.StoreDir, storeDir)
}

// Save writes the record, unless it is unchanged.
func (w Workdir) Save() error {
	if saved, _ := ReadWorkdir(w.StoreDir); saved == w {
		return nil
	}
	text, _ := json.Marshal(w) // strings always encode
	return fsync.WriteFile(filepath.Join(w.StoreDir, workdirName), append(text, '\n'), 0o640)
}

// SameFile reports whether two paths lead to one existing file or directory.
func SameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}
