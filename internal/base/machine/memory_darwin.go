package machine

import "golang.org/x/sys/unix"

// Memory returns the physical memory in bytes, or 0 if it is unknown.
func Memory() int64 {
	size, err := unix.SysctlUint64("hw.memsize")
	if err != nil {
		return 0
	}
	return int64(size)
}
