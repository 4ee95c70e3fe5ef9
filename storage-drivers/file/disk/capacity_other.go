//go:build !linux && !darwin && !freebsd

package disk

// Space returns the capacity and free space of the directory's file system. Both are unknown here, so it returns 0.
func (*Directory) Space() (capacity, free int64) { return 0, 0 }
