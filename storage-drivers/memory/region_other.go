//go:build !linux

package memory

// mapRegion returns nil, so chunks are allocated on the heap.
func mapRegion() []byte { return nil }

func unmapRegion([]byte) {}
