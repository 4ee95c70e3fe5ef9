package packet

import (
	"encoding/binary"

	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
)

// Publish is a PUBLISH packet or a will. Its slices are borrowed.
type Publish struct {
	QoS         byte
	Retain, Dup bool
	ID          uint16
	Topic       []byte // not validated
	Payload     []byte

	// These exist only in MQTT 5.
	Alias           uint16 // 0 for none
	Properties      property.Set
	SubscriptionIDs []uint32 // only from a server
}

// Read decodes a packet into an empty p. body is the packet without its fixed header.
func (p *Publish) Read(v Version, flags byte, body []byte) (err *Error) {
	p.QoS = flags >> 1 & 3
	p.Retain = flags&1 != 0
	p.Dup = flags&8 != 0
	if p.QoS == 3 {
		return Errorf(Malformed, "QoS=3 is invalid in MQTT")
	}
	if p.QoS == 0 && p.Dup {
		return Errorf(Malformed, "the DUP flag must be 0 with QoS=0")
	}
	var ok bool
	p.Topic, body, ok = cutField(body)
	if !ok {
		return truncated("topic")
	}
	if p.QoS > 0 {
		if len(body) < 2 {
			return truncated("packet identifier")
		}
		p.ID = binary.BigEndian.Uint16(body)
		body = body[2:]
		if p.ID == 0 {
			return Errorf(ProtocolError, "with QoS=%d, packet identifier cannot be 0", p.QoS)
		}
	}
	if v == V5 {
		body, err = scanProperties(body, publishProperties, p)
	}
	p.Payload = body
	return err
}

// lengths returns the remaining length and the length of the properties.
func (p *Publish) lengths(v Version) (remaining, properties int) {
	remaining = 2 + len(p.Topic) + len(p.Payload)
	if p.QoS > 0 {
		remaining += 2
	}
	if v == V5 {
		properties = p.propertiesSize()
		remaining += varintSize(properties) + properties
	}
	return remaining, properties
}

// Size returns the size of the encoded packet.
func (p *Publish) Size(v Version) int {
	remaining, _ := p.lengths(v)
	return 1 + varintSize(remaining) + remaining
}

// Append appends the packet, or nothing if it is longer than the protocol allows.
func (p *Publish) Append(dst []byte, v Version) []byte {
	remaining, properties := p.lengths(v)
	if remaining > MaxLength {
		return dst
	}
	first := byte(TypePublish)<<4 | p.QoS<<1
	if p.Retain {
		first |= 1
	}
	if p.Dup {
		first |= 8
	}
	dst = appendField(appendVarint(append(dst, first), remaining), p.Topic)
	if p.QoS > 0 {
		dst = binary.BigEndian.AppendUint16(dst, p.ID)
	}
	if v == V5 {
		dst = appendVarint(dst, properties)
		if properties > 0 {
			dst = p.appendProperties(dst)
		}
	}
	return append(dst, p.Payload...)
}

// ReadAck decodes the body of a PUBACK, PUBREC, PUBREL or PUBCOMP whose header has passed its check.
func ReadAck(body []byte) (id uint16, code Code, err *Error) {
	id = binary.BigEndian.Uint16(body)
	if id == 0 {
		return 0, 0, errZeroID
	}
	code, err = readReason(body[2:], ackProperties)
	return id, code, err
}

// readReason checks an optional reason code and optional properties that end a packet.
func readReason(p []byte, allowed propertySet) (Code, *Error) {
	if len(p) == 0 {
		return Success, nil
	}
	if len(p) > 1 {
		if rest, err := scanProperties(p[1:], allowed, nil); err != nil {
			return 0, err
		} else if len(rest) > 0 {
			return 0, errTrailing
		}
	}
	return Code(p[0]), nil
}

// AppendAck appends a PUBACK, PUBREC, PUBREL or PUBCOMP. MQTT 3.1.1 has no code.
func AppendAck(dst []byte, v Version, t Type, id uint16, code Code) []byte {
	first := byte(t) << 4
	if t == TypePubrel {
		first |= 2
	}
	if v != V5 || code == Success {
		return append(dst, first, 2, byte(id>>8), byte(id))
	}
	return append(dst, first, 3, byte(id>>8), byte(id), byte(code))
}

// MaxRefusalText is the longest reason string of [AppendRefusal] in bytes, and RefusalOverhead the rest of its packet.
const MaxRefusalText, RefusalOverhead = 200, 11

// AppendRefusal appends a PUBACK or PUBREC of MQTT 5 with a reason string, which must be valid.
func AppendRefusal(dst []byte, t Type, id uint16, code Code, text string) []byte {
	const reasonString = 0x1F
	properties := binary.AppendUvarint(nil, uint64(3+len(text)))
	properties = binary.BigEndian.AppendUint16(append(properties, reasonString), uint16(len(text)))
	dst = binary.AppendUvarint(append(dst, byte(t)<<4), uint64(3+len(properties)+len(text)))
	dst = append(binary.BigEndian.AppendUint16(dst, id), byte(code))
	return append(append(dst, properties...), text...)
}
