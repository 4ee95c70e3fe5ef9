package syntax

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/trellismq/trellis/sdk/option"
)

// Invisible reports whether r is a character outside ASCII that an editor shows as a blank or not at all. Text that was
// copied from a web page or a chat often has them.
func Invisible(r rune) bool {
	return r > unicode.MaxASCII && (unicode.IsSpace(r) || unicode.Is(unicode.Cf, r))
}

// NameInvisible names an invisible character for a message.
func NameInvisible(r rune) string {
	name := "an invisible character"
	switch {
	case r == '\u00a0', r == '\u202f', r == '\u2007':
		name = "a no-break space"
	case r == '\u200b', r == '\u2060', r == '\ufeff':
		name = "a zero-width space"
	case unicode.IsSpace(r):
		name = "a non-ASCII space"
	}
	return fmt.Sprintf("%s (%U)", name, r)
}

// FirstInvisible returns the first invisible character of a text, or 0.
func FirstInvisible(text string) rune {
	for _, r := range text {
		if Invisible(r) {
			return r
		}
	}
	return 0
}

// InvisibleEdge returns the invisible character that a text begins or ends with, apart from ASCII blanks, or 0.
func InvisibleEdge(text string) rune {
	text = strings.Trim(text, " \t\r\n")
	first, _ := utf8.DecodeRuneInString(text)
	last, _ := utf8.DecodeLastRuneInString(text)
	return FirstInvisible(string([]rune{first, last}))
}

// WarnInvisible adds a warning for each key and string of a tree that begins or ends with an invisible character. It
// shows no value, since that may be a secret.
func WarnInvisible(tree *option.Value, report *option.Report) { warnInvisible("", tree, report) }

func warnInvisible(key string, v *option.Value, report *option.Report) {
	switch {
	case v.Invisible == 0:
	case v.Variable != nil:
		report.Warnf(v.Pos, "environment variable %s begins or ends with %s", v.Variable.Name,
			NameInvisible(v.Invisible))
	default:
		report.Warnf(v.Pos, "the value of %q begins or ends with %s: remove it, or write it as an escape sequence",
			key, NameInvisible(v.Invisible))
	}
	for _, element := range v.List {
		warnInvisible(key, element, report)
	}
	for _, field := range v.Fields {
		if r := InvisibleEdge(field.Key); r != 0 {
			report.Warnf(field.Pos, "the key %q begins or ends with %s", field.Key, NameInvisible(r))
		}
		warnInvisible(field.Key, field.Value, report)
	}
}
