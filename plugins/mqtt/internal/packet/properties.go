package packet

import (
	"encoding/binary"

	v5 "github.com/eclipse/paho.golang/packets"

	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
)

// propertySet has one bit per property identifier.
type propertySet uint64

// The properties that a client may send in each packet.
const (
	messageProperties propertySet = 1<<v5.PropPayloadFormat | 1<<v5.PropMessageExpiry | 1<<v5.PropContentType |
		1<<v5.PropResponseTopic | 1<<v5.PropCorrelationData | 1<<v5.PropUser
	publishProperties             = messageProperties | 1<<v5.PropTopicAlias
	willProperties                = messageProperties | 1<<v5.PropWillDelayInterval
	connectProperties propertySet = 1<<v5.PropSessionExpiryInterval | 1<<v5.PropAuthMethod | 1<<v5.PropAuthData |
		1<<v5.PropRequestProblemInfo | 1<<v5.PropRequestResponseInfo | 1<<v5.PropReceiveMaximum |
		1<<v5.PropTopicAliasMaximum | 1<<v5.PropMaximumPacketSize | 1<<v5.PropUser
	ackProperties         propertySet = 1<<v5.PropReasonString | 1<<v5.PropUser
	subscribeProperties   propertySet = 1<<v5.PropSubscriptionIdentifier | 1<<v5.PropUser
	unsubscribeProperties propertySet = 1 << v5.PropUser
	disconnectProperties              = ackProperties | 1<<v5.PropSessionExpiryInterval
	authProperties                    = ackProperties | 1<<v5.PropAuthMethod | 1<<v5.PropAuthData
)

// propertyValue is a number, a text, binary data, or a pair of texts.
type propertyValue struct {
	number    uint32
	key, data []byte
}

// scanProperties checks the property list at the start of p, and returns what follows it. It stores the properties of
// a message in to, if that is not nil.
func scanProperties(p []byte, allowed propertySet, to *Publish) (rest []byte, err *Error) {
	length, n := readVarint(p)
	if n <= 0 || length > len(p)-n {
		return nil, truncated("properties")
	}
	var seen propertySet
	for list := p[n : n+length]; len(list) > 0; {
		id, bit := list[0], propertySet(1)<<list[0]
		if allowed&bit == 0 {
			return nil, Errorf(Malformed, "property %#x is not allowed in this packet", id)
		}
		if seen&bit != 0 && id != v5.PropUser {
			return nil, Errorf(ProtocolError, "property %#x is given twice", id)
		}
		seen |= bit
		var value propertyValue
		var ok bool
		list, ok = value.read(id, list[1:])
		if !ok {
			return nil, Errorf(Malformed, "property %#x is truncated or not valid UTF-8", id)
		}
		if err := value.check(id); err != nil {
			return nil, err
		}
		if to != nil {
			to.set(id, &value)
		}
	}
	return p[n+length:], nil
}

func (v *propertyValue) read(id byte, p []byte) (rest []byte, ok bool) {
	size := 4
	switch id {
	case v5.PropPayloadFormat, v5.PropRequestProblemInfo, v5.PropRequestResponseInfo:
		size = 1
	case v5.PropReceiveMaximum, v5.PropTopicAliasMaximum, v5.PropTopicAlias:
		size = 2
	case v5.PropSubscriptionIdentifier:
		number, n := readVarint(p)
		v.number = uint32(number)
		return p[max(n, 0):], n > 0
	case v5.PropCorrelationData, v5.PropAuthData:
		v.data, rest, ok = cutField(p)
		return rest, ok
	case v5.PropUser:
		v.key, p, ok = cutField(p)
		if !ok || !property.ValidString(v.key) {
			return nil, false
		}
		fallthrough
	case v5.PropContentType, v5.PropResponseTopic, v5.PropAuthMethod, v5.PropReasonString:
		v.data, rest, ok = cutField(p)
		return rest, ok && property.ValidString(v.data)
	}
	if len(p) < size {
		return nil, false
	}
	for _, c := range p[:size] {
		v.number = v.number<<8 | uint32(c)
	}
	return p[size:], true
}

func (v *propertyValue) check(id byte) *Error {
	switch id {
	case v5.PropPayloadFormat, v5.PropRequestProblemInfo, v5.PropRequestResponseInfo:
		if v.number > 1 {
			return Errorf(ProtocolError, "property %#x must be 0 or 1", id)
		}
	case v5.PropReceiveMaximum, v5.PropMaximumPacketSize, v5.PropSubscriptionIdentifier:
		if v.number == 0 {
			return Errorf(ProtocolError, "property %#x cannot be 0", id)
		}
	case v5.PropTopicAlias:
		if v.number == 0 {
			return Errorf(InvalidAlias, "topic alias cannot be 0")
		}
	}
	return nil
}

func (p *Publish) set(id byte, v *propertyValue) {
	switch s := &p.Properties; id {
	case v5.PropPayloadFormat:
		s.HasFormat = true
		s.Format = byte(v.number)
	case v5.PropMessageExpiry:
		s.HasExpiry = true
		s.Expiry = v.number
	case v5.PropContentType:
		s.ContentType = v.data
	case v5.PropResponseTopic:
		s.ResponseTopic = v.data
	case v5.PropCorrelationData:
		s.CorrelationData = v.data
	case v5.PropUser:
		s.User = append(s.User, property.Pair{Key: v.key, Value: v.data})
	case v5.PropTopicAlias:
		p.Alias = uint16(v.number)
	}
}

// propertiesSize returns the number of bytes that appendProperties adds.
func (p *Publish) propertiesSize() (n int) {
	s := &p.Properties
	if s.HasFormat {
		n += 2
	}
	if s.HasExpiry {
		n += 5
	}
	if p.Alias > 0 {
		n += 3
	}
	for _, field := range [...][]byte{s.ContentType, s.ResponseTopic, s.CorrelationData} {
		if field != nil {
			n += 3 + len(field)
		}
	}
	for _, id := range p.SubscriptionIDs {
		n += 1 + varintSize(int(id))
	}
	for _, pair := range s.User {
		n += 5 + len(pair.Key) + len(pair.Value)
	}
	return n
}

func (p *Publish) appendProperties(dst []byte) []byte {
	s := &p.Properties
	if s.HasFormat {
		dst = append(dst, v5.PropPayloadFormat, s.Format)
	}
	if s.HasExpiry {
		dst = binary.BigEndian.AppendUint32(append(dst, v5.PropMessageExpiry), s.Expiry)
	}
	if s.ContentType != nil {
		dst = appendField(append(dst, v5.PropContentType), s.ContentType)
	}
	if s.ResponseTopic != nil {
		dst = appendField(append(dst, v5.PropResponseTopic), s.ResponseTopic)
	}
	if s.CorrelationData != nil {
		dst = appendField(append(dst, v5.PropCorrelationData), s.CorrelationData)
	}
	if p.Alias > 0 {
		dst = binary.BigEndian.AppendUint16(append(dst, v5.PropTopicAlias), p.Alias)
	}
	for _, id := range p.SubscriptionIDs {
		dst = appendVarint(append(dst, v5.PropSubscriptionIdentifier), int(id))
	}
	for _, pair := range s.User {
		dst = appendField(appendField(append(dst, v5.PropUser), pair.Key), pair.Value)
	}
	return dst
}
