package textfile

import (
	"bytes"
	"slices"
	"unicode/utf8"
)

// ErrNoMark is the error of [DecodeWithNUL] for well-formed UTF-16 without a byte-order mark.
var ErrNoMark = encodingError("UTF-16 without a byte-order mark is not supported")

var errUTF32 = encodingError("UTF-32 is not supported")

const (
	utf32LEMark = "\xff\xfe\x00\x00"
	utf32BEMark = "\x00\x00\xfe\xff"
)

// DecodeWithNUL is [Decode] for content in which NUL is valid, such as a key. Since NUL then reveals no wrong encoding,
// it refuses UTF-32 by its mark, and UTF-16 without a mark by two ASCII characters at its start.
func DecodeWithNUL(data []byte) ([]byte, error) {
	if bytes.HasPrefix(data, []byte(utf32LEMark)) || bytes.HasPrefix(data, []byte(utf32BEMark)) {
		return nil, errUTF32
	}
	mark := missingMark(data)
	d := newDecoder()
	d.keepsNUL = true
	text, err := decode(slices.Concat([]byte(mark), data), d)
	if err == nil && mark != "" {
		return nil, ErrNoMark
	}
	return text, err
}

// missingMark returns the mark for data that starts with two ASCII characters in UTF-16, and "" for any other.
func missingMark(data []byte) string {
	isASCII := func(high, low int) bool { return data[high] == 0 && data[low] > 0 && data[low] < utf8.RuneSelf }
	switch {
	case len(data) < 4:
		return ""
	case isASCII(1, 0) && isASCII(3, 2):
		return utf16LEMark
	case isASCII(0, 1) && isASCII(2, 3):
		return utf16BEMark
	}
	return ""
}
