package logging

import (
	"fmt"
	"unicode/utf8"

	"github.com/trellismq/trellis/internal/base/printable"
)

// appendEscaped appends text to buf so that it stays on one line and cannot steer a terminal. Control characters and
// invalid UTF-8 become Go escapes. Backslashes are left alone, so text that the caller has quoted is not escaped twice.
func appendEscaped(buf, text []byte) []byte {
	start := 0
	for i := 0; i < len(text); {
		if c := text[i]; ' ' <= c && c <= '~' {
			i++
			continue
		}
		r, size := utf8.DecodeRune(text[i:])
		invalid := r == utf8.RuneError && size == 1
		if invalid || printable.IsControl(r) {
			buf = append(buf, text[start:i]...)
			start = i + size
			switch {
			case r == '\n':
				buf = append(buf, `\n`...)
			case r == '\r':
				buf = append(buf, `\r`...)
			case r == '\t':
				buf = append(buf, `\t`...)
			case invalid, r < ' ':
				buf = fmt.Appendf(buf, `\x%02x`, text[i])
			default:
				buf = fmt.Appendf(buf, `\u%04x`, r) // also valid inside a JSON string
			}
		}
		i += size
	}
	return append(buf, text[start:]...)
}

// escapedText returns the escaped text of e, cut to limit bytes, for destinations that frame messages themselves.
func (e entry) escapedText(limit int) []byte {
	text := appendEscaped(nil, e.text[:min(len(e.text), limit)])
	return text[:min(len(text), limit)]
}
