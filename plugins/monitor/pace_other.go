//go:build !linux

package monitor

// yieldProcessor does nothing, and leaves scheduling to the kernel.
func yieldProcessor() {}
