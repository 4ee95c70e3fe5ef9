package mqtt

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"

	v5 "github.com/eclipse/paho.golang/packets"
	v3 "github.com/eclipse/paho.mqtt.golang/packets"
)

// The packet types.
const (
	CONNECT byte = iota + 1
	CONNACK
	PUBLISH
	PUBACK
	PUBREC
	PUBREL
	PUBCOMP
	SUBSCRIBE
	SUBACK
	UNSUBSCRIBE
	UNSUBACK
	PINGREQ
	PINGRESP
	DISCONNECT
	AUTH
)

// Types of the Paho library.
type (
	Properties = v5.Properties
	User       = v5.User
	Filter     = v5.SubOptions
)

// Packet is a packet of either version. Fields that its type does not have are zero.
type Packet struct {
	Type    byte
	ID      uint16
	Code    byte // reason code, or return code of CONNACK
	Present bool // of CONNACK

	Topic, Payload string
	QoS            byte
	Retain, Dup    bool

	Filters []Filter // of SUBSCRIBE and UNSUBSCRIBE
	Codes   []byte   // of SUBACK and UNSUBACK

	Props Properties // ignored at level 4
	Raw   []byte     // of a received packet
}

func (p Packet) String() string {
	return fmt.Sprintf("{type %d id %d code %#x %x %q %.80q qos %d retain %t dup %t %q}",
		p.Type, p.ID, p.Code, p.Codes, p.Topic, p.Payload, p.QoS, p.Retain, p.Dup, p.Props.ReasonString)
}

// Connect is a CONNECT packet. The zero value starts a clean session without credentials or keep alive.
type Connect struct {
	ID             string
	Resume         bool // clears the Clean Session or Clean Start flag
	KeepAlive      uint16
	User, Password string
	Will           *Packet
	Props          Properties
}

// Encode returns the packet at protocol level 4 or 5.
func (c Connect) Encode(level byte) []byte {
	flags, payload := bit(!c.Resume)<<1, Field(c.ID)
	if w := c.Will; w != nil {
		flags |= 1<<2 | w.QoS<<3 | bit(w.Retain)<<5
		if level == 5 {
			list, _ := w.Props.Pack(PUBLISH) // the library packs no message properties for CONNECT
			if delay := w.Props.WillDelayInterval; delay != nil {
				list = binary.BigEndian.AppendUint32(append(list, v5.PropWillDelayInterval), *delay)
			}
			payload += withLength(list)
		}
		payload += Field(w.Topic) + Field(w.Payload)
	}
	if c.User != "" {
		flags, payload = flags|1<<7, payload+Field(c.User)
	}
	if c.Password != "" {
		flags, payload = flags|1<<6, payload+Field(c.Password)
	}
	if level == 5 {
		list, _ := c.Props.Pack(CONNECT)
		payload = withLength(list) + payload
	}
	return Frame(CONNECT<<4, Field("MQTT")+string(binary.BigEndian.AppendUint16([]byte{level, flags}, c.KeepAlive))+payload)
}

func withLength(properties []byte) string { return string(Frame(0, string(properties))[1:]) }

// Frame returns a packet with the given first byte and body.
func Frame(first byte, body string) []byte {
	return append(binary.AppendUvarint([]byte{first}, uint64(len(body))), body...)
}

// Field returns a text with its two-byte length.
func Field(text string) string {
	return string(binary.BigEndian.AppendUint16(nil, uint16(len(text)))) + text
}

// Encode returns a client's packet at protocol level 4 or 5. Type 0 means PUBLISH.
func (p Packet) Encode(level byte) []byte {
	p.Type = cmp.Or(p.Type, PUBLISH)
	first, id, properties := p.Type<<4, string(binary.BigEndian.AppendUint16(nil, p.ID)), ""
	if level == 5 {
		list, _ := p.Props.Pack(p.Type)
		properties = withLength(list)
	}
	switch p.Type {
	case PUBLISH:
		if first |= bit(p.Dup)<<3 | p.QoS<<1 | bit(p.Retain); p.QoS == 0 {
			id = ""
		}
		return Frame(first, Field(p.Topic)+id+properties+p.Payload)
	case SUBSCRIBE, UNSUBSCRIBE:
		body := []byte(id + properties)
		for _, f := range p.Filters {
			body = append(body, Field(f.Topic)...)
			if p.Type == SUBSCRIBE {
				body = append(body, f.Pack())
			}
		}
		return Frame(first|2, string(body))
	case PINGREQ:
		return Frame(first, "")
	case PUBREL:
		first |= 2
	case DISCONNECT, AUTH:
		id = ""
	}
	if level == 5 {
		return Frame(first, id+string([]byte{p.Code})+properties)
	}
	return Frame(first, id)
}

func bit(set bool) byte {
	if set {
		return 1
	}
	return 0
}

// readPacket reads one packet of a server.
func readPacket(r io.Reader, level byte) (p Packet, err error) {
	var raw bytes.Buffer
	if r = io.TeeReader(r, &raw); level == 5 {
		p, err = read5(r)
	} else {
		p, err = read4(r)
	}
	if p.Raw = raw.Bytes(); err == nil {
		p.Type = p.Raw[0] >> 4
	}
	return p, err
}

func read4(r io.Reader) (Packet, error) {
	decoded, err := v3.ReadPacket(r)
	if err != nil {
		return Packet{}, err
	}
	p := Packet{ID: decoded.Details().MessageID}
	switch d := decoded.(type) {
	case *v3.ConnackPacket:
		p.Code, p.Present = d.ReturnCode, d.SessionPresent
	case *v3.PublishPacket:
		p.Topic, p.Payload, p.QoS, p.Retain, p.Dup = d.TopicName, string(d.Payload), d.Qos, d.Retain, d.Dup
	case *v3.SubackPacket:
		p.Codes = d.ReturnCodes
	}
	return p, nil
}

func read5(r io.Reader) (Packet, error) {
	decoded, err := v5.ReadPacket(r)
	if err != nil {
		return Packet{}, err
	}
	p, properties := Packet{ID: decoded.PacketID()}, new(Properties)
	switch d := decoded.Content.(type) {
	case *v5.Connack:
		p.Code, p.Present, properties = d.ReasonCode, d.SessionPresent, d.Properties
	case *v5.Publish:
		p.Topic, p.Payload, p.QoS, p.Retain, p.Dup = d.Topic, string(d.Payload), d.QoS, d.Retain, d.Duplicate
		properties = d.Properties
	case *v5.Puback:
		p.Code, properties = d.ReasonCode, cmp.Or(d.Properties, properties)
	case *v5.Pubrec:
		p.Code = d.ReasonCode
	case *v5.Pubrel:
		p.Code = d.ReasonCode
	case *v5.Pubcomp:
		p.Code = d.ReasonCode
	case *v5.Suback:
		p.Codes = d.Reasons
	case *v5.Unsuback:
		p.Codes = d.Reasons
	case *v5.Disconnect:
		p.Code, properties = d.ReasonCode, d.Properties
	case *v5.Auth:
		p.Code, properties = d.ReasonCode, d.Properties
	}
	p.Props = *properties
	return p, nil
}
