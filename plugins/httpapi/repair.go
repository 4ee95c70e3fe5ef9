package httpapi

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"strconv"

	"github.com/nats-io/nats.go"
)

const (
	crlf          = "\r\n"
	headerVersion = "NATS/1.0"
)

// repairHeader returns a header block that nats.go can decode. It leaves out the lines that are no fields.
func repairHeader(block []byte) []byte {
	if _, err := nats.DecodeHeadersMsg(block); err == nil {
		return block
	}
	lines := bytes.Split(block, []byte("\n"))
	repaired := fmt.Appendf(nil, "%s\r\n", bytes.TrimSuffix(lines[0], []byte("\r")))
	if _, err := nats.DecodeHeadersMsg(append(repaired, crlf...)); err != nil {
		repaired = []byte(headerVersion + crlf)
	}
	for _, line := range lines[1:] {
		line = bytes.TrimSuffix(line, []byte("\r"))
		if len(line) == 0 {
			break
		}
		if bytes.IndexByte(line, ':') > 0 {
			repaired = fmt.Appendf(repaired, "%s\r\n", line)
		}
	}
	return append(repaired, crlf...)
}

// repairingConn repairs the header blocks that the server passes on as they were published. nats.go would drop all
// headers of such a message, and report an error of the connection that hides the outcome of another operation.
type repairingConn struct {
	net.Conn
	in       *bufio.Reader
	head     []byte // the unread part of the current protocol line and header block
	verbatim int    // how many bytes of payload follow head
	err      error  // ends the input
}

func repairHeaders(conn net.Conn) net.Conn {
	return &repairingConn{Conn: conn, in: bufio.NewReader(conn)}
}

// Read fills p with all that has arrived, so that nats.go can parse most messages in place.
func (c *repairingConn) Read(p []byte) (n int, err error) {
	for c.err == nil && n < len(p) {
		if len(c.head) > 0 {
			copied := copy(p[n:], c.head)
			c.head = c.head[copied:]
			n += copied
			continue
		}
		if n > 0 && c.in.Buffered() == 0 {
			break
		}
		if c.verbatim == 0 {
			c.err = c.readHead()
			continue
		}
		var read int
		read, c.err = c.in.Read(p[n:min(len(p), n+c.verbatim)])
		c.verbatim -= read
		n += read
	}
	if n > 0 {
		return n, nil
	}
	return 0, c.err
}

// readHead reads the next operation up to its payload.
func (c *repairingConn) readHead() error {
	line, err := c.in.ReadBytes('\n')
	if err != nil {
		return err
	}
	c.head = line
	hasHeader := bytes.HasPrefix(line, []byte("HMSG "))
	if !hasHeader && !bytes.HasPrefix(line, []byte("MSG ")) {
		return nil
	}
	front, total, err := cutSize(bytes.TrimSuffix(line, []byte(crlf)))
	c.verbatim = total + len(crlf)
	if err != nil || !hasHeader {
		return err
	}
	front, size, err := cutSize(front)
	if err != nil || size > total {
		return fmt.Errorf("the server has sent the invalid line %.200q", line)
	}
	block := make([]byte, size)
	if _, err := io.ReadFull(c.in, block); err != nil {
		return err
	}
	c.verbatim -= size
	if size > 0 {
		block = repairHeader(block)
	}
	c.head = fmt.Appendf(front, " %d %d\r\n%s", len(block), total-size+len(block), block)
	return nil
}

// cutSize removes the last argument of a protocol line, which is a size.
func cutSize(line []byte) (front []byte, size int, err error) {
	at := max(bytes.LastIndexByte(line, ' '), 0)
	parsed, err := strconv.ParseUint(string(bytes.TrimPrefix(line[at:], []byte(" "))), 10, 31)
	if err != nil {
		return nil, 0, fmt.Errorf("the server has sent an invalid size: %w", err)
	}
	return line[:at], int(parsed), nil
}
