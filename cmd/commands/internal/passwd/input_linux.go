package passwd

import (
	"os"

	"golang.org/x/sys/unix"
)

// unreadBytes returns how many bytes wait in a pipe or a file, without taking them.
func unreadBytes(in *os.File) int64 {
	n, err := unix.IoctlGetUint32(int(in.Fd()), unix.TIOCINQ)
	if err != nil {
		return 0
	}
	return int64(n)
}
