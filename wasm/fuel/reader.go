package fuel

import (
	"fmt"
	"unicode/utf8"
)

// A reader decodes a range of a module. Its first error is sticky: every later read returns zero and more returns
// false, so callers check err only where a wrong value would do harm.
type reader struct {
	module   []byte
	at, end  int // the position, and the end of the range
	function int // the function whose body is read, or NoFunction
	err      *Error
}

func (r *reader) fail(kind error, offset int, format string, args ...any) {
	if r.err == nil {
		r.err = &Error{Kind: kind, Function: r.function, Offset: offset, Reason: fmt.Sprintf(format, args...)}
	}
	r.at = r.end
}

// more reports whether bytes are left.
func (r *reader) more() bool { return r.err == nil && r.at < r.end }

// byte reads one byte.
func (r *reader) byte() byte {
	if r.at >= r.end {
		r.fail(ErrMalformed, r.at, "unexpected end")
		return 0
	}
	b := r.module[r.at]
	r.at++
	return b
}

// bytes reads n bytes, which stay part of the module.
func (r *reader) bytes(n uint32) []byte {
	if uint64(n) > uint64(r.end-r.at) {
		r.fail(ErrMalformed, r.at, "%d bytes declared, %d left", n, r.end-r.at)
		return nil
	}
	start := r.at
	r.at += int(n)
	return r.module[start:r.at]
}

// u32 reads an unsigned LEB128 number of 32 bits.
func (r *reader) u32() uint32 {
	start := r.at
	var value uint64
	for shift := 0; shift < 35; shift += 7 {
		b := r.byte()
		value |= uint64(b&0x7f) << shift
		if b < 0x80 {
			if value>>32 != 0 {
				break
			}
			return uint32(value)
		}
	}
	r.fail(ErrMalformed, start, "a number of more than 32 bits")
	return 0
}

// signed reads a signed LEB128 number of at most the given bits, which must not be a multiple of 7.
func (r *reader) signed(bits int) int64 {
	start := r.at
	var value int64
	for shift := 0; shift < bits; shift += 7 {
		b := r.byte()
		value |= int64(b&0x7f) << shift
		if b >= 0x80 {
			continue
		}
		if used := bits - shift; used < 7 { // the last possible byte: its unused bits must repeat the sign
			if rest := int8(b<<1) >> used; rest != 0 && rest != -1 {
				break
			}
		}
		if width := shift + 7; width < 64 {
			value = value << (64 - width) >> (64 - width)
		}
		return value
	}
	r.fail(ErrMalformed, start, "a number of more than %d bits", bits)
	return 0
}

// count reads the length of a vector whose elements take at least one byte each.
func (r *reader) count() int {
	start := r.at
	n := r.u32()
	if uint64(n) > uint64(r.end-r.at) {
		r.fail(ErrMalformed, start, "%d elements declared, %d bytes left", n, r.end-r.at)
		return 0
	}
	return int(n)
}

// name reads a string.
func (r *reader) name() string {
	start := r.at
	text := r.bytes(r.u32())
	if !utf8.Valid(text) {
		r.fail(ErrMalformed, start, "a name that is not UTF-8")
	}
	return string(text)
}

// part consumes the next n bytes and returns a reader for them.
func (r *reader) part(n uint32) reader {
	content := r.bytes(n)
	return reader{module: r.module, at: r.at - len(content), end: r.at, function: r.function, err: r.err}
}

// finish fails when bytes are left.
func (r *reader) finish(what string) {
	if r.more() {
		r.fail(ErrMalformed, r.at, "%d bytes after the end of the %s", r.end-r.at, what)
	}
}

// appendU32 appends the shortest unsigned LEB128 encoding of n.
func appendU32(to []byte, n uint32) []byte {
	for ; n >= 0x80; n >>= 7 {
		to = append(to, byte(n)|0x80)
	}
	return append(to, byte(n))
}

// appendS64 appends the shortest signed LEB128 encoding of n.
func appendS64(to []byte, n int64) []byte {
	for {
		b := byte(n & 0x7f)
		n >>= 7
		if n == 0 && b&0x40 == 0 || n == -1 && b&0x40 != 0 {
			return append(to, b)
		}
		to = append(to, b|0x80)
	}
}
