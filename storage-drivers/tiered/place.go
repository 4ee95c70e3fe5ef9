package tiered

import (
	"os"
	"path/filepath"
)

// placeOf identifies the file or directory of a local store, so that a copy of it can be told from the original.
func placeOf(path string) string {
	if id := fileID(path); id != "" {
		return id
	}
	hostname, _ := os.Hostname()      // without it, the path must do
	absolute, _ := filepath.Abs(path) // likewise
	return hostname + ":" + absolute
}
