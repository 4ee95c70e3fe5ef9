//go:build integration

package paths

import (
	"bytes"
	"io"
	"net"
	"strings"

	"github.com/gobwas/ws"
	"github.com/gobwas/ws/wsutil"
)

// webSocketConn carries a stream of bytes in binary messages.
type webSocketConn struct {
	net.Conn
	frames   io.Reader
	received bytes.Buffer
}

func overWebSocket(url string) dialer {
	return func(c cell, _ string) net.Conn {
		var d ws.Dialer
		if strings.HasSuffix(url, "/mqtt") {
			d.Protocols = []string{"mqtt"}
		}
		conn, buffered, _, err := d.Dial(c.Context(), url)
		if err != nil {
			c.Fatal(err)
		}
		if buffered == nil {
			return &webSocketConn{Conn: conn, frames: conn}
		}
		return &webSocketConn{Conn: conn, frames: buffered}
	}
}

func (c *webSocketConn) Write(p []byte) (int, error) {
	return len(p), wsutil.WriteClientBinary(c.Conn, p)
}

func (c *webSocketConn) Read(p []byte) (int, error) {
	for c.received.Len() == 0 {
		header, err := ws.ReadHeader(c.frames)
		if err != nil {
			return 0, err
		}
		if header.OpCode == ws.OpClose {
			return 0, io.EOF
		}
		var to io.Writer = &c.received
		if header.OpCode.IsControl() {
			to = io.Discard
		}
		if _, err := io.CopyN(to, c.frames, header.Length); err != nil {
			return 0, err
		}
	}
	return c.received.Read(p)
}
