//go:build !ordinary

package netio

import "syscall"

// The calls that read and write a socket. Old kernels for this processor have no recvfrom and sendto.
const (
	sysReceive = syscall.SYS_READ
	sysSend    = syscall.SYS_WRITE
)
