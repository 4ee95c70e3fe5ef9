package tiered

import (
	"fmt"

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
