package jsonindex

import (
	"fmt"
	"math"
)

const (
	// MaxDepth limits the nesting of arrays and objects.
	MaxDepth = 256
	// MaxValues limits the values and member names of a text.
	MaxValues = 1 << 21

	// retainedNodes is the largest index that Reset keeps for reuse.
	retainedNodes = 1 << 12
)

// SyntaxError locates the first byte that is not JSON.
type SyntaxError struct {
	Offset int // counted from 0
	atEnd  bool
}

func (e *SyntaxError) Error() string {
	if e.atEnd {
		return fmt.Sprintf("unexpected end after %d bytes", e.Offset)
	}
	return fmt.Sprintf("unexpected character at byte %d", e.Offset+1)
}

// Document is the index of one JSON text. The zero Document is ready for Parse.
type Document struct {
	text  []byte
	nodes []node // in the order of the text; an object's children alternate between names and values
	err   error
}

// node locates one value or member name.
type node struct {
	kind       Kind
	plain      bool  // a string is ASCII without escapes; a number has no fraction or exponent
	start, end int32 // in the text
	next       int32 // the node that follows this one and its descendants
	length     int32 // the number of elements or members
}

// Parse indexes text and returns its root. Values refer to text, and are valid until the next Parse or Reset.
func (d *Document) Parse(text []byte) (Value, error) {
	if len(text) > math.MaxInt32 {
		return Value{}, fmt.Errorf("longer than %d bytes", math.MaxInt32)
	}
	d.text = text
	d.nodes = d.nodes[:0]
	d.err = nil
	end := d.value(d.skipSpace(0), 0)
	if end != failed && d.skipSpace(end) < len(text) {
		d.unexpected(d.skipSpace(end))
	}
	if d.err != nil {
		return Value{}, d.err
	}
	return Value{d, 0}, nil
}

// Reset releases the text, and the index if it is large.
func (d *Document) Reset() {
	d.text = nil
	if cap(d.nodes) > retainedNodes {
		d.nodes = nil
	}
}

// failed is the offset that the parsing methods return after they have set Document.err. Otherwise they return the
// offset that follows what they have parsed.
const failed = -1

func (d *Document) unexpected(at int) int {
	d.err = &SyntaxError{Offset: min(at, len(d.text)), atEnd: at >= len(d.text)}
	return failed
}

// peek returns the byte at an offset, or 0 at the end.
func (d *Document) peek(at int) byte {
	if uint(at) < uint(len(d.text)) {
		return d.text[at]
	}
	return 0
}

func (d *Document) skipSpace(at int) int {
	for c := d.peek(at); c <= ' ' && (c == ' ' || c == '\n' || c == '\t' || c == '\r'); c = d.peek(at) {
		at++
	}
	return at
}

func (d *Document) add(kind Kind, plain bool, start, end int) int {
	d.nodes = append(d.nodes, node{})
	n := &d.nodes[len(d.nodes)-1]
	n.kind = kind
	n.plain = plain
	n.start = int32(start)
	n.end = int32(end)
	n.next = int32(len(d.nodes))
	return end
}

func (d *Document) value(at, depth int) int {
	switch d.peek(at) {
	case '"':
		return d.quoted(at)
	case '{':
		return d.container(Object, '}', at, depth)
	case '[':
		return d.container(Array, ']', at, depth)
	case 't':
		return d.literal(True, "true", at)
	case 'f':
		return d.literal(False, "false", at)
	case 'n':
		return d.literal(Null, "null", at)
	}
	return d.number(at)
}

func (d *Document) literal(kind Kind, word string, start int) int {
	for i := range len(word) {
		if d.peek(start+i) != word[i] {
			return d.unexpected(start + i)
		}
	}
	return d.add(kind, true, start, start+len(word))
}

func (d *Document) container(kind Kind, closer byte, start, depth int) int {
	if depth == MaxDepth {
		d.err = fmt.Errorf("nested deeper than %d levels", MaxDepth)
		return failed
	}
	self := len(d.nodes)
	d.add(kind, false, start, start)
	length := int32(0)
	at := d.skipSpace(start + 1)
	for d.peek(at) != closer {
		if length > 0 {
			if d.peek(at) != ',' {
				return d.unexpected(at)
			}
			at = d.skipSpace(at + 1)
		}
		if kind == Object {
			at = d.name(at)
			if at == failed {
				return failed
			}
		}
		at = d.value(at, depth+1)
		if at == failed {
			return failed
		}
		if len(d.nodes) > MaxValues {
			d.err = fmt.Errorf("more than %d values", MaxValues)
			return failed
		}
		length++
		at = d.skipSpace(at)
	}
	n := &d.nodes[self]
	n.end = int32(at + 1)
	n.next = int32(len(d.nodes))
	n.length = length
	return at + 1
}

// name parses a member's name and colon.
func (d *Document) name(at int) int {
	if d.peek(at) != '"' {
		return d.unexpected(at)
	}
	at = d.quoted(at)
	if at == failed {
		return failed
	}
	at = d.skipSpace(at)
	if d.peek(at) != ':' {
		return d.unexpected(at)
	}
	return d.skipSpace(at + 1)
}

// ordinary marks the ASCII characters that stand for themselves in a string.
var ordinary = func() (table [256]bool) {
	for c := ' '; c < 0x80; c++ {
		table[c] = c != '"' && c != '\\'
	}
	return table
}()

func (d *Document) quoted(start int) int {
	text := d.text
	plain := true
	for at := start + 1; ; {
		for uint(at) < uint(len(text)) && ordinary[text[at]] {
			at++
		}
		switch c := d.peek(at); {
		case c == '"':
			return d.add(String, plain, start, at+1)
		case c < ' ':
			return d.unexpected(at)
		case c == '\\':
			at = d.escape(at + 1)
			if at == failed {
				return failed
			}
		default:
			at++
		}
		plain = false
	}
}

// escape parses what follows a backslash.
func (d *Document) escape(at int) int {
	switch d.peek(at) {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return at + 1
	case 'u':
		for i := at + 1; i < at+5; i++ {
			if hexDigit(d.peek(i)) < 0 {
				return d.unexpected(i)
			}
		}
		return at + 5
	}
	return d.unexpected(at)
}

// hexDigit returns the value of a hexadecimal digit, or -1.
func hexDigit(c byte) rune {
	switch lower := c | 0x20; {
	case '0' <= c && c <= '9':
		return rune(c - '0')
	case 'a' <= lower && lower <= 'f':
		return rune(lower-'a') + 10
	}
	return -1
}

func (d *Document) number(start int) int {
	at := start
	if d.peek(at) == '-' {
		at++
	}
	if d.peek(at) == '0' {
		at++
	} else {
		at = d.digits(at)
	}
	integerEnd := at
	if d.peek(at) == '.' {
		at = d.digits(at + 1)
	}
	if d.peek(at)|0x20 == 'e' {
		at++
		if sign := d.peek(at); sign == '+' || sign == '-' {
			at++
		}
		at = d.digits(at)
	}
	if at == failed {
		return failed
	}
	return d.add(Number, at == integerEnd, start, at)
}

// digits parses one or more digits.
func (d *Document) digits(start int) int {
	at := start
	for d.peek(at)-'0' <= 9 {
		at++
	}
	if at == start {
		return d.unexpected(at)
	}
	return at
}
