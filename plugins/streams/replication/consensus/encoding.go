package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// format is the first byte of every frame, entry and document. A server refuses what has a higher one.
const format = 1

var (
	errMalformed = errors.New("malformed replication data")
	errFormat    = errors.New("unsupported replication format")
)

// encoder appends values to a buffer.
type encoder []byte

func (e encoder) byte(b byte) encoder     { return append(e, b) }
func (e encoder) uint(n uint64) encoder   { return binary.AppendUvarint(e, n) }
func (e encoder) int(n int64) encoder     { return binary.AppendVarint(e, n) }
func (e encoder) fixed(n uint64) encoder  { return binary.LittleEndian.AppendUint64(e, n) }
func (e encoder) bytes(b []byte) encoder  { return append(e.uint(uint64(len(b))), b...) }
func (e encoder) string(s string) encoder { return append(e.uint(uint64(len(s))), s...) }

// flags appends up to eight booleans as one byte, the first in the lowest bit.
func (e encoder) flags(flags ...bool) encoder {
	var b byte
	for i, set := range flags {
		if set {
			b |= 1 << i
		}
	}
	return append(e, b)
}

// decoder reads what an encoder wrote. After an error it returns zero values. Byte slices alias the input.
type decoder struct {
	rest []byte
	err  error
}

// newDecoder starts reading data that begins with a format number.
func newDecoder(data []byte) decoder {
	d := decoder{rest: data}
	if f := d.byte(); d.err == nil && f != format {
		d.rest = nil
		d.err = fmt.Errorf("%w %d: this server reads format %d", errFormat, f, format)
	}
	return d
}

func (d *decoder) fail(what string) {
	if d.err == nil {
		d.err = fmt.Errorf("%w: %s", errMalformed, what)
	}
	d.rest = nil
}

// finish returns the first error, or one for unread input.
func (d *decoder) finish() error {
	if len(d.rest) > 0 {
		d.fail("trailing bytes")
	}
	return d.err
}

func (d *decoder) take(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.fail("unexpected end")
		return nil
	}
	if n == 0 {
		return nil
	}
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}

func (d *decoder) byte() byte {
	if b := d.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (d *decoder) uint() uint64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 {
		d.fail("invalid number")
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

func (d *decoder) int() int64 {
	n := d.uint()
	return int64(n>>1) ^ -int64(n&1)
}

func (d *decoder) fixed() uint64 {
	if b := d.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

func (d *decoder) bytes() []byte  { return d.take(d.uint()) }
func (d *decoder) string() string { return string(d.bytes()) }

func (d *decoder) flags(flags ...*bool) {
	b := d.byte()
	for i, flag := range flags {
		*flag = b&(1<<i) != 0
	}
}

// count reads the length of a list whose elements take at least size bytes each.
func (d *decoder) count(size int) int {
	n := d.uint()
	if n > uint64(len(d.rest)/size) {
		d.fail("list is longer than its data")
		return 0
	}
	return int(n)
}
