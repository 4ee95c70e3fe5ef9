package netio

import (
	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/internal/base/budget"
)

// Read buffer sizes in bytes.
const (
	smallRead  = 4 << 10
	normalRead = 128 << 10
	largeRead  = 1 << 20
)

// input receives the bytes that a socket reads. It is a [Reader] or a decoder in front of one.
type input interface {
	Space() []byte
	Feed(h Handler, n int) Status
	Shrink()
	Release()
}

// Reader buffers input for a [Handler]. It holds a buffer only while bytes are unconsumed. A handler that
// decompresses or unframes its input can feed an inner handler through a Reader of its own. The zero value is ready
// for use.
type Reader struct {
	buf      *buffer.Buffer
	blocking bool // reads hold the buffer while they wait, so it stays small until a read fills it
	full     bool // the last read filled the buffer
	large    bool // the last read filled the buffer with large payloads
	// lookahead pays for a large buffer during a flood through a transform, and is nil otherwise.
	lookahead *budget.Server
}

// Space returns the slice into which the next bytes are read.
func (r *Reader) Space() []byte {
	size := normalRead
	switch {
	case r.large, r.lookahead != nil:
		size = largeRead
	case r.blocking && !r.full:
		size = smallRead
	}
	switch {
	case r.buf == nil:
		r.buf = buffer.New(size)
	case cap(r.buf.B) < size:
		r.buf = r.buf.Grow(size - len(r.buf.B))
	}
	return r.buf.B[len(r.buf.B):cap(r.buf.B)]
}

// Feed runs one batch of h after n bytes were read into Space. It returns More or Closed.
func (r *Reader) Feed(h Handler, n int) Status {
	r.extend(n)
	used, status := 0, More
	for {
		var k int
		k, status = h.Ingest(r.buf.B[used:])
		used += k
		if status != Parked {
			break
		}
		if status = h.Await(); status != More {
			break
		}
	}
	h.EndBatch()
	r.large = r.full && h.Link().LargePayloads
	if status == More {
		r.compact(h, used)
		r.followLookahead(h.Link())
	}
	return status
}

// followLookahead allows large reads after a full one whose handler has worked ahead, if the budget has room.
func (r *Reader) followLookahead(link *Link) {
	switch {
	case !r.full || link.Lookahead == nil:
		r.endLookahead()
	case r.lookahead == nil && !r.blocking:
		reserved := link.Lookahead.ReserveLookahead(largeRead)
		if reserved {
			r.lookahead = link.Lookahead
		}
	}
}

// endLookahead gives back the large buffer of a lookahead, unless an incomplete operation needs it.
func (r *Reader) endLookahead() {
	if r.lookahead == nil {
		return
	}
	r.lookahead.ReleaseLookahead(largeRead)
	r.lookahead = nil
	if r.buf != nil && cap(r.buf.B) >= largeRead && len(r.buf.B) < normalRead {
		r.moveTo(normalRead)
	}
}

// moveTo replaces the buffer by one of another size.
func (r *Reader) moveTo(size int) {
	other := buffer.New(size)
	other.B = append(other.B, r.buf.B...)
	r.buf.Free()
	r.buf = other
}

// extend adds the n bytes that were read into Space.
func (r *Reader) extend(n int) {
	r.full = n == r.buf.Available()
	r.buf.B = r.buf.B[:len(r.buf.B)+n]
}

// compact moves the unconsumed bytes to the front, and makes room for the whole operation that they begin.
func (r *Reader) compact(h Handler, used int) {
	rest := r.buf.B[used:]
	if len(rest) == 0 {
		r.buf.B = r.buf.B[:0]
		return
	}
	need := h.Missing(rest)
	r.buf.B = r.buf.B[:copy(r.buf.B, rest)]
	if need > cap(r.buf.B) {
		r.buf = r.buf.Grow(need - len(r.buf.B))
	}
}

// Shrink frees the buffer, or swaps it for a small one, before the connection waits for input.
func (r *Reader) Shrink() {
	r.endLookahead()
	switch {
	case r.buf == nil:
	case len(r.buf.B) == 0:
		r.Release()
	case len(r.buf.B) < smallRead/2 && cap(r.buf.B) > smallRead:
		r.moveTo(smallRead)
	}
}

// Release frees the buffer and drops any unconsumed bytes.
func (r *Reader) Release() {
	if r.buf != nil {
		r.buf.Free()
		r.buf = nil
	}
	r.endLookahead()
}
