package backlog

import (
	"encoding/binary"
	"slices"

	"github.com/trellismq/trellis/internal/base/varint"
)

// An entry is several times as large as a small message. So consecutive small messages for the same receivers are
// packed into the entry of the first, as its run.

// Sizes in bytes.
const (
	maxPackedMessage = 2 << 10
	maxRun           = 32 << 10
	packedOverhead   = 16 // about that of a packed message's lengths and connection
)

func (e *Entry) contentSize() int { return len(e.memory) + len(e.stored) + len(e.exported) }

// canPack reports whether next may join the run of e.
func (e *Entry) canPack(next *Entry) bool {
	fits := next.contentSize() <= maxPackedMessage && len(e.run) < maxRun
	return fits && e.Route.Equal(next.Route)
}

// pack appends the message of next to the run of e.
func (e *Entry) pack(next *Entry) {
	e.run = binary.AppendUvarint(e.run, next.connection)
	for _, size := range [...]int{next.subjectSize, next.replySize, next.headerSize} {
		e.run = binary.AppendUvarint(e.run, uint64(size))
	}
	for _, part := range [...][]byte{next.memory, next.stored, next.exported} {
		e.run = binary.AppendUvarint(e.run, uint64(len(part)))
		e.run = append(e.run, part...)
	}
}

// unpack returns an entry for the first message of the run, which takes over the rest of it and the place of e.
func (e *Entry) unpack() *Entry {
	next := &Entry{next: e.next, Route: e.Route, packed: true}
	in := varint.NewReader(e.run)
	next.connection = in.Uint()
	for _, size := range [...]*int{&next.subjectSize, &next.replySize, &next.headerSize} {
		*size = int(in.Uint())
	}
	for _, part := range [...]*[]byte{&next.memory, &next.stored, &next.exported} {
		content := in.Prefixed()
		if len(content) > 0 { // an absent subject stays nil
			*part = slices.Clip(content)
		}
	}
	next.run = in.Rest()
	return next
}
