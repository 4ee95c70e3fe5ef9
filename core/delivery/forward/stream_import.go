package forward

import "bytes"

// A stream behind a stream import stores a copy, but its acknowledgement stays in its own account. It would so store
// the retries too, once in each duplicate window. It may well listen beside the real target, on any server. So the
// server that applies the import tells the consumer when a copy has passed, and the consumer marks the retries.

// The reply subject of a copy ends with one of these marks.
const (
	NotImportedMark = "~new"
	ImportedMark    = "~imported"
	InheritedMark   = "~inherited"
)

// The statuses with which the server that applies a stream import responds to a copy.
const (
	StatusImported = "100 Passed Stream Import"
	StatusWithheld = "502 Needs Service Import"
)

// Crossing is what becomes of a message at the stream imports that carry no response.
type Crossing uint8

// The crossings.
const (
	Unaffected Crossing = iota // it is no copy, or there is no such import
	First                      // it passes, with the response StatusImported
	Inherited                  // like First, but it may have passed before a restart or a change of leader
	Repeated                   // it has passed before, and does not again
	Futile                     // it may have passed, and no receiver could acknowledge it: it gets StatusWithheld
)

// CutMark returns a reply subject without its mark, and the crossing that the mark asks for.
func CutMark(reply []byte) ([]byte, Crossing) {
	if rest, found := bytes.CutSuffix(reply, []byte(NotImportedMark)); found {
		return rest, First
	}
	if rest, found := bytes.CutSuffix(reply, []byte(ImportedMark)); found {
		return rest, Repeated
	}
	if rest, found := bytes.CutSuffix(reply, []byte(InheritedMark)); found {
		return rest, Inherited
	}
	return reply, Unaffected
}

// Passes reports whether the receivers behind those imports get the message.
func (c Crossing) Passes() bool { return c == Unaffected || c == First || c == Inherited }

// Status returns the status of the response, or "" for none.
func (c Crossing) Status() string {
	switch c {
	case First, Inherited:
		return StatusImported
	case Futile:
		return StatusWithheld
	}
	return ""
}
