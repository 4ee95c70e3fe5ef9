package metalog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/varint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/dedup"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/ttl"
)

// ErrMalformed reports a record that cannot be decoded.
var ErrMalformed = errors.New("malformed record in the metadata log")

// Kind is the type of an entry. The values are stored.
type Kind byte

// The kinds of entries, with their encoded fields.
const (
	MessageID    Kind = 1 + iota // hash (16 bytes), sequence, time in ms: an ID entered the duplicate window
	Deadline                     // sequence, time in ms: the message expires then
	NeverExpires                 // sequence
	LastMessage                  // sequence, time in ns, message ID: the newest message, which may have been removed
	SourceOffset                 // sequence, source name, upstream identity
	ExpireIDs                    // time in ns: the IDs up to then left the duplicate window
)

// Entry is a decoded entry. Its Kind determines which fields are set. The slices point into the record.
type Entry struct {
	Kind Kind
	Hash dedup.Hash
	Seq  uint64
	Time int64  // Unix nanoseconds
	ID   []byte // message ID of LastMessage, upstream identity of SourceOffset
	Name []byte // source name of SourceOffset
}

const millisecond = int64(time.Millisecond)

// Decode calls visit for each entry of a record.
func Decode(record []byte, visit func(*Entry)) error {
	for r := varint.NewReader(record); len(r.Rest()) > 0; {
		e := Entry{Kind: Kind(r.Byte())}
		switch e.Kind {
		case MessageID:
			hash := r.Bytes(16)
			e.Hash = dedup.Hash{binary.LittleEndian.Uint64(hash), binary.LittleEndian.Uint64(hash[8:])}
			e.Seq, e.Time = r.Uint(), r.Int()*millisecond
		case Deadline:
			e.Seq, e.Time = r.Uint(), r.Int()*millisecond
		case NeverExpires:
			e.Seq = r.Uint()
		case LastMessage:
			e.Seq, e.Time, e.ID = r.Uint(), r.Int(), r.Prefixed()
		case SourceOffset:
			e.Seq, e.Name, e.ID = r.Uint(), r.Prefixed(), r.Prefixed()
		case ExpireIDs:
			e.Time = r.Int()
		default:
			return fmt.Errorf("%w: unknown entry kind %d", ErrMalformed, e.Kind)
		}
		if r.Failed() {
			return fmt.Errorf("%w: truncated entry", ErrMalformed)
		}
		visit(&e)
	}
	return nil
}

// Encoder collects the entries of one write batch. The zero value is empty.
type Encoder struct {
	buf    []byte
	splits []int // offsets in buf at which a new record starts
}

// Len returns the size of the entries in bytes.
func (e *Encoder) Len() int { return len(e.buf) }

// Reset discards the entries and keeps the memory.
func (e *Encoder) Reset() { e.buf, e.splits = e.buf[:0], e.splits[:0] }

func (e *Encoder) begin(kind Kind) { e.buf = append(e.buf, byte(kind)) }

// MessageID adds an ID of the duplicate window.
func (e *Encoder) MessageID(id dedup.Entry) {
	e.begin(MessageID)
	e.buf = binary.LittleEndian.AppendUint64(e.buf, id.Hash[0])
	e.buf = binary.LittleEndian.AppendUint64(e.buf, id.Hash[1])
	e.buf = binary.AppendUvarint(e.buf, id.Seq)
	e.buf = binary.AppendVarint(e.buf, id.Time/millisecond)
}

// ExpireIDs records that the IDs up to a time, in Unix nanoseconds, have left the duplicate window.
func (e *Encoder) ExpireIDs(upTo int64) {
	e.begin(ExpireIDs)
	e.buf = binary.AppendVarint(e.buf, upTo)
}

// Deadline adds the deadline of a message, or its exemption from expiry.
func (e *Encoder) Deadline(d ttl.Deadline) {
	if d.At == 0 {
		e.begin(NeverExpires)
		e.buf = binary.AppendUvarint(e.buf, d.Seq)
		return
	}
	e.begin(Deadline)
	e.buf = binary.AppendVarint(binary.AppendUvarint(e.buf, d.Seq), d.At/millisecond)
}

// LastMessage adds the sequence, the time in Unix nanoseconds and the message ID of the newest message.
func (e *Encoder) LastMessage(seq uint64, at int64, id []byte) {
	e.begin(LastMessage)
	e.buf = varint.AppendPrefixed(binary.AppendVarint(binary.AppendUvarint(e.buf, seq), at), id)
}

// SourceOffset adds the last sequence that was copied from a source. Sequence 0 deletes the offset.
func (e *Encoder) SourceOffset(name, identity string, seq uint64) {
	e.begin(SourceOffset)
	e.buf = varint.AppendPrefixed(varint.AppendPrefixed(binary.AppendUvarint(e.buf, seq), name), identity)
}

// maxRecordBytes is the size at which SplitIfFull ends a record.
const maxRecordBytes = 1 << 20

// SplitIfFull starts a new record if the current one is large. A snapshot calls it between entries.
func (e *Encoder) SplitIfFull() {
	start := 0
	if n := len(e.splits); n > 0 {
		start = e.splits[n-1]
	}
	if len(e.buf)-start >= maxRecordBytes {
		e.splits = append(e.splits, len(e.buf))
	}
}

// Records yields the payload of each record. The payloads are valid until Reset.
func (e *Encoder) Records(yield func(payload []byte) bool) {
	start := 0
	for _, end := range e.splits {
		if !yield(e.buf[start:end]) {
			return
		}
		start = end
	}
	if start < len(e.buf) {
		yield(e.buf[start:])
	}
}
