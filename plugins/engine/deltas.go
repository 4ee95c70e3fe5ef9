package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// errDelta: what the log of the index says is not what was written.
var errDelta = errors.New("malformed record of the index")

// The log of the index has what the messages of a stream do not tell. A record is what one step has changed: a row of deltas, each of them a byte for its
// kind and a few numbers of variable length, but for hashes.
const (
	deltaID       = 1 + iota // hash (16 bytes), sequence, time (milliseconds): an id to remember
	deltaDeadline            // sequence, time (milliseconds): when a message goes
	deltaNever               // sequence: a message that does not go for its age
	deltaLast                // sequence, time (nanoseconds), length, id: the last message, which may be gone
	deltaBookmark            // sequence, length, name, length, id: see Bookmark
	deltaForget              // time (nanoseconds): ids up to then are not remembered any more
)

// delta is one of them, read.
type delta struct {
	kind byte
	hash [2]uint64
	seq  uint64
	at   int64
	id   []byte
	name []byte
}

func (st *step) noteID(hash [2]uint64, seq uint64, at int64) {
	st.index = append(st.index, deltaID)
	st.index = binary.LittleEndian.AppendUint64(st.index, hash[0])
	st.index = binary.LittleEndian.AppendUint64(st.index, hash[1])
	st.index = binary.AppendUvarint(st.index, seq)
	st.index = binary.AppendVarint(st.index, at/millisecond)
}

func (st *step) noteForget(upTo int64) {
	st.index = binary.AppendVarint(append(st.index, deltaForget), upTo)
}

func (st *step) noteDeadline(d deadline) {
	if d.at == 0 {
		st.index = binary.AppendUvarint(append(st.index, deltaNever), d.seq)
		return
	}
	st.index = binary.AppendUvarint(append(st.index, deltaDeadline), d.seq)
	st.index = binary.AppendVarint(st.index, d.at/millisecond)
}

func (st *step) noteLast(seq uint64, at int64, id []byte) {
	st.index = binary.AppendUvarint(append(st.index, deltaLast), seq)
	st.index = binary.AppendVarint(st.index, at)
	st.index = binary.AppendUvarint(st.index, uint64(len(id)))
	st.index = append(st.index, id...)
}

// readDeltas hands over the deltas of a record.
func readDeltas(record []byte, use func(*delta)) error {
	r := reader{rest: record}
	for len(r.rest) > 0 && !r.broken {
		d := delta{kind: r.bytes(1)[0]}
		switch d.kind {
		case deltaID:
			hash := r.bytes(16)
			d.hash = [2]uint64{binary.LittleEndian.Uint64(hash), binary.LittleEndian.Uint64(hash[8:])}
			d.seq, d.at = r.number(), r.signed()*millisecond
		case deltaDeadline:
			d.seq, d.at = r.number(), r.signed()*millisecond
		case deltaNever:
			d.seq = r.number()
		case deltaLast:
			d.seq, d.at = r.number(), r.signed()
			d.id = r.bytes(r.number())
		case deltaBookmark:
			d.seq = r.number()
			d.name = r.bytes(r.number())
			d.id = r.bytes(r.number())
		case deltaForget:
			d.at = r.signed()
		default:
			return fmt.Errorf("%w: kind %d", errDelta, d.kind)
		}
		if !r.broken {
			use(&d)
		}
	}
	if r.broken {
		return fmt.Errorf("%w: it is cut off", errDelta)
	}
	return nil
}

// reader takes values off bytes. What comes after the end is zero, and breaks it.
type reader struct {
	rest   []byte
	broken bool
}

func (r *reader) bytes(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.broken = true
		return make([]byte, min(n, 16))
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

func (r *reader) number() uint64 {
	v, n := binary.Uvarint(r.rest)
	r.bytes(uint64(max(n, 0)))
	r.broken = r.broken || n <= 0
	return v
}

func (r *reader) signed() int64 {
	v, n := binary.Varint(r.rest)
	r.bytes(uint64(max(n, 0)))
	r.broken = r.broken || n <= 0
	return v
}
