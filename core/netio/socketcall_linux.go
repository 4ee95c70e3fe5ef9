//go:build linux && !ordinary && !386

package netio

import "syscall"

// The calls that read and write a socket. Unlike read and write they do not pass the checks that are made for files.
const (
	sysReceive = syscall.SYS_RECVFROM
	sysSend    = syscall.SYS_SENDTO
)
