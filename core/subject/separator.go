package subject

import "encoding/binary"

// IsSeparator reports whether c separates the fields or lines of the protocol. A subject that holds such a byte cannot
// be written into a MSG line.
func IsSeparator(c byte) bool {
	const separators uint64 = 1<<' ' | 1<<'\t' | 1<<'\n' | 1<<'\r'
	return c <= ' ' && separators&(1<<c) != 0
}

// HasSeparator reports whether some byte of s is a separator, see [IsSeparator]. It runs on the delivery path, so it
// skips eight bytes at a time while none of them is a blank or below.
func HasSeparator(s []byte) bool {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for ; len(s) >= 8; s = s[8:] {
		if word := binary.LittleEndian.Uint64(s); (word-ones*(' '+1))&^word&highs != 0 {
			break
		}
	}
	for _, c := range s {
		if IsSeparator(c) {
			return true
		}
	}
	return false
}
