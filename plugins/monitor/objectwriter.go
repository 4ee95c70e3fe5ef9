package monitor

import (
	"encoding"
	"encoding/json"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"
)

// flushSize is the size of the buffer at which it is written out.
const flushSize = 64 << 10

// objectWriter writes large JSON documents byte for byte as encoding/json would, at a tenth of the cost: it needs
// neither reflection nor a second pass for indentation. The first error is sticky.
type objectWriter struct {
	to     io.Writer
	indent string // empty: compact
	colon  string // between key and value
	buf    []byte
	depth  int
	bare   bool // the innermost object or list is empty so far
	err    error
	// lines holds the separator between members, by depth.
	lines []string
}

func newObjectWriter(to io.Writer, indent string) *objectWriter {
	buf := bufferPool.Get().(*[]byte)
	w := &objectWriter{to: to, indent: indent, colon: `":`, buf: (*buf)[:0], lines: []string{","}}
	if indent != "" {
		w.colon, w.lines[0] = `": `, ",\n"
	}
	return w
}

// open begins an object with '{', or a list with '['.
func (w *objectWriter) open(bracket byte) {
	w.buf = append(w.buf, bracket)
	w.bare = true
	w.depth++
	if w.depth == len(w.lines) {
		w.lines = append(w.lines, w.lines[w.depth-1]+w.indent)
	}
}

// close ends an object with '}', or a list with ']'.
func (w *objectWriter) close(bracket byte) {
	w.depth--
	if !w.bare {
		w.buf = append(w.buf, w.lines[w.depth][1:]...)
	}
	w.buf = append(w.buf, bracket)
	w.bare = false
	if len(w.buf) >= flushSize {
		w.flush()
	}
}

// next starts the next member of an object or a list.
func (w *objectWriter) next() {
	line := w.lines[w.depth]
	if w.bare {
		line = line[1:]
		w.bare = false
	}
	w.buf = append(w.buf, line...)
}

// key begins a member. The name must need no escaping.
func (w *objectWriter) key(name string) {
	w.next()
	w.buf = append(w.buf, '"')
	w.buf = append(w.buf, name...)
	w.buf = append(w.buf, w.colon...)
}

func (w *objectWriter) text(key, value string) {
	w.key(key)
	w.quote(value)
}

// textIfAny leaves an empty value out.
func (w *objectWriter) textIfAny(key, value string) {
	if value != "" {
		w.text(key, value)
	}
}

func (w *objectWriter) number(key string, value int64) {
	w.key(key)
	w.buf = strconv.AppendInt(w.buf, value, 10)
}

// numberIfAny leaves 0 out.
func (w *objectWriter) numberIfAny(key string, value int64) {
	if value != 0 {
		w.number(key, value)
	}
}

func (w *objectWriter) unsigned(key string, value uint64) {
	w.key(key)
	w.buf = strconv.AppendUint(w.buf, value, 10)
}

// flagIfSet leaves false out.
func (w *objectWriter) flagIfSet(key string, value bool) {
	if value {
		w.key(key)
		w.buf = append(w.buf, "true"...)
	}
}

func (w *objectWriter) time(key string, value time.Time) {
	w.key(key)
	w.buf = append(w.buf, '"')
	w.buf = value.AppendFormat(w.buf, time.RFC3339Nano)
	w.buf = append(w.buf, '"')
}

// appended writes a value's text, which must need no escaping.
func appended[T encoding.TextAppender](w *objectWriter, key string, value T) {
	w.key(key)
	w.buf = append(w.buf, '"')
	var err error
	w.buf, err = value.AppendText(w.buf)
	if err != nil && w.err == nil {
		w.err = err
	}
	w.buf = append(w.buf, '"')
}

func (w *objectWriter) null() { w.buf = append(w.buf, "null"...) }

// textsIfAny leaves an empty list out.
func (w *objectWriter) textsIfAny(key string, values []string) {
	if len(values) == 0 {
		return
	}
	w.key(key)
	w.open('[')
	for _, value := range values {
		w.next()
		w.quote(value)
	}
	w.close(']')
}

// value writes a member with encoding/json.
func (w *objectWriter) value(key string, value any) {
	w.key(key)
	var text []byte
	var err error
	if w.indent == "" {
		text, err = json.Marshal(value)
	} else {
		text, err = json.MarshalIndent(value, strings.Repeat(w.indent, w.depth), w.indent)
	}
	if err != nil && w.err == nil {
		w.err = err
	}
	w.buf = append(w.buf, text...)
}

// quote writes a string. Most need no escaping.
func (w *objectWriter) quote(s string) {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c >= 0x7f || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			w.escape(s)
			return
		}
	}
	w.buf = append(w.buf, '"')
	w.buf = append(w.buf, s...)
	w.buf = append(w.buf, '"')
}

func (w *objectWriter) escape(s string) {
	text, err := json.Marshal(s)
	if err != nil && w.err == nil {
		w.err = err
	}
	w.buf = append(w.buf, text...)
}

// bufferPool holds the buffers of objectWriters.
var bufferPool = sync.Pool{New: func() any {
	buf := make([]byte, 0, flushSize+flushSize/4)
	return &buf
}}

// end flushes, returns the buffer to the pool, and returns the first error.
func (w *objectWriter) end() error {
	err := w.flush()
	buf := w.buf
	bufferPool.Put(&buf)
	w.buf = nil
	return err
}

// flush writes the buffer out and returns the first error.
func (w *objectWriter) flush() error {
	if w.err == nil {
		_, w.err = w.to.Write(w.buf)
	}
	w.buf = w.buf[:0]
	return w.err
}
