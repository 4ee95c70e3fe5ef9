//go:build !linux

package disk

// readAtOnce reads len(p) bytes from fd if that needs no waiting. Only Linux tells.
func readAtOnce(uintptr, []byte, int64) bool { return false }
