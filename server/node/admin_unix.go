//go:build unix

package node

import (
	"net"
	"os"
	"syscall"
)

// adminSocketMode restricts the socket to the owner of the process.
const adminSocketMode = 0o600

// listenPrivately sets the socket's mode between binding and listening, so that other users can never connect.
func listenPrivately(path string) (net.Listener, error) {
	fd, err := unixSocket()
	if err != nil {
		return nil, err
	}
	socket := os.NewFile(uintptr(fd), path)
	defer socket.Close() // the listener has a duplicate
	if err := syscall.Bind(fd, &syscall.SockaddrUnix{Name: path}); err != nil {
		return nil, &os.PathError{Op: "bind", Path: path, Err: err}
	}
	if err := os.Chmod(path, adminSocketMode); err != nil {
		return nil, err
	}
	if err := syscall.Listen(fd, syscall.SOMAXCONN); err != nil {
		return nil, &os.PathError{Op: "listen", Path: path, Err: err}
	}
	return net.FileListener(socket)
}

// unixSocket returns a socket that plugin processes do not inherit.
func unixSocket() (int, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return 0, os.NewSyscallError("socket", err)
	}
	syscall.CloseOnExec(fd)
	return fd, nil
}
