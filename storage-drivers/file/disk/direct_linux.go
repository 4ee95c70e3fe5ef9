package disk

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// openDirect opens a file again, for direct writes. It returns nil if that fails, and on file systems that do not
// overwrite blocks in place or are not local: the gain is small there, and not all of them keep the page cache
// coherent.
func openDirect(f *os.File) *os.File {
	var system unix.Statfs_t
	if os.Getpagesize() != alignment || unix.Fstatfs(int(f.Fd()), &system) != nil ||
		system.Type != unix.EXT4_SUPER_MAGIC && system.Type != unix.XFS_SUPER_MAGIC {
		return nil
	}
	// The file's name may refer to another file by now.
	fd, err := unix.Open(fmt.Sprint("/proc/self/fd/", f.Fd()), unix.O_WRONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	return os.NewFile(uintptr(fd), f.Name())
}
