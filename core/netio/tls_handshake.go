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
// only for reading the connection state. The timeout counts the waits for the peer, but not the server's own work.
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
	return c.handshake(tls.Server(&c.tls.records, config), time.Until(deadline), c.network.handshakeSlots)
}

// ConnectTLS is [Conn.AcceptTLS] for the client side.
func (c *Conn) ConnectTLS(config *tls.Config, timeout time.Duration) (*tls.Conn, error) {
	return c.handshake(tls.Client(&c.tls.records, config), timeout, nil)
}

// handshake computes on a temporary goroutine, so that the stack of the connection's own goroutine stays small.
// Without slots, it waits for no other handshake.
func (c *Conn) handshake(conn *tls.Conn, timeout time.Duration, slots chan struct{}) (*tls.Conn, error) {
	setDeadline := func(deadline time.Time) error { return c.setDeadline(c.conn.SetDeadline, deadline) }
	t, pace := c.tls, &handshakePace{setDeadline: setDeadline, remaining: timeout, slots: slots}
	t.phase.Store(handshaking) // not earlier: a plain greeting may still have been queued
	t.conn, t.records.Conn, t.records.pace, t.records.in = conn, c.conn, pace, c.peeked
	c.peeked = nil
	done := make(chan error, 1)
	go func() {
		err := conn.Handshake()
		pace.releaseSlot()
		done <- err
	}()
	if err := <-done; err != nil {
		return nil, err
	}
	if err := c.EndNegotiation(); err != nil {
		return nil, err
	}
	t.records.pace = nil
	t.phase.Store(encrypted)
	return conn, nil
}
