package machine

import "golang.org/x/sys/unix"

// InMemory reports whether a directory is known to be on a file system that keeps its files only in memory.
func InMemory(dir string) bool {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return false
	}
	kind := uint32(stat.Type) // the field is signed, and its size depends on the platform
	return kind == unix.TMPFS_MAGIC || kind == unix.RAMFS_MAGIC
}
