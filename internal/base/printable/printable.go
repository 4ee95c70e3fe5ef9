package printable

import (
	"strconv"
	"strings"
	"unicode"
)

// The joiners, and the format characters beyond maxControl, are part of the spelling of some scripts and of emoji.
const (
	zeroWidthNonJoiner = '\u200c'
	zeroWidthJoiner    = '\u200d'
	maxControl         = '\uffff'
)

// IsControl reports whether r acts on the text around it and is not shown itself: a control character, a line or
// paragraph separator, or a format character such as U+202E, which reverses the text that follows. None is above
// U+FFFF.
func IsControl(r rune) bool {
	if r <= unicode.MaxASCII {
		return unicode.IsControl(r)
	}
	isSpelling := r == zeroWidthNonJoiner || r == zeroWidthJoiner || r > maxControl
	return !isSpelling && unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp)
}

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

// Quoted returns text unchanged if a terminal would show all of it as it is, and otherwise as a Go string literal.
func Quoted(text string) string {
	needsEscape := func(r rune) bool { return r == unicode.ReplacementChar || !unicode.IsPrint(r) }
	if strings.ContainsFunc(text, needsEscape) {
		return strconv.Quote(text)
	}
	return text
}
