//go:build !linux

package resident

// UnmapExecutable does nothing on this system.
func UnmapExecutable() {}
