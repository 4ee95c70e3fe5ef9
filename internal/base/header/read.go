package header

import (
	"bytes"
	"iter"
)

const (
	// Version starts every well-formed block.
	Version = "NATS/1.0"
	// VersionLine is the first line of a block without a status.
	VersionLine = Version + crlf

	crlf = "\r\n"
)

// Status returns the text that follows the version in the first line, such as "404 No Messages", without the blanks
// around it. ok reports whether the line is longer than the version.
func Status(block []byte) (status []byte, ok bool) {
	first, _ := cutLine(block)
	if len(first) <= len(Version) {
		return nil, false
	}
	return bytes.TrimSpace(first[len(Version):]), true
}

// Fields yields the name and value of each field in order. It skips lines without a colon and the spaces that follow
// the colon. A last line without CRLF counts; use [Terminated] to exclude it.
func Fields(block []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		var line []byte
		for _, rest := cutLine(block); len(rest) > 0; {
			line, rest = cutLine(rest)
			if colon := bytes.IndexByte(line, ':'); colon >= 0 && !yield(line[:colon], trimSpaces(line[colon+1:])) {
				return
			}
		}
	}
}

// Lookup returns the value of the first field with exactly this name, and whether there is one.
func Lookup(block []byte, name string) (value []byte, ok bool) {
	for key, value := range Fields(block) {
		if string(key) == name {
			return value, true
		}
	}
	return nil, false
}

// Get is [Lookup] for callers that treat a missing field like an empty one.
func Get(block []byte, name string) []byte {
	value, _ := Lookup(block, name)
	return value
}

// Has reports whether the block has a field with exactly this name.
func Has(block []byte, name string) bool {
	_, ok := Lookup(block, name)
	return ok
}

// GetFold is [Get] with names compared case-insensitively.
func GetFold(block []byte, name string) []byte {
	for key, value := range Fields(block) {
		if bytes.EqualFold(key, []byte(name)) {
			return value
		}
	}
	return nil
}

// Terminated returns the block up to and including its last CRLF.
func Terminated(block []byte) []byte {
	if end := bytes.LastIndex(block, []byte(crlf)); end >= 0 {
		return block[:end+len(crlf)]
	}
	return nil
}

// Valid reports whether block is exactly one well-formed block. A name is printable ASCII without blanks; a status or
// value holds no CR, LF or NUL.
func Valid(block []byte) bool {
	rest, ok := bytes.CutPrefix(block, []byte(Version))
	if !ok || len(rest) > 0 && rest[0] != ' ' && rest[0] != '\r' {
		return false
	}
	for {
		rest, ok = skipText(rest)
		if !ok {
			return false
		}
		if string(rest) == crlf {
			return true
		}
		n := 0
		for n < len(rest) && rest[n] > ' ' && rest[n] <= '~' && rest[n] != ':' {
			n++
		}
		if n == 0 || n == len(rest) || rest[n] != ':' {
			return false
		}
		rest = rest[n+1:]
	}
}

// skipText skips a well-formed status or value and its CRLF.
func skipText(b []byte) (rest []byte, ok bool) {
	for i, c := range b {
		if c <= '\r' && (c == '\r' || c == '\n' || c == 0) {
			return bytes.CutPrefix(b[i:], []byte(crlf))
		}
	}
	return nil, false
}

// cutLine splits b at the first CRLF. Without one, all of b is the line.
func cutLine(b []byte) (line, rest []byte) {
	for from := 0; ; {
		i := bytes.IndexByte(b[from:], '\n')
		if i < 0 {
			return b, nil
		}
		i += from
		if i > 0 && b[i-1] == '\r' {
			return b[:i-1], b[i+1:]
		}
		from = i + 1
	}
}

func trimSpaces(value []byte) []byte {
	for len(value) > 0 && value[0] == ' ' {
		value = value[1:]
	}
	return value
}

// HasPrefix reports whether a field name starts with one of the prefixes. It suits the filters of [Writer.Copy] and
// [AppendWithout].
func HasPrefix(name []byte, prefixes ...string) bool {
	for _, prefix := range prefixes {
		if len(name) >= len(prefix) && string(name[:len(prefix)]) == prefix {
			return true
		}
	}
	return false
}
