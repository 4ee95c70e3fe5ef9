//go:build !linux

package pgdsn

import "syscall"

// userTimeoutControl returns nil: as in libpq, tcp_user_timeout has no effect on a system without that socket option.
func userTimeoutControl(int) func(network, address string, socket syscall.RawConn) error { return nil }
