//go:build !linux || ordinary

package netio

import (
	"net"
	"sync"

	"github.com/trellismq/trellis/internal/base/descriptors"
)

func newTCPSocket(conn *net.TCPConn, _ *poller) (socket, error) { return newPortableSocket(conn), nil }

// poller exists only on Linux.
type poller struct{}

func newPoller(*sync.WaitGroup, *descriptors.Reserve) (*poller, error) { return nil, nil }

func (*poller) close() {}

// wakeMonitor is not needed, because each system call wakes the monitor thread of the Go scheduler.
func wakeMonitor() {}
