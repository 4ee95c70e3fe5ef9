package packet

import "encoding/binary"

// Type is a packet type.
type Type byte

// The packet types.
const (
	TypeConnect Type = iota + 1
	TypeConnack
	TypePublish
	TypePuback
	TypePubrec
	TypePubrel
	TypePubcomp
	TypeSubscribe
	TypeSuback
	TypeUnsubscribe
	TypeUnsuback
	TypePingreq
	TypePingresp
	TypeDisconnect
	TypeAuth
)

// String returns the name that the standard uses.
func (t Type) String() string {
	return [16]string{
		"", "CONNECT", "CONNACK", "PUBLISH", "PUBACK", "PUBREC", "PUBREL", "PUBCOMP", "SUBSCRIBE", "SUBACK",
		"UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "AUTH",
	}[t&15]
}

// MaxLength is the largest remaining length.
const MaxLength = 1<<28 - 1

var errVarint = Errorf(Malformed, "malformed variable int")

// Header is the fixed header of a packet.
type Header struct {
	Type  Type
	Flags byte
	Start int // index of the first byte after the header; 0 while the header is incomplete
	Size  int // of the whole packet
}

// ReadHeader reads the fixed header at the start of p, which must not be empty.
func ReadHeader(p []byte) (Header, *Error) {
	h := Header{Type: Type(p[0] >> 4), Flags: p[0] & 15}
	length, n := readVarint(p[1:])
	if n < 0 {
		return h, errVarint
	}
	if n > 0 {
		h.Start = 1 + n
		h.Size = 1 + n + length
	}
	return h, nil
}

// Check reports whether a client may send a packet with this type, flags and length.
func (h Header) Check(v Version) *Error {
	flags := byte(0)
	length := 0
	exact := v != V5
	switch h.Type {
	case TypePublish:
		return nil
	case TypePubrel:
		flags = 2
		length = 2
	case TypePuback, TypePubrec, TypePubcomp:
		length = 2
	case TypeSubscribe, TypeUnsubscribe:
		flags = 2
		exact = false
	case TypeConnect:
		exact = false
	case TypePingreq:
		exact = true
	case TypeDisconnect:
	default:
		if h.Type != TypeAuth || v != V5 {
			return Errorf(ProtocolError, "received unknown packet type %d", h.Type)
		}
	}
	switch n := h.Size - h.Start; {
	case h.Flags != flags:
		return Errorf(Malformed, "invalid fixed header flags %x for packet type %x", h.Flags, byte(h.Type)<<4)
	case h.Start > 0 && (n < length || exact && n != length):
		return Errorf(Malformed, "invalid remaining length %d for packet type %x", n, byte(h.Type)<<4)
	}
	return nil
}

// readVarint returns a variable byte integer and its size, which is 0 if p ends early and -1 after four bytes.
func readVarint(p []byte) (value, size int) {
	for i, c := range p {
		value |= int(c&127) << (7 * i)
		if c < 128 {
			return value, i + 1
		}
		if i == 3 {
			return 0, -1
		}
	}
	return 0, 0
}

func appendVarint(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)) }

func varintSize(n int) int {
	size := 1
	for ; n >= 128; n >>= 7 {
		size++
	}
	return size
}

// cutField splits a string or binary field with its two-byte length from the start of p.
func cutField(p []byte) (field, rest []byte, ok bool) {
	if len(p) < 2 {
		return nil, nil, false
	}
	end := 2 + int(binary.BigEndian.Uint16(p))
	if end > len(p) {
		return nil, nil, false
	}
	return p[2:end], p[end:], true
}

func appendField(dst, field []byte) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(field))), field...)
}
