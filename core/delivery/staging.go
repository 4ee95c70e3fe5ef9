package delivery

import (
	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/internal/base/fastpath"
)

// Sizes in bytes.
const (
	// maxStagedPerTarget and maxStaged trigger a write in the middle of a batch, so that the output is still in the
	// processor's cache.
	maxStagedPerTarget = 64 << 10
	maxStaged          = 1 << 20
	// largePayload is the average payload size from which a connection reads into larger buffers.
	largePayload = 4 << 10
	// frameOverhead exceeds what a frame adds to its prefix, reply and payload.
	frameOverhead = 64
)

var tailReuse = fastpath.Enabled("tail-reuse")

// staged is one source's unsent output for one target.
type staged struct {
	target  *Target
	touched bool // listed in output.touched
	buf     *buffer.Buffer
	size    int // bytes in buf
	traffic outbox.Traffic
	bufs    [1][]byte // scratch of gather
	load    outbox.SenderLoad
}

// gather returns the output in the form that an outbox takes.
func (st *staged) gather() [][]byte {
	st.bufs[0] = st.buf.B
	return st.bufs[:]
}

// reset drops the output and keeps the buffer, unless an inbox has taken that.
func (st *staged) reset() {
	st.bufs[0] = nil
	if st.buf != nil {
		st.buf.B = st.buf.B[:0]
	}
	st.size, st.traffic = 0, outbox.Traffic{}
}

// release frees the buffer of an empty staging area.
func (st *staged) release() {
	st.touched, st.traffic = false, outbox.Traffic{} // an Encoder may have skipped every message
	if st.buf != nil {
		st.buf.Free()
		st.buf = nil
	}
}

// hasRoom reports whether st takes n more bytes without a call of reserve.
func (st *staged) hasRoom(n int) bool {
	return st.buf != nil && st.buf.Available() >= n && st.size+n <= maxStagedPerTarget
}

// reserve makes room for n more bytes in st. It may write what st holds.
func (o *output) reserve(st *staged, n int) {
	if !st.touched {
		st.touched = true
		o.touched = append(o.touched, st)
	}
	if st.size+n > maxStagedPerTarget {
		o.write(st)
	}
	switch {
	case st.buf == nil:
		st.buf = buffer.New(n)
	case st.buf.Available() < n:
		st.buf = st.buf.Grow(max(n, cap(st.buf.B)))
	}
}

// commit records that n bytes were added to st.
func (o *output) commit(st *staged, n int) {
	st.size += n
	o.size += n
	if o.size >= maxStaged {
		o.writeStaged()
	}
}

// countFor adds n to the pending count of d.
func (o *output) countFor(d *destination, n int64) {
	if d.count == 0 {
		o.counted = append(o.counted, d)
	}
	d.count += n
}

// stage adds m to the output for d.
func (o *output) stage(d *destination, m *Message) {
	st := d.staged
	o.countFor(d, 1)
	st.traffic.Messages++
	st.traffic.Bytes += int64(len(m.Payload))
	if m.StoredSubject != nil && st.target.peer == nil {
		d = o.rename(d, m.StoredSubject)
	}
	if size := len(d.prefix) + len(m.Reply) + len(m.Payload) + frameOverhead; !st.hasRoom(size) {
		o.reserve(st, size)
	}
	buf := st.buf
	before := len(buf.B)
	if st.target.takesTail(m) { // appendFrame would do the same, at the cost of a call
		buf.B = d.appendWithTail(buf.B, m)
	} else {
		buf.B = o.appendFrame(buf.B, d, m)
	}
	o.commit(st, len(buf.B)-before)
}

// rename returns a copy of d that shows the receiver another subject. It is valid until the next call.
func (o *output) rename(d *destination, name []byte) *destination {
	o.renamed = *d
	o.renamed.name = name
	if d.staged.target.framer == nil {
		o.prefix = protocol.AppendPrefix(o.prefix[:0], name, d.sub.key)
		o.renamed.prefix = o.prefix
	}
	return &o.renamed
}

// appendFrame appends m in the encoding of d's target.
func (o *output) appendFrame(dst []byte, d *destination, m *Message) []byte {
	t := d.staged.target
	if t.peer != nil {
		return d.appendPeerFrame(dst, m)
	}
	if t.framer != nil {
		if o.view == nil {
			o.view = new(Message)
		}
		if t.encoder != nil {
			return t.encoder.AppendDelivery(dst, d.sub.key, d.view(m, o.view), o.from.pathTo(d))
		}
		m.Ingest = o.batch.generation.ingest
		return t.framer.AppendFrame(dst, d.sub.key, d.view(m, o.view))
	}
	if t.takesTail(m) {
		return d.appendWithTail(dst, m)
	}
	return protocol.AppendMessage(dst, d.prefix, m.Reply, m.HeaderSize, m.Payload, t.headers.Load())
}

// takesTail reports whether the frame of m for t can end with the bytes that the publisher has sent.
func (t *Target) takesTail(m *Message) bool {
	speaksClientProtocol := t.peer == nil && t.framer == nil
	return speaksClientProtocol && m.Tail != nil && (m.HeaderSize == 0 || t.headers.Load()) && tailReuse
}

// appendWithTail appends the frame of a message whose tail the target of d takes.
func (d *destination) appendWithTail(dst []byte, m *Message) []byte {
	prefix := d.prefix
	if m.HeaderSize == 0 {
		prefix = prefix[1:] // HMSG becomes MSG
	}
	return append(append(dst, prefix...), m.Tail...)
}

// reply stages protocol text for the source's own target.
func (o *output) reply(text string) {
	o.endRun()
	o.reserve(&o.own, len(text))
	o.own.buf.B = append(o.own.buf.B, text...)
	o.commit(&o.own, len(text))
}
