package netio

import "github.com/trellismq/trellis/internal/core/buffer"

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
}

// Space returns the slice into which the next bytes are read.
func (r *Reader) Space() []byte {
	size := normalRead
	switch {
	case r.large:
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
	}
	return status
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
	switch {
	case r.buf == nil:
	case len(r.buf.B) == 0:
		r.Release()
	case len(r.buf.B) < smallRead/2 && cap(r.buf.B) > smallRead:
		small := buffer.New(smallRead)
		small.B = append(small.B, r.buf.B...)
		r.buf.Free()
		r.buf = small
	}
}

// Release frees the buffer and drops any unconsumed bytes.
func (r *Reader) Release() {
	if r.buf != nil {
		r.buf.Free()
		r.buf = nil
	}
}
