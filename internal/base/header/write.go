package header

import (
	"bytes"
	"strconv"
	"time"
)

// A Writer appends one block to a buffer. Start it with [New], [NewStatus] or [Extend], add fields, and call
// [Writer.End]. A CR or LF in a name, value or status is written as a space, so no text can add a line.
type Writer struct{ buf []byte }

// New starts a block without a status at the end of dst.
func New(dst []byte) Writer { return Writer{append(dst, VersionLine...)} }

// NewStatus starts a block with a status, such as "404 No Messages", at the end of dst.
func NewStatus(dst []byte, status string) Writer {
	w := Writer{append(append(dst, Version+" "...), status...)}
	w.endLine(len(dst))
	return w
}

// Extend starts a block at the end of dst with the status and fields of an existing block, which may be empty. Of a
// block that does not end with an empty line only the fields are kept.
func Extend(dst, block []byte) Writer {
	if bytes.HasSuffix(block, []byte(crlf+crlf)) {
		return Writer{append(dst, block[:len(block)-len(crlf)]...)}
	}
	w := New(dst)
	w.Copy(block, func([]byte) bool { return false })
	return w
}

// Add appends a field.
func (w *Writer) Add(name, value string) {
	start := len(w.buf)
	w.buf = append(appendName(w.buf, name), value...)
	w.endLine(start)
}

// AddBytes appends a field.
func (w *Writer) AddBytes(name string, value []byte) {
	start := len(w.buf)
	w.buf = append(appendName(w.buf, name), value...)
	w.endLine(start)
}

// AddUint appends a field with a decimal value.
func (w *Writer) AddUint(name string, value uint64) {
	start := len(w.buf)
	w.buf = strconv.AppendUint(appendName(w.buf, name), value, 10)
	w.endLine(start)
}

// AddTime appends a field with a UTC time in RFC 3339 format, to the nanosecond.
func (w *Writer) AddTime(name string, value time.Time) {
	start := len(w.buf)
	w.buf = value.UTC().AppendFormat(appendName(w.buf, name), time.RFC3339Nano)
	w.endLine(start)
}

// Copy appends, byte for byte, the lines of a block for which drop returns false. It leaves out the first line and
// empty lines. The name of a line without a colon is the whole line.
func (w *Writer) Copy(block []byte, drop func(name []byte) bool) {
	var line []byte
	for _, rest := cutLine(block); len(rest) > 0; {
		line, rest = cutLine(rest)
		if name, _, _ := bytes.Cut(line, []byte{':'}); len(line) > 0 && !drop(name) {
			w.buf = append(append(w.buf, line...), crlf...)
		}
	}
}

// End closes the block and returns the whole buffer, including what dst held before.
func (w *Writer) End() []byte { return append(w.buf, crlf...) }

// endLine blanks the line breaks written since start and appends CRLF.
func (w *Writer) endLine(start int) {
	line := w.buf[start:]
	for i, c := range line {
		if c == '\r' || c == '\n' {
			line[i] = ' '
		}
	}
	w.buf = append(w.buf, crlf...)
}

func appendName(dst []byte, name string) []byte { return append(append(dst, name...), ": "...) }

// AppendStatus appends a block that has a status and no fields.
func AppendStatus(dst []byte, status string) []byte {
	w := NewStatus(dst, status)
	return w.End()
}

// AppendWithout appends a copy of a block without its status and without the fields for which drop returns true. It
// appends nothing if no field remains.
func AppendWithout(dst, block []byte, drop func(name []byte) bool) []byte {
	if len(block) == 0 {
		return dst
	}
	w := New(dst)
	w.Copy(block, drop)
	if len(w.buf) == len(dst)+len(VersionLine) {
		return w.buf[:len(dst)]
	}
	return w.End()
}

// AppendReplaced appends a copy of a block in which the first field with exactly this name has a new value and keeps
// its position. A block without that field is copied unchanged.
func AppendReplaced(dst, block []byte, name, value string) []byte {
	for _, rest := cutLine(block); len(rest) > 0; {
		line, next := cutLine(rest)
		if key, _, ok := bytes.Cut(line, []byte{':'}); ok && string(key) == name {
			w := Writer{append(dst, block[:len(block)-len(rest)]...)}
			w.Add(name, value)
			return append(w.buf, next...)
		}
		rest = next
	}
	return append(dst, block...)
}

// SetOverhead is the most that [AppendSet] adds to the lengths of the block, name and value.
const SetOverhead = len(VersionLine + ": " + crlf + crlf)

// AppendSet appends a copy of a block that ends with the given field and has no other field of that name. Use it for
// fields that the receiver trusts because the server wrote them.
//
// It removes every line in which even a lenient client would find the name: in any case, between blanks, or after a
// bare LF. It also removes an unterminated last line and all that follows the first empty line.
func AppendSet(dst, block []byte, name string, value []byte) []byte {
	first, rest := cutLine(Terminated(block))
	switch {
	case rest == nil:
		first = []byte(Version)
	case mentions(first, name):
		first, _, _ = bytes.Cut(first, []byte{'\n'})
	}
	w := Writer{append(append(dst, first...), crlf...)}
	for {
		var line []byte
		line, rest = cutLine(rest)
		if len(line) == 0 {
			break
		}
		if !mentions(line, name) {
			w.buf = append(append(w.buf, line...), crlf...)
		}
	}
	w.AddBytes(name, value)
	return w.End()
}

// mentions reports whether a lenient client would find a field with this name in the line.
func mentions(line []byte, name string) bool {
	for part := range bytes.Lines(line) {
		if key, _, _ := bytes.Cut(part, []byte{':'}); bytes.EqualFold(bytes.TrimSpace(key), []byte(name)) {
			return true
		}
	}
	return false
}
