package wire

import (
	"crypto/tls"
	"errors"
	"os"
	"testing"
	"time"
)

// Secure makes the connection a TLS connection: what is sent and expected from now on goes through
// it. It returns what the handshake established.
func (c *Conn) Secure(config *tls.Config) tls.ConnectionState {
	c.tb.Helper()
	conn, err := c.Shake(config)
	if err != nil {
		c.tb.Fatal(err)
	}
	return conn.ConnectionState()
}

// Shake is Secure for handshakes that may fail: it returns the error.
func (c *Conn) Shake(config *tls.Config) (*tls.Conn, error) {
	conn := tls.Client(c.tcp, config)
	if err := c.tcp.SetDeadline(time.Now().Add(Patience)); err != nil {
		return nil, err
	}
	if err := conn.Handshake(); err != nil {
		return nil, err
	}
	c.rw = conn
	c.in.Reset(conn)
	return conn, nil
}

// ExpectBroken expects the end of the connection, by whatever TLS makes of it, and no operation
// before it.
func (c *Conn) ExpectBroken() {
	c.tb.Helper()
	op, err := c.next(Patience)
	if op != "" || err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		c.tb.Fatalf("expected the connection to break, got %s, %v", quote(op), err)
	}
}

// OpenSecure connects, reads the INFO line in clear and makes the connection a TLS connection.
func OpenSecure(tb testing.TB, addr string, config *tls.Config) *Conn {
	tb.Helper()
	c := Open(tb, addr)
	c.Secure(config)
	return c
}

// ReadySecure does the same and logs in as Ready does.
func ReadySecure(tb testing.TB, addr string, config *tls.Config, members ...string) *Conn {
	tb.Helper()
	c := OpenSecure(tb, addr, config)
	c.Send(Login(members...))
	c.Sync()
	return c
}
