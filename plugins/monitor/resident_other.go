//go:build !linux

package monitor

// residentMemory estimates the resident set size from the Go runtime, in bytes.
func residentMemory() int64 { return runtimeMemory() }
