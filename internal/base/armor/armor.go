package armor

import "bytes"

// Trim returns a copy of text without empty lines and without the blanks around each line, which copying from a
// terminal or a web page adds. The copy is allocated once, so that clearing it leaves no secret behind.
func Trim(text []byte) []byte {
	trimmed := make([]byte, 0, len(text)+1)
	for line := range bytes.Lines(text) {
		line = bytes.TrimSpace(line)
		if len(line) > 0 {
			trimmed = append(trimmed, line...)
			trimmed = append(trimmed, '\n')
		}
	}
	return trimmed
}
