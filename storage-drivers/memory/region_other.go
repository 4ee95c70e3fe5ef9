//go:build !linux

package memory

// mapRegion returns nil: chunks lie in the heap.
func mapRegion() []byte { return nil }

func unmapRegion([]byte) {}
