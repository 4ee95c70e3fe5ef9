package protocol

import "bytes"

// ValidHeader reports whether block is exactly one well-formed header block: the line "NATS/1.0" with an optional
// status, any number of "name: value" lines, and an empty line, each ended by CRLF. A name is printable ASCII without
// blanks; a status or value holds no CR, LF or NUL.
func ValidHeader(block []byte) bool {
	rest, ok := bytes.CutPrefix(block, []byte("NATS/1.0"))
	if !ok || len(rest) > 0 && rest[0] != ' ' && rest[0] != '\r' {
		return false
	}
	for {
		if rest, ok = cutHeaderText(rest); !ok {
			return false
		}
		if string(rest) == CRLF {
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

// cutHeaderText skips a status or value and its CRLF.
func cutHeaderText(b []byte) (rest []byte, ok bool) {
	for i, c := range b {
		if c <= '\r' && (c == '\r' || c == '\n' || c == 0) {
			return bytes.CutPrefix(b[i:], []byte(CRLF))
		}
	}
	return nil, false
}
