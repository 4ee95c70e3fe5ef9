package tiered

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// fileID returns a file's inode number and time of creation, which a rename or another mount point keeps and a copy
// does not. It returns "" if the file system does not tell both.
func fileID(path string) string {
	const wanted = unix.STATX_INO | unix.STATX_BTIME
	var stat unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, wanted, &stat) != nil || stat.Mask&wanted != wanted || stat.Btime.Sec == 0 {
		return ""
	}
	return fmt.Sprintf("%d@%d.%09d", stat.Ino, stat.Btime.Sec, stat.Btime.Nsec)
}

// mountID returns the ID of the current boot and the device of a file, as far as they are known.
func mountID(path string) string {
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without it, the device must do
	var stat unix.Stat_t
	_ = unix.Stat(path, &stat) // likewise
	return fmt.Sprintf("%s %d", boot, stat.Dev)
}

// isHardLinked reports whether a path is a regular file with more than one name.
func isHardLinked(path string) bool {
	var stat unix.Stat_t
	return unix.Stat(path, &stat) == nil && stat.Mode&unix.S_IFMT == unix.S_IFREG && stat.Nlink > 1
}
