package frame

import (
	"encoding/binary"
	"math"

	"github.com/trellismq/trellis/sdk/storage"
)

// HeaderSize is the number of bytes that a record takes in addition to its subject, header and payload.
const HeaderSize = 24

// The layout of a record's header. A record's location implies its sequence; the low bits are stored for finding
// records in a file without an index.
const (
	atSum     = 0  // u32, RecordSum, mixed with the salt of the segment
	atPayload = 4  // u32, length
	atTime    = 8  // i64
	atHeader  = 16 // u32, length
	atSubject = 20 // u16, length
	atSeq     = 22 // u16, low bits of the sequence
)

// Limits that the layout sets.
const (
	MaxSubject = math.MaxUint16
	MaxRecord  = 1 << 30 // subject, header and payload together
)

// AppendRecord appends a record to a buffer.
func AppendRecord(b []byte, r *storage.Record) []byte {
	var head [HeaderSize]byte
	binary.LittleEndian.PutUint32(head[atSum:], r.Sum)
	binary.LittleEndian.PutUint32(head[atPayload:], uint32(len(r.Payload)))
	binary.LittleEndian.PutUint64(head[atTime:], uint64(r.Time))
	binary.LittleEndian.PutUint32(head[atHeader:], uint32(len(r.Header)))
	binary.LittleEndian.PutUint16(head[atSubject:], uint16(len(r.Subject)))
	binary.LittleEndian.PutUint16(head[atSeq:], uint16(r.Seq))
	b = append(b, head[:]...)
	b = append(b, r.Subject...)
	b = append(b, r.Header...)
	return append(b, r.Payload...)
}

// RecordSize returns the size of the record at the start of b, and whether b contains all of it.
func RecordSize(b []byte) (int, bool) {
	if len(b) < HeaderSize {
		return 0, false
	}
	size := HeaderSize + uint64(binary.LittleEndian.Uint32(b[atPayload:])) +
		uint64(binary.LittleEndian.Uint32(b[atHeader:])) + uint64(binary.LittleEndian.Uint16(b[atSubject:]))
	return int(size), size <= uint64(len(b))
}

// Salt mixes a salt into the checksum of the record at the start of b. A second call removes it.
func Salt(b []byte, salt uint32) {
	binary.LittleEndian.PutUint32(b[atSum:], binary.LittleEndian.Uint32(b[atSum:])^salt)
}

// Parse decodes a record that fills b. Its slices point into b. It reports false if the lengths are inconsistent, or
// the checksum is wrong for this sequence and salt.
func Parse(b []byte, seq uint64, salt uint32, r *storage.Record) bool {
	if size, ok := RecordSize(b); !ok || size != len(b) {
		return false
	}
	subject := HeaderSize + int(binary.LittleEndian.Uint16(b[atSubject:]))
	header := subject + int(binary.LittleEndian.Uint32(b[atHeader:]))
	*r = storage.Record{
		Seq:     seq,
		Time:    int64(binary.LittleEndian.Uint64(b[atTime:])),
		Subject: part(b, HeaderSize, subject),
		Header:  part(b, subject, header),
		Payload: part(b, header, len(b)),
		Sum:     binary.LittleEndian.Uint32(b[atSum:]) ^ salt,
	}
	return binary.LittleEndian.Uint16(b[atSeq:]) == uint16(seq) && r.Intact()
}

// part returns a field of a record, or nil if it is empty.
func part(b []byte, from, to int) []byte {
	if from == to {
		return nil
	}
	return b[from:to:to]
}

// Erase zeroes the content of a record, and keeps its header.
func Erase(b []byte) { clear(b[HeaderSize:]) }
