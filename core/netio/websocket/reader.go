package websocket

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/gobwas/ws"

	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/buffer"
)

// reader is the [netio.Handler] that decodes frames. It passes uncompressed payload on as it arrives, so the length
// of such a frame reserves no memory. The payload of one read forms one batch of the next handler.
type reader struct {
	conn  *Conn
	next  netio.Handler
	plain netio.Reader // input of next

	space  []byte // of plain, during Ingest
	filled int    // bytes of space

	remaining  int64 // payload bytes of the current data frame that have not arrived
	mask       [4]byte
	maskOffset uint8
	masked     bool
	fragmented bool           // the current message has more frames
	compressed *buffer.Buffer // the current message so far, if it is compressed
	inflated   int            // bytes, during Ingest
	pinged     bool           // during Ingest
	farewell   []byte         // payload of the close frame; nil for that of the close reason
}

// Ingest implements [netio.Handler].
func (r *reader) Ingest(p []byte) (used int, status netio.Status) {
	r.inflated = 0
	var err *frameError
	for status == netio.More && err == nil && r.farewell == nil {
		var n int
		if r.remaining > 0 {
			n, status = r.readPayload(p[used:])
		} else {
			n, err = r.readHeader(p[used:])
		}
		if n == 0 {
			break
		}
		if used += n; r.remaining == 0 && !r.fragmented && r.compressed != nil && err == nil {
			status, err = r.inflate()
		}
	}
	if r.pinged {
		r.pinged = false
		r.Link().Outbox.FlushTransport()
	}
	if status == netio.More {
		status = r.feed()
	}
	switch {
	case status != netio.More:
		r.farewell = nil // the next handler has closed first
	case err != nil:
		r.farewell = closePayload(err.status, err.text)
		r.conn.owner.FramingFailed(err)
		status = netio.Closed
	case r.farewell != nil:
		status = netio.Closed
	}
	return used, status
}

// headerScratch keeps the arguments of the header parser off the heap and out of idle connections.
type headerScratch struct {
	source bytes.Reader
	bytes  [ws.MaxHeaderSize]byte
}

var headerScratches = sync.Pool{New: func() any { return new(headerScratch) }}

// parseHeader returns the header at the start of p and its size, which is 0 if the header is incomplete.
func parseHeader(p []byte) (h ws.Header, size int, failure *frameError) {
	if len(p) < ws.MinHeaderSize {
		return h, 0, nil
	}
	s := headerScratches.Get().(*headerScratch)
	s.source.Reset(p)
	h, err := ws.ReadHeaderBuffer(&s.source, s.bytes[:])
	if err == nil {
		size = len(p) - s.source.Len()
	} else if err == ws.ErrHeaderLengthMSB {
		failure = protocolError("invalid 64-bit payload length")
	}
	s.source.Reset(nil)
	headerScratches.Put(s)
	return h, size, failure
}

// readHeader consumes the header of a data frame or a whole control frame, if p holds it.
func (r *reader) readHeader(p []byte) (int, *frameError) {
	h, size, err := parseHeader(p)
	if size == 0 {
		return 0, err
	}
	if err := r.check(h); err != nil {
		return 0, err
	}
	if h.OpCode.IsControl() {
		end := size + int(h.Length)
		if len(p) < end {
			return 0, nil
		}
		return end, r.control(h, p[size:end])
	}
	if h.Rsv1() {
		r.compressed = buffer.New(0)
	}
	if r.compressed != nil {
		if limit := receiveLimit(r.conn.maxPayload()); h.Length > int64(limit-len(r.compressed.B)) {
			return 0, &frameError{ws.StatusMessageTooBig, fmt.Sprintf("compressed message exceeds %d bytes", limit)}
		}
	}
	r.remaining, r.fragmented, r.masked, r.mask, r.maskOffset = h.Length, !h.Fin, h.Masked, h.Mask, 0
	return size, nil
}

