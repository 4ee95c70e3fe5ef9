package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// syncData skips the file's timestamps, which the driver does not use. Overwriting an allocated block then causes no
// metadata write.
func syncData(f *os.File) error {
	for {
		err := unix.Fdatasync(int(f.Fd()))
		if !errors.Is(err, unix.EINTR) {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}

// dropCache frees the cached pages of a range, unless they are dirty.
func dropCache(fd uintptr, off, n int64) {
	_ = unix.Fadvise(int(fd), off, n, unix.FADV_DONTNEED)
}

// startWriteback does not wait for the writes that it starts, so the next sync reports their errors.
func startWriteback(fd uintptr, off, n int64) {
	_ = unix.SyncFileRange(int(fd), off, n, unix.SYNC_FILE_RANGE_WRITE)
}
