package protocol

import "github.com/trellismq/trellis/internal/base/header"

// ValidHeader reports whether block is exactly one well-formed header block: the line "NATS/1.0" with an optional
// status, any number of "name: value" lines, and an empty line, each ended by CRLF. A name is printable ASCII without
// blanks; a status or value holds no CR, LF or NUL.
func ValidHeader(block []byte) bool { return header.Valid(block) }
