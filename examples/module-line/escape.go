package line

import "strings"

// The bytes that are escaped, and the letters that stand for them after a backslash.
const (
	special = "\n\r\\"
	letters = `nr\`
)

// escape returns text in a form that cannot end a line.
func escape(text []byte) []byte {
	escaped := make([]byte, 0, len(text))
	for _, b := range text {
		if i := strings.IndexByte(special, b); i >= 0 {
			escaped = append(escaped, '\\', letters[i])
		} else {
			escaped = append(escaped, b)
		}
	}
	return escaped
}

// unescape reverses escape.
func unescape(escaped []byte) ([]byte, error) {
	text := make([]byte, 0, len(escaped))
	afterBackslash := false
	for _, b := range escaped {
		switch {
		case afterBackslash:
			i := strings.IndexByte(letters, b)
			if i < 0 {
				return nil, errEscape
			}
			text = append(text, special[i])
			afterBackslash = false
		case b == '\\':
			afterBackslash = true
		default:
			text = append(text, b)
		}
	}
	if afterBackslash {
		return nil, errEscape
	}
	return text, nil
}
