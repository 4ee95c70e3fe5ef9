//go:build !linux && !darwin && !freebsd

package disk

// Space is the size of the directory's file system and what is free of it, in bytes. It is not known here, so it is 0.
func (*Directory) Space() (capacity, free int64) { return 0, 0 }
