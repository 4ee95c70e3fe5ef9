package netio

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/core/netio/outbox"
)

const (
	recordHandshake  = 0x16 // first byte of a handshake record
	majorVersion     = 3    // second byte of every record
	recordHeaderSize = 5
	maxRecordSize    = maxPlaintext + 2<<10 // bytes, without the header
	// maxRecordBacklog bounds, in bytes, the TLS-level replies queued for a peer that does not read.
	maxRecordBacklog = 1 << 20
)

var errRecordBacklog = errors.New("the peer does not read the TLS messages it requests")

// errWouldBlock is returned by a read that has no complete record. A temporary error leaves a tls.Conn usable.
var errWouldBlock error = wouldBlock{}

type wouldBlock struct{}

func (wouldBlock) Error() string   { return "no complete TLS record yet" }
func (wouldBlock) Timeout() bool   { return true }
func (wouldBlock) Temporary() bool { return true }

// recordConn is the net.Conn beneath a tls.Conn. During the handshake it uses the socket. Afterwards it never blocks,
// because a partial write breaks a tls.Conn for good: reads take what the socket has read, and writes are buffered.
//
// Reads return one record at a time, so that the tls.Conn's own read buffer does not grow.
type recordConn struct {
	net.Conn
	pace *handshakePace // nil once the handshake is complete

	in     []byte // read but not consumed; belongs to the reading goroutine
	record int    // bytes at the start of in that belong to a complete record

	mu struct {
		sync.Mutex
		out *buffer.Buffer // records not yet written; nil for none
		off int            // bytes of out already written
	}
	scratch [1][]byte // of the goroutine that flushes
}

func (c *recordConn) established() bool { return c.pace == nil }

// Read implements [net.Conn].
func (c *recordConn) Read(p []byte) (int, error) {
	if c.record == 0 {
		if err := c.nextRecord(); err != nil {
			return 0, err
		}
	}
	n := copy(p, c.in[:c.record])
	c.in, c.record = c.in[n:], c.record-n
	return n, nil
}

// nextRecord sets c.record. It waits only during the handshake.
func (c *recordConn) nextRecord() error {
	for {
		c.record = completeRecord(c.in)
		switch {
		case c.established() && c.record > 0:
			return nil
		case c.established():
			return errWouldBlock
		case c.record > 0:
			return c.pace.admit(c.in[:c.record])
		}
		if err := c.readSocket(); err != nil {
			return err
		}
	}
}

// completeRecord returns the length of the record at the start of p, or 0 if it is incomplete. For bytes that cannot
// be a record it returns their length, so that the tls.Conn rejects them.
func completeRecord(p []byte) int {
	if len(p) < recordHeaderSize {
		return 0
	}
	size := int(p[3])<<8 | int(p[4])
	switch {
	case p[1] != majorVersion || size > maxRecordSize:
		return len(p)
	case len(p) < recordHeaderSize+size:
		return 0
	}
	return recordHeaderSize + size
}

// readSocket blocks for more bytes during the handshake.
func (c *recordConn) readSocket() error {
	at := len(c.in)
	c.in = append(c.in, make([]byte, peekSize)...)
	n, err := c.pace.transfer(net.Conn.Read, c.Conn, c.in[at:])
	c.in = c.in[:at+n]
	if err == io.EOF && at > 0 {
		return io.ErrUnexpectedEOF
	}
	return err
}

// Write implements [net.Conn].
func (c *recordConn) Write(p []byte) (int, error) {
	if !c.established() {
		c.pace.hasHello = false
		return c.pace.transfer(net.Conn.Write, c.Conn, p)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reserveLocked(len(p))
	if len(c.mu.out.B) > maxRecordBacklog {
		return 0, errRecordBacklog
	}
	c.mu.out = c.mu.out.Grow(len(p))
	c.mu.out.B = append(c.mu.out.B, p...)
	return len(p), nil
}

// SetWriteDeadline implements [net.Conn].
func (c *recordConn) SetWriteDeadline(t time.Time) error {
	if c.established() {
		return nil
	}
	return c.Conn.SetWriteDeadline(t)
}

// reserve sizes the output buffer for n bytes that are about to be written.
func (c *recordConn) reserve(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reserveLocked(n)
}

func (c *recordConn) reserveLocked(n int) {
	if c.mu.out == nil {
		c.mu.out, c.mu.off = buffer.New(n), 0
	}
}

func (c *recordConn) hasOutput() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.out != nil
}

// flush writes the buffered records to the socket, and reports whether all went out. One goroutine flushes at a time.
func (c *recordConn) flush(socket outbox.Transport, block bool) (complete bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.mu.out != nil {
		out, off := c.mu.out, c.mu.off
		c.mu.out = nil
		c.mu.Unlock()
		c.scratch[0] = out.B[off:]
		n, err := writeTo(socket, c.scratch[:], block)
		c.scratch[0] = nil
		c.mu.Lock()
		if off += n; off == len(out.B) {
			out.Free()
			continue
		}
		if later := c.mu.out; later != nil {
			out = out.Grow(len(later.B))
			out.B = append(out.B, later.B...)
			later.Free()
		}
		c.mu.out, c.mu.off = out, off
		return false, err
	}
	return true, nil
}

// release frees the output buffer.
func (c *recordConn) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.out != nil {
		c.mu.out.Free()
		c.mu.out = nil
	}
}
