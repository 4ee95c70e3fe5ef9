package process

import (
	"os"
	"path/filepath"
	"runtime"
)

// maxSocketParent is the longest directory in which go-plugin's socket path still fits the 103 bytes that every Unix
// allows.
const maxSocketParent = 103 - len("/plugin-dir4294967295/plugin4294967295")

// socketParent returns the directory in which a plugin's private socket directory is made: the temporary directory,
// or another one if that is too long or not writable. The empty string leaves the choice to go-plugin.
func socketParent() string {
	if runtime.GOOS == "windows" { // plugins listen on TCP
		return ""
	}
	for _, dir := range []string{os.TempDir(), os.Getenv("XDG_RUNTIME_DIR"), "/tmp", "/var/tmp", "."} {
		if dir == "" || len(filepath.Clean(dir)) > maxSocketParent {
			continue
		}
		if probe, err := os.MkdirTemp(dir, "plugin-dir"); err == nil {
			_ = os.Remove(probe) // an empty directory at worst
			return filepath.Clean(dir)
		}
	}
	return ""
}
