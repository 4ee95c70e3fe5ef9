package split

import (
	"encoding/binary"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/transform"
)

// NoAck is the header block of the outcome from a stream or server that has no acknowledgement to give. If the
// outcome has a body, that is the answer for dropped parts, which the publisher gets unless a stream has another.
const NoAck = header.Version + " 204\r\n\r\n"

// NoAnswer is the body of a [NoAck] outcome for parts that were dropped without an answer, as after a failure. The
// publisher then gets no answer for other dropped parts either, so that it retries.
const NoAnswer = "-"

// Bundle holds the parts of a message that one stream gets. It is the payload of a message in the stream's inbox, whose
// reply subject gets the acknowledgement. If that is not [ReplyOf] the parts, a server is collecting
// outcomes, and the stream must respond even with [NoAck].
type Bundle []byte

// ReplyOf returns the first reply subject among the parts of a message, or nil.
func ReplyOf(parts []transform.Message) []byte {
	for i := range parts {
		if len(parts[i].Reply) > 0 {
			return parts[i].Reply
		}
	}
	return nil
}

func fieldsOf(m *transform.Message) [4]*[]byte {
	return [...]*[]byte{&m.Subject, &m.Reply, &m.Header, &m.Payload}
}

// Append returns the bundle with one more part.
func (b Bundle) Append(m transform.Message) Bundle {
	for _, field := range fieldsOf(&m) {
		b = binary.AppendUvarint(b, uint64(len(*field)))
		b = append(b, *field...)
	}
	return b
}

// Parts returns the parts, which refer to the bundle's memory, or nil if it is malformed. Empty fields are nil.
func (b Bundle) Parts() (parts []transform.Message) {
	for len(b) > 0 {
		var m transform.Message
		for _, field := range fieldsOf(&m) {
			size, n := binary.Uvarint(b)
			if n <= 0 || size > uint64(len(b)-n) {
				return nil
			}
			if size > 0 {
				*field = b[n:][:size:size]
			}
			b = b[n:][size:]
		}
		parts = append(parts, m)
	}
	return parts
}
