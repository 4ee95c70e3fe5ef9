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
		frame, err := ws.ReadFrame(c.frames)
		if err != nil {
			return 0, err
		}
		if frame.Header.OpCode == ws.OpClose {
			return 0, io.EOF
		}
		if !frame.Header.OpCode.IsControl() {
			c.received.Write(frame.Payload)
		}
	}
	return c.received.Read(p)
}
