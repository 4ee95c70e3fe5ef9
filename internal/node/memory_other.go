//go:build !linux && !darwin

package node

// machineMemory returns the physical memory in bytes, or 0 if it is unknown.
func machineMemory() int64 { return 0 }
