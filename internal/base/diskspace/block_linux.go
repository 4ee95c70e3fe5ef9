package diskspace

import (
	"cmp"
	"syscall"
)

// blockSize returns the unit of a file system's counts. On Linux, Bsize is only the best size of a transfer.
func blockSize(fs *syscall.Statfs_t) int64 { return cmp.Or(int64(fs.Frsize), int64(fs.Bsize)) }
