package netio

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"time"
)

// Handshake errors that port scanners and health checks cause.
var (
	ErrNotTLS  = errors.New("tls: first record does not look like a TLS handshake")
	ErrNoHello = errors.New("the client closed the connection before the handshake")
)

// StartsTLS reports whether p begins like a TLS handshake.
func StartsTLS(p []byte) bool {
	return len(p) > 0 && p[0] == recordHandshake && (len(p) == 1 || p[1] == majorVersion)
}

// AcceptTLS runs the server side of a handshake. Afterwards the transport encrypts and Serve decrypts. The result is
// only for reading the connection state.
func (c *Conn) AcceptTLS(config *tls.Config, timeout time.Duration) (*tls.Conn, error) {
	deadline := time.Now().Add(timeout)
	switch first, err := c.Peek(timeout); {
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, net.ErrClosed):
		return nil, err
	case err != nil:
		return nil, ErrNoHello
	case first != recordHandshake:
		return nil, ErrNotTLS
	}
	return c.handshake(tls.Server(&c.tls.records, config), deadline)
}

// ConnectTLS is [Conn.AcceptTLS] for the client side.
func (c *Conn) ConnectTLS(config *tls.Config, timeout time.Duration) (*tls.Conn, error) {
	return c.handshake(tls.Client(&c.tls.records, config), time.Now().Add(timeout))
}

// handshake computes on a temporary goroutine, so that the stack of the connection's own goroutine stays small.
func (c *Conn) handshake(conn *tls.Conn, deadline time.Time) (*tls.Conn, error) {
	if err := c.setDeadline(c.conn.SetDeadline, deadline); err != nil {
		return nil, err
	}
	t, slots := c.tls, c.network.handshakeSlots
	t.phase.Store(handshaking) // not earlier: a plain greeting may still have been queued
	t.conn, t.records.Conn, t.records.slots, t.records.in = conn, c.conn, slots, c.peeked
	c.peeked = nil
	done := make(chan error, 1)
	go func() {
		slots <- struct{}{}
		err := conn.Handshake()
		<-slots
		done <- err
	}()
	if err := <-done; err != nil {
		return nil, err
	}
	if err := c.EndNegotiation(); err != nil {
		return nil, err
	}
	t.records.established = true
	t.phase.Store(encrypted)
	return conn, nil
}
