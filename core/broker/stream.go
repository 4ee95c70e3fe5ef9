package broker

import (
	"errors"
	"io"
	"net"
	"os"
	"time"
)

// stream is the transport for any net.Conn, by ordinary calls: pipes, and TCP
// where there is nothing better.
type stream struct {
	conn net.Conn
	try  func(bufs [][]byte) (int, error)
}

func newStream(conn net.Conn) *stream { return &stream{conn: conn, try: nonBlocking(conn)} }

// read implements socket.
func (t *stream) read(c *Client, in input, end func(err error)) {
	err := t.serve(c, in)
	in.drop()
	end(err)
}

func (t *stream) serve(c *Client, in input) error {
	for {
		n, err := t.conn.Read(in.space())
		if n > 0 && in.feed(c, n) == Closed {
			return nil
		}
		if err != nil {
			return endOfInput(err)
		}
		in.rest()
	}
}

// modest implements socket.
func (t *stream) modest() bool { return true }

// hangUp implements socket.
func (t *stream) hangUp(reset bool) {
	if tcp, ok := t.conn.(*net.TCPConn); ok && reset {
		_ = tcp.SetLinger(0) // if it fails the connection is gone already
	}
	t.conn.Close()
}

// endOfInput is nil for the ordinary ends of a connection: the peer's, and ours
// by Interrupt.
func endOfInput(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// TryWrite implements Transport.
func (t *stream) TryWrite(bufs [][]byte) (int, error) {
	if t.try == nil {
		return 0, nil
	}
	return t.try(bufs)
}

// Write implements Transport.
func (t *stream) Write(bufs [][]byte) (int, error) {
	total := 0
	for _, b := range bufs {
		n, err := t.conn.Write(b)
		total += n
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

// Interrupt implements Transport.
func (t *stream) Interrupt() { interrupt(t.conn) }

// interrupt makes reads and writes of conn return, now and later.
func interrupt(conn interface{ SetDeadline(time.Time) error }) {
	// It fails only on a connection that is closed, where it is not needed.
	_ = conn.SetDeadline(time.Unix(1, 0))
}
