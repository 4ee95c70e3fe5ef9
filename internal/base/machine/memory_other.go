//go:build !linux && !darwin && !windows

package machine

// Memory returns the physical memory in bytes, or 0 if it is unknown.
func Memory() int64 { return 0 }
