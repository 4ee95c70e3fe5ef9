//go:build !linux

package machine

// InMemory reports whether a directory is known to be on a file system that keeps its files only in memory.
func InMemory(string) bool { return false }
