//go:build darwin || freebsd

package diskspace

import "syscall"

// blockSize returns the unit of a file system's counts.
func blockSize(fs *syscall.Statfs_t) int64 { return int64(fs.Bsize) }
