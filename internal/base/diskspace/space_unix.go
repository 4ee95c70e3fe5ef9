//go:build linux || darwin || freebsd

package diskspace

import "syscall"

// Of returns the capacity and the free space of a path's file system in bytes. Both are 0 if they are unknown.
func Of(path string) (capacity, free int64) {
	var fs syscall.Statfs_t
	if syscall.Statfs(path, &fs) != nil {
		return 0, 0
	}
	return bytesOf(&fs)
}

func bytesOf(fs *syscall.Statfs_t) (capacity, free int64) {
	return max(0, int64(fs.Blocks)*blockSize(fs)), max(0, int64(fs.Bavail)*blockSize(fs))
}
