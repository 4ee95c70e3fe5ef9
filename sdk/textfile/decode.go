package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

// ErrEncoding is the cause of the error for text in UTF-32 or in malformed UTF-16.
var ErrEncoding = errors.New("unreadable text encoding")

const byteOrderMark = "\ufeff"

// Decode returns text as UTF-8 without byte-order marks. It also removes a mark at the start of a line, where joining
// two files leaves one. Bytes that are not UTF-16 or UTF-32 are otherwise unchanged, valid UTF-8 or not.
func Decode(data []byte) ([]byte, error) {
	order, err := detect(data)
	if err != nil {
		return nil, err
	}
	if order != nil {
		data, err = io.ReadAll(&utf16Reader{from: bufio.NewReader(bytes.NewReader(data)), order: order})
		if err != nil {
			return nil, err
		}
	}
	if !bytes.Contains(data, []byte(byteOrderMark)) {
		return data, nil
	}
	text := make([]byte, 0, len(data))
	for line := range bytes.Lines(data) {
		text = append(text, bytes.TrimLeft(line, byteOrderMark)...)
	}
	return text, nil
}

// NewReader is [Decode] for a stream of any length. It removes only the byte-order mark at the start.
func NewReader(from io.Reader) (io.Reader, error) {
	buffered := bufio.NewReader(from)
	start, err := buffered.Peek(4)
	if err != nil && err != io.EOF {
		return nil, err
	}
	order, err := detect(start)
	if err != nil {
		return nil, err
	}
	if order != nil {
		buffered = bufio.NewReader(&utf16Reader{from: buffered, order: order})
	}
	if start, _ := buffered.Peek(len(byteOrderMark)); string(start) == byteOrderMark { // an error recurs in Read
		_, err = buffered.Discard(len(byteOrderMark))
	}
	return buffered, err
}

// detect returns the byte order of UTF-16 text, and nil for any other. Without a byte-order mark, UTF-16 is recognised
// by two ASCII characters at its start.
func detect(data []byte) (binary.ByteOrder, error) {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		isASCII := func(at int) bool { return order.Uint16(data[at:]) != 0 && order.Uint16(data[at:]) < utf8.RuneSelf }
		switch {
		case len(data) >= 4 && order.Uint32(data) == 0xfeff:
			return nil, fmt.Errorf("%w: UTF-32 is not supported; save the file as UTF-8", ErrEncoding)
		case len(data) >= 2 && order.Uint16(data) == 0xfeff, len(data) >= 4 && isASCII(0) && isASCII(2):
			return order, nil
		}
	}
	return nil, nil
}

// utf16Reader converts UTF-16 to UTF-8. It refuses malformed input, since a replacement character would silently
// change a secret.
type utf16Reader struct {
	from    *bufio.Reader
	order   binary.ByteOrder
	offset  int64  // of the next code unit
	pending []byte // converted but not yet returned
	err     error
}

func (r *utf16Reader) Read(p []byte) (int, error) {
	for len(r.pending) < len(p) && r.err == nil {
		var c rune
		c, r.err = r.next()
		if r.err == nil {
			r.pending = utf8.AppendRune(r.pending, c)
		}
	}
	n := copy(p, r.pending)
	r.pending = r.pending[:copy(r.pending, r.pending[n:])]
	if len(r.pending) > 0 {
		return n, nil
	}
	return n, r.err
}

// next reads one character.
func (r *utf16Reader) next() (rune, error) {
	units, err := r.from.Peek(4)
	if err != nil && err != io.EOF || len(units) == 0 {
		return 0, err
	}
	c, size := utf8.RuneError, 0
	if len(units) >= 2 {
		c = rune(r.order.Uint16(units))
		size = 2
	}
	if utf16.IsSurrogate(c) {
		size = 0
		if len(units) == 4 {
			c = utf16.DecodeRune(c, rune(r.order.Uint16(units[2:])))
			if c != utf8.RuneError {
				size = 4
			}
		}
	}
	if size == 0 {
		return 0, fmt.Errorf("%w: malformed UTF-16 at byte %d; save the file as UTF-8", ErrEncoding, r.offset)
	}
	r.offset += int64(size)
	_, err = r.from.Discard(size)
	return c, err
}
