package printable

import (
	"strings"
	"unicode"
)

// IsControl reports whether r is a control character.
func IsControl(r rune) bool { return unicode.IsControl(r) }

// Line returns valid UTF-8 with a blank for each control character.
func Line(text string) string { return Replace(text, ' ') }

// Replace returns valid UTF-8 with a substitute for each control character. A negative substitute drops them.
func Replace(text string, substitute rune) string {
	return strings.Map(func(r rune) rune {
		if IsControl(r) {
			return substitute
		}
		return r
	}, text)
}
