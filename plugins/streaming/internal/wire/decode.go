package wire

import (
	"encoding/binary"
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
)

// ErrMalformed reports bytes that are not the expected protobuf message.
var ErrMalformed = errors.New("malformed protobuf message")

// Publish is a PubMsg. Its slices point into the decoded bytes.
type Publish struct {
	ClientID, GUID, Channel, Reply, Data, ConnID []byte
}

// Decode replaces p. After an error it holds the fields that precede the fault.
func (p *Publish) Decode(data []byte) error {
	*p = Publish{}
	d := decoder{rest: data}
	for d.next() {
		switch d.number {
		case 1:
			p.ClientID = d.bytes()
		case 2:
			p.GUID = d.bytes()
		case 3:
			p.Channel = d.bytes()
		case 4:
			p.Reply = d.bytes()
		case 5:
			p.Data = d.bytes()
		case 6:
			p.ConnID = d.bytes()
		case 10: // a checksum, which servers ignore
			d.bytes()
		default:
			d.skip()
		}
	}
	return d.err
}

// DecodeAck decodes an Ack. channel points into data.
func DecodeAck(data []byte) (channel []byte, seq uint64, err error) {
	d := decoder{rest: data}
	for d.next() {
		switch d.number {
		case 1:
			channel = d.bytes()
		case 2:
			seq = d.varint()
		default:
			d.skip()
		}
	}
	return channel, seq, d.err
}

// decoder walks the fields of a message, and stops at the first error.
type decoder struct {
	rest   []byte
	number protowire.Number
	kind   protowire.Type
	err    error
}

func (d *decoder) next() bool {
	if d.err != nil || len(d.rest) == 0 {
		return false
	}
	var n int
	d.number, d.kind, n = protowire.ConsumeTag(d.rest)
	return d.advance(n)
}

// advance consumes n bytes, or fails if n is not positive.
func (d *decoder) advance(n int) bool {
	if n <= 0 {
		d.err = ErrMalformed
		return false
	}
	d.rest = d.rest[n:]
	return true
}

func (d *decoder) bytes() []byte {
	value, n := protowire.ConsumeBytes(d.rest)
	if d.kind != protowire.BytesType {
		value, n = nil, 0
	}
	d.advance(n)
	return value
}

func (d *decoder) varint() uint64 {
	value, n := binary.Uvarint(d.rest)
	if d.kind != protowire.VarintType {
		value, n = 0, 0
	}
	d.advance(n)
	return value
}

func (d *decoder) skip() { d.advance(protowire.ConsumeFieldValue(d.number, d.kind, d.rest)) }
