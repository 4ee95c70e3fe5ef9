package netio

import (
	"time"

	"github.com/trellismq/trellis/core/netio/outbox"
)

// finalWriteTimeout bounds the last write on a socket that cannot write without blocking.
const finalWriteTimeout = 100 * time.Millisecond

// Layer is a framing protocol between the socket, or TLS, and the handler. As a transport it encodes the output.
type Layer interface {
	outbox.Transport
	// Wrap returns the handler that decodes the input and feeds h.
	Wrap(h Handler) Handler
}

// SetLayer makes Transport, NegotiableTransport, Serve and Abort use a layer, which writes to the earlier result of
// NegotiableTransport.
func (c *Conn) SetLayer(l Layer) { c.layer = l }

func (c *Conn) wrap(h Handler) Handler {
	if c.layer == nil {
		return h
	}
	return c.layer.Wrap(h)
}

// WriteFinal lets a layer send its last bytes from Finish, although the transport was interrupted. What the socket
// does not take at once is lost.
func (c *Conn) WriteFinal(p []byte) {
	block := c.socket.blocking()
	if block && c.conn.SetWriteDeadline(time.Now().Add(finalWriteTimeout)) != nil {
		return
	}
	_, _ = c.tls.write([][]byte{p}, block) // the socket is closed next
}
