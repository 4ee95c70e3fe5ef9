package transport

import (
	"encoding/binary"
	"errors"
)

// The first byte of a packet. A later version uses new kinds, which this one ignores.
const (
	kindHello = 1 // session, then the server's name
	kindData  = 2 // the fields of packet, then bytes of the stream
)

const (
	helloHeaderSize = 1 + 8
	dataHeaderSize  = 1 + 5*8
	maxNameSize     = 1 << 10
)

var errMalformed = errors.New("malformed packet")

// packet is one message between two servers. Numbers are little-endian.
type packet struct {
	kind    byte
	session uint64 // of the sender
	// A connection is a pair of generations, one from each side. peerGeneration is 0 until the sender has heard it.
	generation, peerGeneration uint64
	offset                     uint64 // of body in the sender's stream
	acked                      uint64 // bytes that the sender has received
	body                       []byte
}

func (p *packet) appendTo(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(append(b, p.kind), p.session)
	if p.kind == kindData {
		for _, n := range [...]uint64{p.generation, p.peerGeneration, p.offset, p.acked} {
			b = binary.LittleEndian.AppendUint64(b, n)
		}
	}
	return append(b, p.body...)
}

// parsePacket returns a packet whose body points into b.
func parsePacket(b []byte) (packet, error) {
	field := func(i int) uint64 { return binary.LittleEndian.Uint64(b[1+8*i:]) }
	switch {
	case len(b) > helloHeaderSize && len(b) <= helloHeaderSize+maxNameSize && b[0] == kindHello:
		return packet{kind: kindHello, session: field(0), body: b[helloHeaderSize:]}, nil
	case len(b) >= dataHeaderSize && b[0] == kindData:
		return packet{
			kind: kindData, session: field(0), generation: field(1), peerGeneration: field(2), offset: field(3),
			acked: field(4), body: b[dataHeaderSize:],
		}, nil
	}
	return packet{}, errMalformed
}

// channel says who receives a frame.
type channel byte

const (
	channelConsensus channel = iota
	channelCall
)

// In the stream, a frame begins with its channel and its length in four bytes.
const frameHeaderSize = 5

// maxFrameSize bounds what a receiver allocates for one frame.
const maxFrameSize = 1 << 30

var errFrameTooLarge = errors.New("frame exceeds 1 GiB")

type frame struct {
	channel channel
	data    []byte
}

// sendQueue turns frames into a byte stream.
type sendQueue struct {
	parts []framePart
	next  int // index of the first part that is not completely read
	size  int // bytes that are not read
}

// framePart is what is still to be read of one part of a frame. The first part carries the frame's header.
type framePart struct {
	header     [frameHeaderSize]byte
	headerLeft int // bytes at the end of header
	data       []byte
}

func frameSize(parts [][]byte) int {
	size := 0
	for _, part := range parts {
		size += len(part)
	}
	return size
}

// push adds a frame that consists of at least one part. The parts are not copied until they are read.
func (q *sendQueue) push(c channel, parts ...[]byte) {
	if q.next > len(q.parts)/2 {
		n := copy(q.parts, q.parts[q.next:])
		clear(q.parts[n:])
		q.parts = q.parts[:n]
		q.next = 0
	}
	size := frameSize(parts)
	first := framePart{header: [frameHeaderSize]byte{byte(c)}, headerLeft: frameHeaderSize, data: parts[0]}
	binary.LittleEndian.PutUint32(first.header[1:], uint32(size))
	q.parts = append(q.parts, first)
	for _, part := range parts[1:] {
		q.parts = append(q.parts, framePart{data: part})
	}
	q.size += frameHeaderSize + size
}

// appendTo moves up to limit bytes of the stream to b.
func (q *sendQueue) appendTo(b []byte, limit int) []byte {
	limit = min(limit, q.size)
	q.size -= limit
	for end := len(b) + limit; len(b) < end; {
		p := &q.parts[q.next]
		n := min(p.headerLeft, end-len(b))
		b = append(b, p.header[frameHeaderSize-p.headerLeft:][:n]...)
		p.headerLeft -= n
		n = min(len(p.data), end-len(b))
		b = append(b, p.data[:n]...)
		p.data = p.data[n:]
		if p.headerLeft == 0 && len(p.data) == 0 {
			*p = framePart{}
			q.next++
		}
	}
	return b
}

// assembler turns a byte stream into frames.
type assembler struct {
	header  [frameHeaderSize]byte
	filled  int // bytes of header
	data    []byte
	missing int // bytes of data
}

// feed calls deliver for each frame that b completes. The frames do not point into b.
func (a *assembler) feed(b []byte, deliver func(frame)) error {
	for len(b) > 0 {
		if a.filled < frameHeaderSize {
			n := copy(a.header[a.filled:], b)
			b = b[n:]
			a.filled += n
			if a.filled < frameHeaderSize {
				return nil
			}
			size := binary.LittleEndian.Uint32(a.header[1:])
			if size > maxFrameSize {
				return errFrameTooLarge
			}
			// A frame within this packet is allocated by append, which need not zero it first.
			a.missing = int(size)
			if a.missing > len(b) {
				a.data = make([]byte, 0, min(a.missing, window))
			}
		}
		n := min(a.missing, len(b))
		a.data = append(a.data, b[:n]...)
		b = b[n:]
		a.missing -= n
		if a.missing == 0 {
			f := frame{channel(a.header[0]), a.data}
			a.data = nil
			a.filled = 0
			deliver(f)
		}
	}
	return nil
}
