package netio

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/netio/outbox"
)

// peekSize is the size in bytes of each read before the handler takes over.
const peekSize = 512

// Conn is an accepted or dialled connection. Its owner may first negotiate with blocking calls, and then calls either
// Serve, Abort or Close, once. It is not safe for concurrent use; its transport is.
type Conn struct {
	network *Network
	conn    net.Conn // must not be used once the socket reads
	socket  socket
	remote  netip.AddrPort
	tls     *tlsTransport // nil unless NegotiableTransport was called
	peeked  []byte        // read but not yet consumed; plain text after a TLS handshake
	layer   Layer         // nil unless SetLayer was called
	refused bool
}

// Refused reports whether the server has no file descriptor to spare for this connection, and has logged that. The
// owner negotiates only as far as the peer needs to read an error, sends the error, and closes the connection.
func (c *Conn) Refused() bool { return c.refused }

// RemoteAddr returns the peer's address, which is invalid for a pipe.
func (c *Conn) RemoteAddr() netip.AddrPort { return c.remote }

// Transport returns the write side of a connection that negotiates nothing.
func (c *Conn) Transport() outbox.Transport {
	if c.layer != nil {
		return c.layer
	}
	return c.socket
}

// NegotiableTransport returns the write side of a connection that will peek, read a PROXY header or start TLS. It
// writes plain text until a handshake begins, and its Interrupt ends any negotiation.
func (c *Conn) NegotiableTransport() outbox.Transport {
	if c.layer != nil {
		return c.layer
	}
	if c.tls == nil {
		c.tls = &tlsTransport{socket: c.socket}
	}
	return c.tls
}

// Peek waits up to timeout for the first unconsumed byte, and returns it without consuming it.
func (c *Conn) Peek(timeout time.Duration) (byte, error) {
	if len(c.peeked) == 0 {
		if err := c.readMore(time.Now().Add(timeout)); err != nil {
			return 0, err
		}
	}
	return c.peeked[0], nil
}

// ReadLine waits up to timeout for a line of at most limit bytes, and returns it with its line ending.
func (c *Conn) ReadLine(timeout time.Duration, limit int) ([]byte, error) {
	deadline := time.Now().Add(timeout)
	for {
		if end := bytes.IndexByte(c.peeked, '\n') + 1; end > 0 {
			line := c.peeked[:end:end]
			c.peeked = c.peeked[end:]
			return line, nil
		}
		if len(c.peeked) > limit {
			return nil, fmt.Errorf("no line ending within %d bytes", limit)
		}
		if err := c.readMore(deadline); err != nil {
			return nil, err
		}
	}
}

// readMore appends one read to peeked.
func (c *Conn) readMore(deadline time.Time) error {
	if err := c.setDeadline(c.conn.SetReadDeadline, deadline); err != nil {
		return err
	}
	var err error
	if c.encrypted() {
		c.peeked, err = c.tls.appendDecrypted(c.peeked, c.conn)
	} else {
		c.peeked, err = appendRead(c.peeked, c.conn)
	}
	return err
}

// appendRead appends the result of one read to p.
func appendRead(p []byte, r io.Reader) ([]byte, error) {
	p = slices.Grow(p, peekSize)
	n, err := r.Read(p[len(p) : len(p)+peekSize])
	return p[:len(p)+n], err
}

func (c *Conn) encrypted() bool { return c.tls != nil && c.tls.phase.Load() == encrypted }

// Buffered returns the number of bytes that were read but not consumed.
func (c *Conn) Buffered() int { return len(c.peeked) }

// Write sends p during negotiation, encrypted after a handshake, and waits up to timeout for the socket to take it.
func (c *Conn) Write(p []byte, timeout time.Duration) error {
	if err := c.setDeadline(c.conn.SetWriteDeadline, time.Now().Add(timeout)); err != nil {
		return err
	}
	_, err := c.tls.Write([][]byte{p})
	return err
}

// setDeadline sets a deadline, and fails if that may have undone an Interrupt.
func (c *Conn) setDeadline(set func(time.Time) error, deadline time.Time) error {
	if err := set(deadline); err != nil {
		return err
	}
	if c.tls.interrupted.Load() {
		interrupt(c.conn)
		return net.ErrClosed
	}
	return nil
}

// EndNegotiation clears the deadline of Peek, ReadLine or ReadProxyHeader before Serve. A handshake does that itself.
func (c *Conn) EndNegotiation() error { return c.setDeadline(c.conn.SetDeadline, time.Time{}) }

// Serve feeds h until the connection ends, then calls its Finish and closes the socket. It occupies the calling
// goroutine, but returns early if the poller takes over.
func (c *Conn) Serve(h Handler) {
	h = c.wrap(h)
	h.Link().socket = c.socket
	h.Link().work.slots = c.network.workSlots
	h.Link().handling.Store(true) // until the first read, since some bytes may have been peeked
	var in input = &Reader{blocking: c.socket.blocking()}
	end := func(err error) { c.finish(h, err) }
	peeked, status := c.peeked, More
	c.peeked = nil
	if c.encrypted() {
		h.Link().encrypted = true
		r := &tlsReader{transport: c.tls, records: Reader{blocking: c.socket.blocking()}}
		status = feedAll(&r.plain, h, peeked)
		in, peeked = r, c.tls.records.in
		end = func(err error) { c.finish(h, r.failure(err)) }
	}
	if status == Closed || feedAll(in, h, peeked) == Closed {
		in.Release()
		end(nil)
		return
	}
	c.socket.serve(h, in, end)
}

// feedAll copies p into an input and feeds it to h.
func feedAll(in input, h Handler, p []byte) Status {
	for len(p) > 0 {
		n := copy(in.Space(), p)
		if p = p[n:]; in.Feed(h, n) == Closed {
			return Closed
		}
	}
	return More
}

// Abort ends a connection whose negotiation failed: it calls the Finish of h and closes the socket.
func (c *Conn) Abort(h Handler) { c.finish(c.wrap(h), nil) }

func (c *Conn) finish(h Handler, err error) {
	h.Finish(err)
	c.close(h.Link().Reset && c.tls == nil)
}

// Close closes a connection that has no handler.
func (c *Conn) Close() { c.close(false) }

func (c *Conn) close(reset bool) {
	if c.tls != nil {
		c.tls.close()
	}
	if reset || !c.network.linger(c.socket) {
		c.socket.close(reset)
		c.network.active.Done()
	}
}

// remoteAddr returns the peer's address, with IPv4 addresses unmapped.
func remoteAddr(conn net.Conn) netip.AddrPort {
	tcp, ok := conn.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return netip.AddrPort{}
	}
	addr := tcp.AddrPort()
	return netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port())
}