// check applies the rules of the protocol to a header. Its texts are those of nats-server.
func (r *reader) check(h ws.Header) *frameError {
	c, control, continuation := r.conn, h.OpCode.IsControl(), h.OpCode == ws.OpContinuation
	switch {
	case h.Rsv2() || h.Rsv3():
		return protocolError("RSV2 and RSV3 must be clear")
	case h.Rsv1() && !c.compress:
		return protocolError("compressed frame received without negotiated permessage-deflate")
	case !h.Masked && c.masked && !c.client:
		return protocolError("mask bit missing")
	case h.OpCode.IsReserved():
		return protocolError("unknown opcode %d", h.OpCode)
	case h.OpCode == ws.OpText && c.noText:
		return &frameError{ws.StatusUnsupportedData, "MQTT packets must be sent in binary frames"}
	case control && h.Length > ws.MaxControlFramePayloadSize:
		return protocolError("control frame length bigger than maximum allowed of 125 bytes")
	case control && !h.Fin:
		return protocolError("control frame does not have final bit set")
	case control && h.Rsv1():
		return protocolError("control frame must not be compressed")
	case continuation && (!r.fragmented || h.Rsv1()):
		return protocolError("invalid continuation frame")
	case !control && !continuation && r.fragmented:
		return protocolError("new message started before final frame for previous message was received")
	}
	return nil
}

func (r *reader) control(h ws.Header, payload []byte) *frameError {
	if h.Masked {
		ws.Cipher(payload, h.Mask, 0)
	}
	switch h.OpCode {
	case ws.OpPing:
		r.conn.queuePong(payload)
		r.pinged = true
	case ws.OpClose:
		if err := checkClose(payload); err != nil {
			return err
		}
		r.farewell = append([]byte{}, payload...)
	}
	return nil
}

// readPayload consumes the part of the current data frame that p holds.
func (r *reader) readPayload(p []byte) (int, netio.Status) {
	p = p[:min(int64(len(p)), r.remaining)]
	n := len(p)
	if r.remaining -= int64(n); r.masked {
		ws.Cipher(p, r.mask, int(r.maskOffset))
		r.maskOffset = uint8((int(r.maskOffset) + n) % len(r.mask))
	}
	if b := r.compressed; b != nil {
		if b.Available() < n {
			b = b.Grow(max(n, len(b.B))) // doubles, so that many fragments take linear time
		}
		b.B, r.compressed = append(b.B, p...), b
		return n, netio.More
	}
	for len(p) > 0 {
		k := copy(r.room(), p)
		if p = p[k:]; r.advance(k) == netio.Closed {
			return n, netio.Closed
		}
	}
	return n, netio.More
}

// room returns the slice for the next bytes of the stream.
func (r *reader) room() []byte {
	if r.space == nil {
		r.space = r.plain.Space()
	}
	return r.space[r.filled:]
}

// advance adds n bytes that were written to room.
func (r *reader) advance(n int) netio.Status {
	if r.filled += n; r.filled < len(r.space) {
		return netio.More
	}
	return r.feed()
}

// feed runs a batch of the next handler.
func (r *reader) feed() netio.Status {
	n := r.filled
	if r.space, r.filled = nil, 0; n == 0 {
		return netio.More
	}
	return r.plain.Feed(r.next, n)
}

// Await implements [netio.Handler]. Ingest never parks: the next handler waits within its own batch.
func (r *reader) Await() netio.Status { return netio.More }

// EndBatch implements [netio.Handler].
func (r *reader) EndBatch() { r.plain.Shrink() }

// Missing implements [netio.Handler].
func (r *reader) Missing([]byte) int { return ws.MaxHeaderSize + ws.MaxControlFramePayloadSize }

// Link implements [netio.Handler].
func (r *reader) Link() *netio.Link { return r.next.Link() }

// Finish implements [netio.Handler]. The close frame follows all other output.
func (r *reader) Finish(err error) {
	r.next.Finish(err)
	r.plain.Release()
	if r.compressed != nil {
		r.compressed.Free()
		r.compressed = nil
	}
	c := r.conn
	if r.farewell == nil {
		reason := c.owner.CloseReason()
		r.farewell = closePayload(closeStatus(reason), reason)
	}
	if !c.out.release() { // otherwise the peer is in the middle of a frame
		c.socket.WriteFinal(c.appendFrame(c.takePongs(), ws.Header{Fin: true, OpCode: ws.OpClose}, r.farewell))
	}
}
