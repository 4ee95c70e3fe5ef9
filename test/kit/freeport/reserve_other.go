//go:build !linux

package freeport

import "net"

// reserve finds a free port. It cannot hold it, because a second bind to the same address would fail here.
func reserve() (port int, release func(), err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, nil, err
	}
	return listener.Addr().(*net.TCPAddr).Port, func() {}, listener.Close()
}
