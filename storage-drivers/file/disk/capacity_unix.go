//go:build linux || darwin || freebsd

package disk

import "syscall"

// Space returns the capacity and free space of the directory's file system in bytes, or 0 if they are unknown.
func (d *Directory) Space() (capacity, free int64) {
	var fs syscall.Statfs_t
	if syscall.Statfs(d.root, &fs) != nil {
		return 0, 0
	}
	return max(0, int64(fs.Blocks)*int64(fs.Bsize)), max(0, int64(fs.Bavail)*int64(fs.Bsize))
}
