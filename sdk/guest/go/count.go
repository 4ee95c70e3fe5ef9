//go:build wasip1

package guest

import "unsafe"

//go:wasmimport trellis count
func count(name unsafe.Pointer, size uint32, n uint64) uint32

// Count adds n to one of the module's monitoring counters. The counter's name has at most 64 lower-case letters, digits
// and underscores, and starts with a letter. Count reports false for an invalid name, and for a new name if there are
// already 100. A module that uses it needs the "metrics" grant.
func Count(figure string, n uint64) bool {
	return count(unsafe.Pointer(unsafe.StringData(figure)), uint32(len(figure)), n) != 0
}
