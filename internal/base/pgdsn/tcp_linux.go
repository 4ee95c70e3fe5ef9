package pgdsn

import (
	"errors"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// userTimeoutControl makes a TCP connection fail when sent data stays unacknowledged for that long.
func userTimeoutControl(milliseconds int) func(network, address string, socket syscall.RawConn) error {
	return func(network, _ string, socket syscall.RawConn) error {
		if milliseconds == 0 || !strings.HasPrefix(network, "tcp") {
			return nil
		}
		var refusal error
		err := socket.Control(func(fd uintptr) {
			refusal = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, milliseconds)
		})
		return errors.Join(err, refusal)
	}
}
