package tiered

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"github.com/trellismq/trellis/internal/base/abspath"
)

// placeOf identifies the file or directory of a local store, so that a copy of it can be told from the original.
func placeOf(path string) string {
	if id := fileID(path); id != "" {
		return id
	}
	hostname, _ := os.Hostname()    // without it, the path must do
	absolute, _ := abspath.Of(path) // likewise
	return hostname + ":" + absolute
}

// mountOf identifies the boot and the device under which a local store is open. A block-level clone has the place of
// its original, but not the mount. Neither has the original after a reboot.
func mountOf(path string) string {
	sum := sha256.Sum256([]byte(mountID(path)))
	return fmt.Sprintf("%x", sum[:5])
}

// refuseHardLinks returns an error if a local store shares its files with another. Both drivers overwrite files in
// place, so each store would change the other's messages and list of objects.
func refuseHardLinks(path string) error {
	for _, file := range []string{path, filepath.Join(path, "checkpoint.1")} {
		if isHardLinked(file) {
			return fmt.Errorf("%s has another hard link, so writing this store would damage the other: "+
				"replace one of the two with a real copy", file)
		}
	}
	return nil
}
