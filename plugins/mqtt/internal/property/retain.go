package property

import (
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
)

// A header block has the RETAIN flag in two forms. Subscribers get only the field Retain, because they expect the bare
// QoS in Pub, as nats-server sends it. Publish transforms and stored copies also have the flags as a second digit of
// Pub, which is the only form that older transforms and stored messages have.

// RetainLine is the field Retain as servers write it.
const RetainLine = Retain + ":1" + crlf

// WithRetainField returns a copy of the block that AppendBlock has written for a retained message, with that field.
func WithRetainField(block []byte) []byte {
	const afterPub = len(header.VersionLine + Pub + ":01" + crlf)
	return slices.Concat(block[:afterPub], []byte(RetainLine), block[afterPub:])
}

// ForSubscribers returns a block without the second digit of Pub. That digit stays if the block lacks the field Retain,
// because the payload limit has left no room for it or a transform has removed it.
func ForSubscribers(block []byte) []byte {
	const digit = len(header.VersionLine + Pub + ":0")
	value := header.Get(block, Pub)
	switch {
	case len(value) != 2 || !header.Has(block, Retain):
		return block
	case header.HasPrefix(block, header.VersionLine+Pub+":"+string(value)): // this exact form announces a stored copy
		return slices.Concat(block[:digit], block[digit+1:])
	}
	return header.AppendSet(nil, block, Pub, value[:1])
}
