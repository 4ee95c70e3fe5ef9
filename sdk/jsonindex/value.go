package jsonindex

import (
	"bytes"
	"iter"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Kind is the type of a JSON value.
type Kind uint8

// The kinds.
const (
	Null Kind = iota
	False
	True
	Number
	String
	Array
	Object
)

// Value is one value or member name of a [Document].
type Value struct {
	doc   *Document
	index int32
}

func (v Value) node() *node { return &v.doc.nodes[v.index] }

// Kind returns the value's type.
func (v Value) Kind() Kind { return v.node().kind }

// Raw returns the value as it is written.
func (v Value) Raw() []byte {
	n := v.node()
	return v.doc.text[n.start:n.end]
}

// Span returns where Raw is in the text, for a caller that replaces the value.
func (v Value) Span() (start, end int) {
	n := v.node()
	return int(n.start), int(n.end)
}

// Len returns the number of an array's elements, or of an object's members, including repeated ones.
func (v Value) Len() int { return int(v.node().length) }

// Count returns the number of values and member names in v, including v.
func (v Value) Count() int { return int(v.node().next - v.index) }

// Contains reports whether other, a value of the same document, is v or within it.
func (v Value) Contains(other Value) bool {
	return v.index <= other.index && other.index < v.node().next
}

// Elements yields the elements of an array.
func (v Value) Elements() iter.Seq[Value] {
	return func(yield func(Value) bool) {
		nodes := v.doc.nodes
		for i := v.index + 1; i < nodes[v.index].next; i = nodes[i].next {
			if !yield(Value{v.doc, i}) {
				return
			}
		}
	}
}

// Members yields the names and values of an object's members in order, including repeated ones. It yields nothing for
// another kind.
func (v Value) Members() iter.Seq2[Value, Value] {
	return func(yield func(name, value Value) bool) {
		if v.Kind() != Object {
			return
		}
		nodes := v.doc.nodes
		for i := v.index + 1; i < nodes[v.index].next; i = nodes[i+1].next {
			if !yield(Value{v.doc, i}, Value{v.doc, i + 1}) {
				return
			}
		}
	}
}

// Int returns a number that is written without a fraction or exponent and fits in 64 bits.
func (v Value) Int() (n int64, ok bool) {
	const longest = len("-9223372036854775808")
	raw := v.Raw()
	if !v.node().plain || len(raw) > longest {
		return 0, false
	}
	n, err := strconv.ParseInt(string(raw), 10, 64)
	return n, err == nil
}

// Float returns the float64 nearest to a number, or an infinity.
func (v Value) Float() float64 {
	f, _ := strconv.ParseFloat(string(v.Raw()), 64)
	return f
}

// Text returns the content of a string, and nil for another kind. It allocates only if the string has escapes or
// characters beyond ASCII.
func (v Value) Text() []byte {
	n := v.node()
	if n.kind != String {
		return nil
	}
	content := v.doc.text[n.start+1 : n.end-1]
	if n.plain {
		return content
	}
	return unescape(content)
}

// ExactText is Text without replacement characters, so strings that differ stay different. It keeps invalid UTF-8, and
// encodes an unpaired surrogate as if it were a character, which is invalid too.
func (v Value) ExactText() []byte {
	n := v.node()
	if n.kind != String {
		return nil
	}
	content := v.doc.text[n.start+1 : n.end-1]
	if n.plain {
		return content
	}
	text := make([]byte, 0, len(content))
	for {
		escape := bytes.IndexByte(content, '\\')
		if escape < 0 {
			return append(text, content...)
		}
		text = append(text, content[:escape]...)
		r, size := decodeEscape(content[escape:])
		if utf16.IsSurrogate(r) {
			text = append(text, 0xed, 0x80|byte(r>>6)&0x3f, 0x80|byte(r)&0x3f)
		} else {
			text = utf8.AppendRune(text, r)
		}
		content = content[escape+size:]
	}
}

// HasSurrogate reports whether text has an unpaired surrogate in the form that ExactText gives it.
func HasSurrogate(text string) bool {
	for len(text) > 0 {
		_, text, _ = strings.Cut(text, "\xed")
		if len(text) >= 2 && text[0]&0xe0 == 0xa0 && text[1]&0xc0 == 0x80 {
			return true
		}
	}
	return false
}

// unescape decodes the content of a valid string. Invalid UTF-8 and unpaired surrogates become U+FFFD.
func unescape(content []byte) []byte {
	text := make([]byte, 0, len(content))
	for len(content) > 0 {
		r, size := utf8.DecodeRune(content)
		if r == '\\' {
			r, size = decodeEscape(content)
		}
		text = utf8.AppendRune(text, r)
		content = content[size:]
	}
	return text
}

func decodeEscape(s []byte) (r rune, size int) {
	switch s[1] {
	case 'b':
		return '\b', 2
	case 'f':
		return '\f', 2
	case 'n':
		return '\n', 2
	case 'r':
		return '\r', 2
	case 't':
		return '\t', 2
	case 'u':
		r = codeUnit(s)
		if utf16.IsSurrogate(r) && len(s) >= 12 && s[6] == '\\' && s[7] == 'u' {
			if pair := utf16.DecodeRune(r, codeUnit(s[6:])); pair != utf8.RuneError {
				return pair, 12
			}
		}
		return r, 6
	}
	return rune(s[1]), 2
}

// codeUnit decodes the escape \uXXXX at the start of s.
func codeUnit(s []byte) rune {
	return hexDigit(s[2])<<12 | hexDigit(s[3])<<8 | hexDigit(s[4])<<4 | hexDigit(s[5])
}

// AppendQuoted appends s as a JSON string. Invalid UTF-8 becomes U+FFFD.
func AppendQuoted(dst []byte, s string) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case r == '\n':
			dst = append(dst, '\\', 'n')
		case r < ' ':
			dst = append(dst, '\\', 'u', '0', '0', hex[r>>4], hex[r&0xf])
		default:
			dst = utf8.AppendRune(dst, r)
		}
	}
	return append(dst, '"')
}
