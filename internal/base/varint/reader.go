package varint

import "encoding/binary"

// Reader consumes values from a record. A read past the end, or of a varint that overflows, returns zeros and marks
// the reader as failed. A failed reader has no more input, so a decoder needs to check for errors only once per entry.
type Reader struct {
	rest   []byte
	failed bool
}

// NewReader returns a reader of record.
func NewReader(record []byte) Reader { return Reader{rest: record} }

// Rest returns the unread bytes.
func (r *Reader) Rest() []byte { return r.rest }

// Failed reports whether a read went past the end of the record, or Fail was called.
func (r *Reader) Failed() bool { return r.failed }

// Fail marks the record as malformed.
func (r *Reader) Fail() { *r = Reader{failed: true} }

// Bytes returns the next n bytes without copying them. Past the end it returns up to 16 zero bytes, which covers
// every fixed-size field.
func (r *Reader) Bytes(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.Fail()
		return make([]byte, min(n, 16))
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// Byte returns the next byte.
func (r *Reader) Byte() byte { return r.Bytes(1)[0] }

// Fixed32 returns the next four bytes as a little-endian number.
func (r *Reader) Fixed32() uint32 { return binary.LittleEndian.Uint32(r.Bytes(4)) }

// Fixed64 returns the next eight bytes as a little-endian number.
func (r *Reader) Fixed64() uint64 { return binary.LittleEndian.Uint64(r.Bytes(8)) }

// Prefixed returns the next length-prefixed byte string without copying it.
func (r *Reader) Prefixed() []byte { return r.Bytes(r.Uint()) }

// Uint returns the next unsigned varint.
func (r *Reader) Uint() uint64 {
	v, n := binary.Uvarint(r.rest)
	r.skip(n)
	return v
}

// Int returns the next signed varint.
func (r *Reader) Int() int64 {
	v, n := binary.Varint(r.rest)
	r.skip(n)
	return v
}

// skip consumes a varint whose size was reported by encoding/binary.
func (r *Reader) skip(n int) {
	if n <= 0 {
		r.Fail()
		return
	}
	r.rest = r.rest[n:]
}

// AppendPrefixed appends s with its length, as Prefixed reads it.
func AppendPrefixed[S ~string | ~[]byte](dst []byte, s S) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}
