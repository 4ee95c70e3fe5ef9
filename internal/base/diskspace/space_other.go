//go:build !linux && !darwin && !freebsd

package diskspace

// Of returns 0, because the capacity and the free space of a file system are unknown on this platform.
func Of(string) (capacity, free int64) { return 0, 0 }
