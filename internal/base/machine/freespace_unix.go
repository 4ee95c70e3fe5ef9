//go:build unix

package machine

import "golang.org/x/sys/unix"

// FreeSpace returns the bytes available in the file system of dir, or 0 if that is unknown.
func FreeSpace(dir string) int64 {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return 0
	}
	return int64(stat.Bavail) * int64(stat.Bsize)
}
