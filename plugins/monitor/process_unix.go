//go:build unix

package monitor

import (
	"syscall"
	"time"
)

// processorTime returns the CPU time of the process, or 0 if unknown.
func processorTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		return 0
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
