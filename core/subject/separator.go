package subject

import (
	"encoding/binary"
	"slices"
)

// IsSeparator reports whether c separates the fields or lines of the protocol. A subject that holds such a byte cannot
// be written into a MSG line.
func IsSeparator(c byte) bool {
	const separators uint64 = 1<<' ' | 1<<'\t' | 1<<'\n' | 1<<'\r'
	return c <= ' ' && separators&(1<<c) != 0
}

// HasSeparator reports whether some byte of s is a separator, see [IsSeparator]. It runs on the delivery path, so it
// first rules out blanks and control characters eight bytes at a time.
func HasSeparator(s []byte) bool {
	if len(s) >= 8 {
		low := lowBytes(s[len(s)-8:])
		for rest := s; len(rest) > 8; rest = rest[8:] {
			low |= lowBytes(rest)
		}
		if low == 0 {
			return false
		}
	}
	return slices.ContainsFunc(s, IsSeparator)
}

// lowBytes is not zero if one of the first eight bytes of s is a blank or below.
func lowBytes(s []byte) uint64 {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	word := binary.LittleEndian.Uint64(s)
	return (word - ones*(' '+1)) &^ word & highs
}
