package netio

import (
	"crypto/tls"
	"io"
	"sync/atomic"

	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/core/netio/outbox"
)

// Values of tlsTransport.phase.
const (
	plaintext uint32 = iota
	handshaking
	encrypted
)

const (
	// maxPlaintext is the largest plain text of one TLS record, in bytes.
	maxPlaintext = 16 << 10
	// encryptSize is the number of bytes encrypted per write. Seven records fit a pooled buffer.
	encryptSize = 7 * maxPlaintext
	// recordOverhead exceeds the bytes that a record adds to its plain text.
	recordOverhead = 128
)

// tlsTransport writes to a socket, in plain text before a handshake and encrypted after it.
//
// When the socket takes only part of a record, its plain text counts as unwritten and stays in the outbox, which
// offers it again first. The transport skips it once the record is out. Limits and deadlines therefore treat a TLS
// connection like any other.
type tlsTransport struct {
	socket      outbox.Transport
	conn        *tls.Conn // nil before the handshake
	records     recordConn
	phase       atomic.Uint32
	interrupted atomic.Bool
	ahead       int // bytes at the start of the next write that are already encrypted
}

// TryWrite implements [outbox.Transport].
func (t *tlsTransport) TryWrite(bufs [][]byte) (int, error) { return t.write(bufs, false) }

// Write implements [outbox.Transport].
func (t *tlsTransport) Write(bufs [][]byte) (int, error) { return t.write(bufs, true) }

// Interrupt implements [outbox.Transport].
func (t *tlsTransport) Interrupt() {
	t.interrupted.Store(true)
	t.socket.Interrupt()
}

func (t *tlsTransport) write(bufs [][]byte, block bool) (int, error) {
	switch t.phase.Load() {
	case plaintext:
		return writeTo(t.socket, bufs, block)
	case handshaking:
		return outbox.Size(bufs), nil // the peer could not read it
	}
	at := cursor{bufs: bufs}
	written := 0
	for {
		complete, err := t.records.flush(t.socket, block)
		if !complete || err != nil {
			return written, err
		}
		n := at.skip(t.ahead)
		t.ahead -= n
		written += n
		if at.atEnd() {
			return written, nil
		}
		if err := t.encrypt(at); err != nil {
			return written, err
		}
	}
}

func writeTo(t outbox.Transport, bufs [][]byte, block bool) (int, error) {
	if block {
		return t.Write(bufs)
	}
	return t.TryWrite(bufs)
}

// encrypt turns up to encryptSize bytes from the cursor into records.
func (t *tlsTransport) encrypt(at cursor) error {
	p := at.bufs[at.index][at.off:]
	if at.index < len(at.bufs)-1 && len(p) < encryptSize {
		joined := buffer.New(encryptSize)
		defer joined.Free()
		p = at.gather(joined.B, encryptSize)
	}
	p = p[:min(len(p), encryptSize)]
	t.records.reserve(len(p) + (len(p)/maxPlaintext+1)*recordOverhead)
	_, err := t.conn.Write(p)
	t.ahead = len(p)
	return err
}

// appendDecrypted waits for plain text during negotiation, and appends that of all complete records to p.
func (t *tlsTransport) appendDecrypted(p []byte, socket io.Reader) ([]byte, error) {
	for before := len(p); ; {
		var err error
		switch p, err = appendRead(p, t.conn); {
		case err == errWouldBlock && len(p) > before:
			return p, nil
		case err == errWouldBlock:
			t.records.in, err = appendRead(t.records.in, socket)
		}
		if err != nil {
			return p, err
		}
	}
}

// close sends close_notify if that is possible without blocking.
func (t *tlsTransport) close() {
	if t.phase.Load() == encrypted { // errors do not matter: the socket is closed next
		_ = t.conn.CloseWrite()
		_, _ = t.records.flush(t.socket, false)
	}
	t.records.release()
}

// cursor is a position in a list of slices, which it does not modify.
type cursor struct {
	bufs  [][]byte
	index int
	off   int
}

func (c *cursor) atEnd() bool { return c.index == len(c.bufs) }

// skip advances by at most n bytes and past empty slices, and returns the number of bytes skipped.
func (c *cursor) skip(n int) (skipped int) {
	for !c.atEnd() {
		remaining := len(c.bufs[c.index]) - c.off
		if remaining > n-skipped {
			c.off += n - skipped
			return n
		}
		skipped += remaining
		c.index, c.off = c.index+1, 0
	}
	return skipped
}

// gather appends the bytes from the cursor on to dst, until dst has limit bytes.
func (c *cursor) gather(dst []byte, limit int) []byte {
	off := c.off
	for _, b := range c.bufs[c.index:] {
		dst = append(dst, b[off:min(len(b), off+limit-len(dst))]...)
		off = 0
	}
	return dst
}
