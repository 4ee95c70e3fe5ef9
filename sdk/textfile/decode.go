package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrEncoding is the cause of every error for text in an encoding that is not supported, or in malformed UTF-16.
var ErrEncoding = errors.New("unreadable text encoding")

var (
	errNUL       = encodingError("it has a NUL byte, as UTF-16 without a byte-order mark and UTF-32 do")
	errMalformed = encodingError("malformed UTF-16")
)

func encodingError(cause string) error {
	return fmt.Errorf("%w: %s; save the file as UTF-8", ErrEncoding, cause)
}

// Byte-order marks.
const (
	utf8Mark    = "\ufeff"
	utf16LEMark = "\xff\xfe"
	utf16BEMark = "\xfe\xff"
)

const utf8Replacement = "\ufffd"

// Decode returns text as UTF-8 without byte-order marks. It also removes a mark at the start of a line, where joining
// two files leaves one. Without a mark of UTF-16, the bytes are otherwise unchanged, valid UTF-8 or not. Text with NUL
// is refused.
func Decode(data []byte) ([]byte, error) { return decode(data, newDecoder()) }

// NewReader is [Decode] for a stream of any length. It removes only the byte-order mark at the start. Errors
// come from the reader that it returns.
func NewReader(from io.Reader) (io.Reader, error) {
	return transform.NewReader(from, newDecoder()), nil
}

func decode(data []byte, d *decoder) ([]byte, error) {
	marked, _, err := transform.Bytes(d, data)
	if err != nil {
		return nil, err
	}
	text := marked[:0]
	for line := range bytes.Lines(marked) {
		text = append(text, bytes.TrimLeft(line, utf8Mark)...)
	}
	return text, nil
}

// decoder converts one input to UTF-8 by its byte-order mark. The library replaces malformed UTF-16 by U+FFFD, which
// would silently change a secret, so the decoder refuses each U+FFFD that the input lacks.
type decoder struct {
	transform.Transformer
	keepsNUL bool
	start    string // the first two bytes of the input, once they are read
}

func newDecoder() *decoder { return &decoder{Transformer: unicode.BOMOverride(transform.Nop)} }

// Transform implements [transform.Transformer].
func (d *decoder) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	written, read, err = d.Transformer.Transform(dst, src, atEOF)
	if d.start == "" {
		d.start = string(src[:min(read, len(utf16LEMark))])
	}
	// The text before a fault is returned, so that a reader of lines can name the line.
	switch text := dst[:written]; {
	case !d.keepsNUL && bytes.IndexByte(text, 0) >= 0:
		return bytes.IndexByte(text, 0), read, errNUL
	case bytes.Count(text, []byte(utf8Replacement)) > d.countReplacements(src[:read]):
		return bytes.Index(text, []byte(utf8Replacement)), read, errMalformed
	}
	return written, read, err
}

// countReplacements returns how often U+FFFD is in a part of the input.
func (d *decoder) countReplacements(input []byte) (count int) {
	var replacement string
	switch d.start {
	case utf16LEMark:
		replacement = "\xfd\xff"
	case utf16BEMark:
		replacement = "\xff\xfd"
	default:
		return bytes.Count(input, []byte(utf8Replacement))
	}
	for unit := range slices.Chunk(input, len(replacement)) {
		if string(unit) == replacement {
			count++
		}
	}
	return count
}
