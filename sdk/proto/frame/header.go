package frame

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Version is the number of this format. A frame of another version is refused. What it promises is told in
// docs/plugins/abi.md, and held to by test/corpus.
const Version = 1

// HeaderSize is how long a header is.
const HeaderSize = 16

// MaxSize is how long a frame can be.
const MaxSize = math.MaxUint32

// Kind says what the items of a frame are.
type Kind uint8

// The kinds.
const (
	Messages Kind = 1 + iota // what a transformer is shown
	Answers                  // what it makes of them
	Records                  // of a log
	Fields                   // of any other value
)

// String names the kind.
func (k Kind) String() string {
	switch k {
	case Messages:
		return "messages"
	case Answers:
		return "answers"
	case Records:
		return "records"
	case Fields:
		return "fields"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Header is how a frame begins.
type Header struct {
	Size uint32 // of the frame in bytes, the header included
	Kind Kind
	// Call says what is asked for, or about: a hook of a transform, or one of the calls
	// of this package.
	Call uint16
	// Count is the number of items.
	Count uint32
}

// Error says why bytes are no frame, or not the one that was expected.
type Error struct {
	// Offset is where in the frame it was found.
	Offset int
	Reason string
}

func (e *Error) Error() string {
	return fmt.Sprintf("malformed frame: %s (offset %d)", e.Reason, e.Offset)
}

// ReadHeader reads the header of the frame that b begins with. The frame may be longer than b.
func ReadHeader(b []byte) (Header, error) {
	if len(b) < HeaderSize {
		return Header{}, &Error{len(b), "truncated header"}
	}
	h := Header{
		Size: binary.LittleEndian.Uint32(b), Kind: Kind(b[5]),
		Call: binary.LittleEndian.Uint16(b[6:]), Count: binary.LittleEndian.Uint32(b[8:]),
	}
	switch {
	case b[4] != Version:
		return Header{}, &Error{4, fmt.Sprintf("version %d, expected %d", b[4], Version)}
	case binary.LittleEndian.Uint32(b[12:]) != 0:
		return Header{}, &Error{12, "the last four bytes of the header are not 0"}
	case h.Size < HeaderSize:
		return Header{}, &Error{0, fmt.Sprintf("%d bytes, shorter than its header", h.Size)}
	}
	return h, nil
}

// begin appends a header, whose size and count are filled in by end.
func begin(b []byte, kind Kind, call uint16) []byte {
	return append(b, 0, 0, 0, 0, Version, byte(kind), byte(call), byte(call>>8), 0, 0, 0, 0, 0, 0, 0, 0)
}

// end completes the frame that begins at start.
func end(b []byte, start, count int) []byte {
	binary.LittleEndian.PutUint32(b[start:], uint32(len(b)-start))
	binary.LittleEndian.PutUint32(b[start+8:], uint32(count))
	return b
}

// items is the rest of a frame, from the next item on.
type items struct {
	frame []byte
	at    int
}

// open checks the header of a frame, which b is to hold as a whole.
func open(b []byte, kind Kind) (Header, items, error) {
	h, err := ReadHeader(b)
	switch {
	case err != nil:
		return h, items{}, err
	case uint64(h.Size) > uint64(len(b)):
		return h, items{}, &Error{0, fmt.Sprintf("%d bytes declared, %d present", h.Size, len(b))}
	case h.Kind != kind:
		return h, items{}, &Error{5, fmt.Sprintf("%s, expected %s", h.Kind, kind)}
	}
	return h, items{b[:h.Size:h.Size], HeaderSize}, nil
}

// head returns the head of the next item, or nil when the frame ends before it does.
func (i *items) head(size int) []byte {
	if len(i.frame)-i.at < size {
		return nil
	}
	head := i.frame[i.at : i.at+size]
	i.at += size
	return head
}

// has reports whether there are so many bytes more.
func (i *items) has(bytes uint64) bool { return bytes <= uint64(len(i.frame)-i.at) }

// part returns the next bytes, which are there; nil for none.
func (i *items) part(bytes uint64) []byte {
	if bytes == 0 {
		return nil
	}
	from := i.at
	i.at += int(bytes)
	return i.frame[from:i.at:i.at]
}

// length reads the length of a part.
func length(b []byte) uint64 { return uint64(binary.LittleEndian.Uint32(b)) }

// cutOff is the error for an item that goes on behind the end of its frame.
func (i *items) cutOff() error { return &Error{i.at, "truncated item"} }

// finish reports what stands behind the last item.
func (i *items) finish() error {
	if i.at != len(i.frame) {
		return &Error{i.at, fmt.Sprintf("%d bytes after the last item", len(i.frame)-i.at)}
	}
	return nil
}

// most bounds how many items there can be, so that nobody reserves memory for a count that is a lie.
func (i *items) most(count uint32, head int) int {
	return min(int(min(count, math.MaxInt32)), (len(i.frame)-i.at)/head)
}
