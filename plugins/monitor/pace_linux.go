package monitor

import "syscall"

// yieldProcessor yields to other threads that wait for this processor, including those of local clients. Otherwise they
// wait several milliseconds for the kernel to preempt this one. It is nearly free if none is waiting.
func yieldProcessor() {
	_, _, _ = syscall.Syscall(syscall.SYS_SCHED_YIELD, 0, 0, 0) // never fails
}
