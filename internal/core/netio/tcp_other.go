//go:build !linux || ordinary

package netio

import (
	"net"
	"sync"
)

func newTCPSocket(conn *net.TCPConn, _ *poller) (socket, error) { return newPortableSocket(conn), nil }

// poller exists only on Linux.
type poller struct{}

func newPoller(*sync.WaitGroup) (*poller, error) { return nil, nil }

func (*poller) close() {}
