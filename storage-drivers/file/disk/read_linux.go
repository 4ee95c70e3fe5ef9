package disk

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// readAtOnce reads len(p) bytes from fd if the system has them in memory. It never waits
// for the disk, so the scheduler need not be told of the call: that would wake the
// runtime's monitor thread whenever the process had been idle.
func readAtOnce(fd uintptr, p []byte, off int64) bool {
	vector := syscall.Iovec{Base: unsafe.SliceData(p)}
	vector.SetLen(len(p))
	// The offset goes in two halves; on 64-bit systems the first has all of it.
	n, _, errno := syscall.RawSyscall6(unix.SYS_PREADV2, fd, uintptr(unsafe.Pointer(&vector)), 1,
		uintptr(off), uintptr(off>>32), unix.RWF_NOWAIT)
	return errno == 0 && int(n) == len(p)
}
