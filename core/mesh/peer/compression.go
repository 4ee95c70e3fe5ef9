package peer

import (
	"math"
	"sync/atomic"

	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/core/netio/outbox"
)

// blockSize is the number of bytes compressed into one chunk.
const blockSize = 64 << 10

// neverCompressed is the value of transport.plainBytes while compression is off.
const neverCompressed = math.MaxInt64

// transport writes a connection's output, compressed from a given offset on.
//
// If the socket takes only part of a chunk, the chunk's input counts as unwritten. The outbox offers it again first,
// and the transport skips it once the chunk is out.
type transport struct {
	outbox.Transport
	clock        *timing.Clock
	plainBytes   atomic.Int64 // offset at which compression starts
	level        atomic.Value // peerproto.Mode
	blockedSince atomic.Int64 // when the current blocking write began, in Unix nanoseconds; 0 for none

	// These belong to the goroutine that writes.
	consumed int64          // bytes written plain or encoded
	chunk    *buffer.Buffer // encoded output, or nil
	unsent   [1][]byte      // the rest of chunk
	ahead    int            // bytes at the start of the next write that are already encoded
}

func (t *transport) init(inner outbox.Transport, c *timing.Clock) {
	t.Transport = inner
	t.clock = c
	t.plainBytes.Store(neverCompressed)
}

// TryWrite implements [outbox.Transport].
func (t *transport) TryWrite(bufs [][]byte) (int, error) {
	return t.write(bufs, outbox.Transport.TryWrite)
}

// Write implements [outbox.Transport].
func (t *transport) Write(bufs [][]byte) (int, error) {
	t.blockedSince.Store(t.clock.Now().UnixNano())
	defer t.blockedSince.Store(0)
	return t.write(bufs, outbox.Transport.Write)
}

func (t *transport) write(bufs [][]byte, write func(outbox.Transport, [][]byte) (int, error)) (int, error) {
	if t.plainBytes.Load() == neverCompressed || len(bufs) == 0 && t.chunk == nil {
		n, err := write(t.Transport, bufs)
		t.consumed += int64(n)
		return n, err
	}
	for done, total := 0, outbox.Size(bufs); ; t.encode(bufs, done) {
		if t.chunk != nil {
			rest := t.unsent[0]
			n, err := write(t.Transport, t.unsent[:])
			t.unsent[0] = rest[n:]
			if n < len(rest) || err != nil {
				return done, err
			}
			t.chunk.Free()
			t.chunk = nil
			t.unsent[0] = nil
		}
		n := min(t.ahead, total-done)
		t.ahead -= n
		done += n
		if done == total {
			return done, nil
		}
	}
}

// encode makes the next chunk from the bytes of bufs at offset.
func (t *transport) encode(bufs [][]byte, offset int) {
	size, plain := blockSize, t.plainBytes.Load()-t.consumed
	if plain > 0 {
		size = int(min(plain, blockSize))
	}
	block := buffer.New(size)
	for _, b := range bufs {
		skip := min(offset, len(b))
		offset -= skip
		block.B = append(block.B, b[skip:min(len(b), skip+size-len(block.B))]...)
	}
	t.chunk = block
	t.ahead = len(block.B)
	t.consumed += int64(t.ahead)
	if plain <= 0 {
		t.chunk = buffer.New(len(peerproto.StreamHeader) + peerproto.ChunkBound(t.ahead))
		if plain == 0 {
			t.chunk.B = append(t.chunk.B, peerproto.StreamHeader...)
		}
		t.chunk.B = peerproto.AppendChunk(t.chunk.B, block.B, t.level.Load().(peerproto.Mode))
		block.Free()
	}
	t.unsent[0] = t.chunk.B
}

// decompressor decodes the chunks of a compressed connection and feeds the parser.
type decompressor struct {
	plain   plainInput
	reader  netio.Reader
	scratch *buffer.Buffer // holds a decoded block during ingest
}

// plainInput is the handler of the decompressed bytes.
type plainInput struct{ *input }

func (p plainInput) Ingest(b []byte) (int, netio.Status) { return p.parse(b) }
func (p plainInput) Missing(b []byte) int                { return p.parser.Missing(b) }

// ingest handles the complete chunks at the start of p, as few batches as the reader's buffer allows.
func (d *decompressor) ingest(p []byte) (used int, status netio.Status) {
	defer d.release()
	space, filled := d.reader.Space(), 0
	for len(p)-used >= peerproto.ChunkSize(p[used:]) {
		n := peerproto.ChunkSize(p[used:])
		block, err := peerproto.DecodeChunk(p[used:used+n], d.alloc)
		if err != nil {
			d.plain.conn.Fail(ProtocolViolation, err.Error())
			return used, netio.Closed
		}
		for used += n; len(block) > 0; {
			k := copy(space[filled:], block)
			block = block[k:]
			filled += k
			if filled == len(space) {
				if d.reader.Feed(d.plain, filled) == netio.Closed {
					return used, netio.Closed
				}
				space = d.reader.Space()
				filled = 0
			}
		}
	}
	if filled == 0 {
		return used, netio.More
	}
	return used, d.reader.Feed(d.plain, filled)
}

func (d *decompressor) alloc(size int) []byte {
	if d.scratch == nil {
		d.scratch = buffer.New(size)
	}
	d.scratch = d.scratch.Grow(size)
	return d.scratch.B[:size]
}

func (d *decompressor) release() {
	if d.scratch != nil {
		d.scratch.Free()
		d.scratch = nil
	}
	d.reader.Shrink()
}
