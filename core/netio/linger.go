package netio

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/trellismq/trellis/core/netio/buffer"
)

// lingerLimits bound lingering closes. A socket past any of them is closed at once.
type lingerLimits struct {
	timeout time.Duration // for one socket
	bytes   int           // discarded from one socket
	sockets int32         // that linger at a time
}

var defaultLingerLimits = lingerLimits{timeout: time.Second, bytes: 16 << 20, sockets: 256}

// discardSize is the size in bytes of a lingering socket's read buffer.
const discardSize = 16 << 10

// halfClosed is the read side of a socket whose write side is shut down.
type halfClosed interface {
	Read(p []byte) (int, error)
	SetReadDeadline(time.Time) error
}

// linger sends FIN, and discards the socket's input in the background until the peer closes too. Closing with unread
// input would send a reset, which drops unsent output and fails the peer's writes before it has read its error.
//
// If linger reports true, it has taken over closing the socket and its count in n.active.
func (n *Network) linger(s socket) bool {
	if n.lingering.Add(1) <= n.lingerLimits.sockets && n.ctx.Err() == nil {
		if in := s.closeWrite(); in != nil {
			go func() {
				n.discardInput(in)
				s.close(false)
				n.lingering.Add(-1)
				n.active.Done()
			}()
			return true
		}
	}
	n.lingering.Add(-1)
	return false
}

// discardInput reads until the end of the stream, a limit, or the close of the network.
func (n *Network) discardInput(in halfClosed) {
	defer context.AfterFunc(n.ctx, func() { _ = in.SetReadDeadline(time.Unix(1, 0)) })()
	buf := buffer.New(discardSize)
	defer buf.Free()
	deadline := time.Now().Add(n.lingerLimits.timeout)
	for left := n.lingerLimits.bytes; left > 0; {
		// The deadline is set before each read, because a late Interrupt of the transport replaces it.
		if !time.Now().Before(deadline) || in.SetReadDeadline(deadline) != nil || n.ctx.Err() != nil {
			return
		}
		read, err := in.Read(buf.B[:cap(buf.B)])
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		left -= read
	}
}
