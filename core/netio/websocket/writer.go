package websocket

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/gobwas/ws"

	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/core/netio/outbox"
)

// Sizes of output in bytes.
const (
	// blockSize is the payload of one write. With its headers it fits a pooled buffer and one TLS write.
	blockSize = 111 << 10
	// maxFrame avoids 64-bit lengths, which nats.go accepts only up to a limit that depends on the account.
	maxFrame     = math.MaxUint16
	browserFrame = 4096
)

// writer encodes the output. It belongs to the goroutine that writes.
//
// If the socket takes only part of a chunk, the chunk's payload counts as unwritten. The outbox offers it again first,
// and the writer skips it once the chunk is out.
type writer struct {
	conn   *Conn
	lower  outbox.Transport
	chunk  *buffer.Buffer // frames, or nil
	unsent [1][]byte      // the rest of chunk
	ahead  int            // bytes at the start of the next write that are already encoded
}

func (w *writer) write(bufs [][]byte, write func(outbox.Transport, [][]byte) (int, error)) (int, error) {
	done, total := 0, outbox.Size(bufs)
	for {
		if w.chunk != nil {
			rest := w.unsent[0]
			n, err := write(w.lower, w.unsent[:])
			if w.unsent[0] = rest[n:]; n < len(rest) || err != nil {
				return done, err
			}
			w.release()
		}
		n := min(w.ahead, total-done)
		w.ahead -= n
		done += n
		pongs := w.conn.takePongs()
		if done == total && pongs == nil {
			if total == 0 {
				return write(w.lower, nil) // TLS may have output of its own
			}
			return done, nil
		}
		w.encode(pongs, bufs, done, min(total-done, blockSize))
	}
}

// release frees the chunk, and reports whether there was one.
func (w *writer) release() bool {
	if w.chunk == nil {
		return false
	}
	w.chunk.Free()
	w.chunk, w.unsent[0] = nil, nil
	return true
}

// encode makes the next chunk from control frames and from size bytes of bufs at offset.
func (w *writer) encode(control []byte, bufs [][]byte, offset, size int) {
	c := w.conn
	message := min(maxFrame, messageLimit(c.maxPayload()))
	frame := message
	if c.browser {
		frame = min(frame, browserFrame)
	}
	// The slack covers the header of each frame and of each message's last fragment.
	w.chunk = buffer.New(len(control) + size + (2*(size/frame)+2)*ws.MaxHeaderSize)
	out := append(w.chunk.B, control...)
	w.ahead += size
	for end := offset + size; offset < end; offset += message {
		if n := min(message, end-offset); c.compress && n >= minCompressed {
			out = c.appendCompressed(out, bufs, offset, n, frame)
		} else {
			out = c.appendPlain(out, bufs, offset, n, frame)
		}
	}
	w.chunk.B, w.unsent[0] = out, out
}

// appendPlain appends size bytes of bufs at offset as messages of one frame each.
func (c *Conn) appendPlain(out []byte, bufs [][]byte, offset, size, frame int) []byte {
	for end := offset + size; offset < end; offset += frame {
		h := c.header(ws.Header{Fin: true, OpCode: ws.OpBinary}, min(frame, end-offset))
		out = maskPayload(appendRange(appendHeader(out, h), bufs, offset, int(h.Length)), h)
	}
	return out
}

// appendCompressed appends size bytes of bufs at offset as one compressed message, if that is shorter.
func (c *Conn) appendCompressed(out []byte, bufs [][]byte, offset, size, frame int) []byte {
	d := deflaters.Get().(*deflater)
	defer deflaters.Put(d)
	p := d.deflate(appendRange(out[len(out):], bufs, offset, size))
	if len(p) >= size {
		return c.appendPlain(out, bufs, offset, size, frame)
	}
	if c.safari {
		frame = len(p)
	}
	for h := (ws.Header{OpCode: ws.OpBinary, Rsv: ws.Rsv(true, false, false)}); len(p) > 0; h = (ws.Header{}) {
		n := min(frame, len(p))
		h.Fin = n == len(p)
		out, p = c.appendFrame(out, h, p[:n]), p[n:]
	}
	return out
}

// appendRange appends size bytes of bufs at offset.
func appendRange(out []byte, bufs [][]byte, offset, size int) []byte {
	for _, b := range bufs {
		skip := min(offset, len(b))
		n := min(size, len(b)-skip)
		out = append(out, b[skip:skip+n]...)
		if offset, size = offset-skip, size-n; size == 0 {
			break
		}
	}
	return out
}

func (c *Conn) appendFrame(out []byte, h ws.Header, payload []byte) []byte {
	h = c.header(h, len(payload))
	return maskPayload(append(appendHeader(out, h), payload...), h)
}

// header completes the header of an outgoing frame.
func (c *Conn) header(h ws.Header, length int) ws.Header {
	if h.Length, h.Masked = int64(length), c.client && c.masked; h.Masked {
		binary.LittleEndian.PutUint32(h.Mask[:], rand.Uint32()) // ChaCha8, seeded by the operating system
	}
	return h
}

// maskPayload masks the payload at the end of out, if the header says so.
func maskPayload(out []byte, h ws.Header) []byte {
	if h.Masked {
		ws.Cipher(out[len(out)-int(h.Length):], h.Mask, 0)
	}
	return out
}

// appender is an [io.Writer] that appends to a slice.
type appender struct {
	out     []byte
	scratch [ws.MaxHeaderSize]byte
}

var appenders = sync.Pool{New: func() any { return new(appender) }}

func (a *appender) Write(p []byte) (int, error) {
	a.out = append(a.out, p...)
	return len(p), nil
}

func appendHeader(out []byte, h ws.Header) []byte {
	a := appenders.Get().(*appender)
	a.out = slices.Grow(out, ws.MaxHeaderSize)
	_ = ws.WriteHeaderBuffer(a, h, a.scratch[:]) // neither the writer nor the length can be at fault
	out, a.out = a.out, nil
	appenders.Put(a)
	return out
}
