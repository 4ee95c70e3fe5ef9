package netio

import (
	"cmp"
	"io"

	"github.com/trellismq/trellis/core/netio/outbox"
)

// tlsReader is the input of a TLS connection. It decrypts complete records and feeds the plain text to the handler.
type tlsReader struct {
	transport *tlsTransport
	records   Reader
	plain     Reader
	err       error // of decryption
}

func (r *tlsReader) Space() []byte { return r.records.Space() }

func (r *tlsReader) Feed(h Handler, n int) Status {
	r.records.extend(n)
	buf := r.records.buf
	r.transport.records.in = buf.B
	status := r.feedRecords(h)
	buf.B = buf.B[:copy(buf.B, r.transport.records.in)]
	r.transport.records.in = nil // an idle connection must not keep the buffer alive
	r.records.followLookahead(h.Link())
	return status
}

func (r *tlsReader) feedRecords(h Handler) Status {
	for {
		n, err := r.decrypt(r.plain.Space())
		if n > 0 && r.plain.Feed(h, n) == Closed {
			return Closed
		}
		switch err {
		case nil:
		case errWouldBlock:
			if r.transport.records.hasOutput() { // a TLS-level reply, such as a key update
				h.Link().Outbox.Send(nil, outbox.Traffic{}, nil)
			}
			return More
		case io.EOF:
			return Closed
		default:
			r.err = err
			return Closed
		}
	}
}

// decrypt fills p until it is full or no complete record is left.
func (r *tlsReader) decrypt(p []byte) (total int, err error) {
	for total < len(p) && err == nil {
		var n int
		n, err = r.transport.conn.Read(p[total:])
		total += n
	}
	return total, err
}

// failure returns the error that ended the connection, given that of the socket.
func (r *tlsReader) failure(socketErr error) error { return cmp.Or(socketErr, r.err) }

func (r *tlsReader) Shrink() {
	r.records.Shrink()
	r.plain.Shrink()
}

func (r *tlsReader) Release() {
	r.records.Release()
	r.plain.Release()
}
