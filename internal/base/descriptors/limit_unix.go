//go:build unix

package descriptors

import (
	"errors"
	"net"
	"os"
	"syscall"
)

// Limit returns how many files the process may have open.
func Limit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return unlimited
	}
	return int(min(limit.Cur, unlimited))
}

// haveFree reports whether n descriptors below a number are free. It finds out by opening them.
func haveFree(n, below int) bool {
	opened := make([]int, 0, 8)
	defer func() {
		for _, fd := range opened {
			_ = syscall.Close(fd) // nothing was written
		}
	}()
	for range n {
		fd, err := syscall.Open(os.DevNull, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
		if err != nil { // a sandbox that hides the device is no shortage
			return !errors.Is(err, syscall.EMFILE)
		}
		opened = append(opened, fd)
		if fd >= below {
			return false
		}
	}
	return true
}

// numberOf returns the descriptor of a connection. It reports false if the connection is closed, or has none.
func numberOf(conn net.Conn) (number int, open bool) {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return 0, false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, false
	}
	err = raw.Control(func(fd uintptr) { number = int(fd) })
	return number, err == nil
}
