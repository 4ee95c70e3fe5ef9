package wire

import (
	"crypto/tls"
	"errors"
	"os"
	"time"
)

// ExpectRefusal expects the broker to refuse the handshake that begins now, and returns the error that
// the client sees. With TLS 1.3 it sees it only after its own part of the handshake is done.
func (c *Conn) ExpectRefusal(config *tls.Config) error {
	c.tb.Helper()
	conn, err := c.Shake(config)
	if err == nil {
		if err := c.tcp.SetReadDeadline(time.Now().Add(Patience)); err != nil {
			c.tb.Fatal(err)
		}
		_, err = conn.Read(make([]byte, 1))
	}
	if err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		c.tb.Fatalf("the broker did not refuse the handshake: %v", err)
	}
	return err
}
