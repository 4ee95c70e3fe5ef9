package frame

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Version is the version of the frame format. A frame of another version is refused. sdk/guest/README.md states the
// compatibility guarantees, and test/compat/corpus enforces them.
const Version = 1

// HeaderSize is the size of a frame's header in bytes.
const HeaderSize = 16

// MaxSize is the maximum size of a frame in bytes.
const MaxSize = math.MaxUint32

// Kind is the type of a frame's items.
type Kind uint8

// The kinds.
const (
	Messages Kind = 1 + iota // a transformer's input
	Answers                  // a transformer's results
	Records                  // records of a log
	Fields                   // fields of any other value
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

// Header is the header of a frame.
type Header struct {
	Size uint32 // of the frame in bytes, the header included
	Kind Kind
	// Call is the transform hook in a frame of messages, and the [Call] in a frame of fields.
	Call uint16
	// Count is the number of items.
	Count uint32
}

// Error reports a malformed frame, or a frame of an unexpected kind.
type Error struct {
	// Offset is the position of the error in the frame, in bytes.
	Offset int
	Reason string
}

func (e *Error) Error() string {
	return fmt.Sprintf("malformed frame: %s (offset %d)", e.Reason, e.Offset)
}

// ReadHeader decodes the frame header at the start of b. The rest of the frame need not be in b.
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

// Cut splits b after its first frame. If b does not begin with a whole frame, first is all of b, and decoding it
// reports the error.
func Cut(b []byte) (first, rest []byte) {
	h, err := ReadHeader(b)
	if err != nil || uint64(h.Size) > uint64(len(b)) {
		return b, nil
	}
	return b[:h.Size], b[h.Size:]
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

// items is a cursor over the items of a frame.
type items struct {
	frame []byte
	at    int
}

// open checks the header of a frame, and that b holds the whole frame.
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

// head returns the head of the next item, or nil if it is truncated.
func (i *items) head(size int) []byte {
	if len(i.frame)-i.at < size {
		return nil
	}
	head := i.frame[i.at : i.at+size]
	i.at += size
	return head
}

// has reports whether that many bytes remain.
func (i *items) has(bytes uint64) bool { return bytes <= uint64(len(i.frame)-i.at) }

// part returns the next bytes, or nil for 0 bytes. The caller has checked that they remain.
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

// truncated returns the error for an item that extends past the end of the frame.
func (i *items) truncated() error { return &Error{i.at, "truncated item"} }

// finish returns an error if bytes remain after the last item.
func (i *items) finish() error {
	if i.at != len(i.frame) {
		return &Error{i.at, fmt.Sprintf("%d bytes after the last item", len(i.frame)-i.at)}
	}
	return nil
}

// maxCount limits count to the number of items that fit in the rest of the frame, so that a false count cannot cause a
// large allocation.
func (i *items) maxCount(count uint32, head int) int {
	return min(int(min(count, math.MaxInt32)), (len(i.frame)-i.at)/head)
}
