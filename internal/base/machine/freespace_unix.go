//go:build unix

package machine

import "github.com/trellismq/trellis/internal/base/diskspace"

// FreeSpace returns the bytes available in the file system of dir, or 0 if that is unknown.
func FreeSpace(dir string) int64 {
	_, free := diskspace.Of(dir)
	return free
}
