//go:build !unix

package netio

import "net"

// nonBlockingWriter returns nil: these systems have no portable non-blocking write, so the writer goroutine does all.
func nonBlockingWriter(net.Conn) func(bufs [][]byte) (int, error) { return nil }
