package limits

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
)

// MaxName bounds the length of a channel's name in bytes.
const MaxName = 1024

// ValidName reports whether name can be a channel. Unlike a subject, it may contain white space.
func ValidName[T string | []byte](name T) bool {
	previous := byte('.')
	for i := range len(name) {
		c := name[i]
		if c == '/' || c == '*' || c == '>' || c == '.' && previous == '.' {
			return false
		}
		previous = c
	}
	return previous != '.'
}

// ValidPattern reports whether pattern is a channel name, in which whole tokens may be "*", and the last one ">".
func ValidPattern(pattern string) bool {
	tokens := strings.Split(pattern, ".")
	for i, token := range tokens {
		if token != "*" && (token != ">" || i < len(tokens)-1) && !ValidName(token) {
			return false
		}
	}
	return true
}

// Covers reports whether pattern matches every channel that other, a name or a pattern, matches.
func Covers(pattern, other string) bool {
	wide, narrow := strings.Split(pattern, "."), strings.Split(other, ".")
	for i, token := range wide {
		switch {
		case i == len(narrow):
			return false
		case token == ">":
			return true
		case narrow[i] == ">", token != "*" && token != narrow[i]:
			return false
		}
	}
	return len(wide) == len(narrow)
}

// Overlap reports whether some channel matches both patterns.
func Overlap(a, b string) bool {
	x, y := strings.Split(a, "."), strings.Split(b, ".")
	for i := range min(len(x), len(y)) {
		switch {
		case x[i] == ">" || y[i] == ">":
			return true
		case x[i] != y[i] && x[i] != "*" && y[i] != "*":
			return false
		}
	}
	return len(x) == len(y)
}

// IsLiteralSubject reports whether s can be published to.
func IsLiteralSubject(s string) bool {
	return !ContainsSpace(s) && !subject.HasWildcard(s) && !slices.Contains(strings.Split(s, "."), "")
}

// ContainsSpace reports whether s has a byte that would split a protocol line.
func ContainsSpace(s string) bool { return strings.ContainsAny(s, " \t\r\n\f\x00") }
