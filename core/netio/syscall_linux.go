//go:build linux && !ordinary

package netio

import (
	"syscall"
	"unsafe"
)

// maxIovecs is the number of slices that one writev takes.
const maxIovecs = 64

// rawRead reads without notifying the Go scheduler.
func rawRead(fd int, p []byte) (int, syscall.Errno) {
	n, _, errno := syscall.RawSyscall6(sysReceive, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))),
		uintptr(len(p)), 0, 0, 0)
	return int(n), errno
}

// scheduledRead reads and notifies the Go scheduler, which wakes its monitor thread.
func scheduledRead(fd int, p []byte) (int, syscall.Errno) {
	n, _, errno := syscall.Syscall6(sysReceive, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))),
		uintptr(len(p)), 0, 0, 0)
	return int(n), errno
}

// wakeMonitor wakes the Go scheduler's monitor thread, which raw calls leave asleep. While all processors are busy,
// only that thread polls the network.
func wakeMonitor() { _, _, _ = syscall.Syscall(syscall.SYS_GETPID, 0, 0, 0) }

// peerClosed reports whether the peer will send nothing more.
func peerClosed(fd int) bool { return hasEvent(fd, pollRDHUP) }

// isReadable reports whether a read would return bytes, the end of the input or an error.
func isReadable(fd int) bool { return hasEvent(fd, pollIN) }

const pollIN, pollERR, pollHUP, pollRDHUP = 0x1, 0x8, 0x10, 0x2000

// hasEvent reports whether a socket has an event, or has failed. It does not wait.
func hasEvent(fd int, event int16) bool {
	poll := struct {
		fd              int32
		events, revents int16
	}{fd: int32(fd), events: event}
	var timeout syscall.Timespec
	n, _, errno := syscall.RawSyscall6(syscall.SYS_PPOLL, uintptr(unsafe.Pointer(&poll)), 1,
		uintptr(unsafe.Pointer(&timeout)), 0, 0, 0)
	return errno == 0 && n > 0 && poll.revents&(event|pollERR|pollHUP) != 0
}

// rawWrite writes up to maxIovecs slices with one call. It returns the bytes written and the bytes offered.
func rawWrite(fd int, bufs [][]byte) (n, size int, errno syscall.Errno) {
	if len(bufs) > 1 {
		return rawWritev(fd, bufs)
	}
	p := bufs[0]
	r, _, errno := syscall.RawSyscall6(sysSend, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))),
		uintptr(len(p)), 0, 0, 0)
	return int(r), len(p), errno
}

// rawWritev is not inlined, to keep its vector out of every writer's stack frame.
//
//go:noinline
func rawWritev(fd int, bufs [][]byte) (n, size int, errno syscall.Errno) {
	var vector [maxIovecs]syscall.Iovec
	count := min(len(bufs), maxIovecs)
	for i := range count {
		vector[i].Base = unsafe.SliceData(bufs[i])
		vector[i].SetLen(len(bufs[i]))
		size += len(bufs[i])
	}
	r, _, errno := syscall.RawSyscall(syscall.SYS_WRITEV, uintptr(fd), uintptr(unsafe.Pointer(&vector[0])),
		uintptr(count))
	return int(r), size, errno
}
