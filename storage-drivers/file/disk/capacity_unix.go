//go:build linux || darwin || freebsd

package disk

import "syscall"

// Space is the size of the directory's file system and what is free of it, in bytes; 0 if that is not known.
func (d *Directory) Space() (capacity, free int64) {
	var fs syscall.Statfs_t
	if syscall.Statfs(d.root, &fs) != nil {
		return 0, 0
	}
	return max(0, int64(fs.Blocks)*int64(fs.Bsize)), max(0, int64(fs.Bavail)*int64(fs.Bsize))
}
