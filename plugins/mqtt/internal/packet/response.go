package packet

import (
	"io"
	"strings"

	v5 "github.com/eclipse/paho.golang/packets"
	v3 "github.com/eclipse/paho.mqtt.golang/packets"
)

// Properties are those of an MQTT 5 control packet.
type Properties = v5.Properties

// Pingresp is the encoded PINGRESP packet.
const Pingresp = "\xd0\x00"

// encode5 and encode311 fail only for a packet above MaxLength, which no response to a valid packet is.
func encode5(p io.WriterTo) string {
	var b strings.Builder
	_, _ = p.WriteTo(&b)
	return b.String()
}

func encode311(p v3.ControlPacket) string {
	var b strings.Builder
	_ = p.Write(&b)
	return b.String()
}

// Connack encodes a CONNACK. It returns "" for a failure that MQTT 3.1.1 does not report.
func Connack(v Version, code Code, sessionPresent bool, p *Properties) string {
	if v == V5 {
		return encode5(&v5.Connack{ReasonCode: byte(code), SessionPresent: sessionPresent, Properties: p})
	}
	returnCode, ok := code.returnCode()
	if !ok {
		return ""
	}
	return encode311(&v3.ConnackPacket{
		MessageType: v3.Connack, SessionPresent: sessionPresent, ReturnCode: returnCode,
	})
}

// Suback encodes a SUBACK. A code is the granted QoS or a failure.
func Suback(v Version, id uint16, codes []byte) string {
	if v == V5 {
		return encode5(&v5.Suback{PacketID: id, Reasons: codes, Properties: new(Properties)})
	}
	p := &v3.SubackPacket{MessageType: v3.Suback, MessageID: id}
	for _, code := range codes {
		p.ReturnCodes = append(p.ReturnCodes, min(code, byte(Unspecified)))
	}
	return encode311(p)
}

// Unsuback encodes an UNSUBACK. MQTT 3.1.1 has no codes.
func Unsuback(v Version, id uint16, codes []byte) string {
	if v == V5 {
		return encode5(&v5.Unsuback{PacketID: id, Reasons: codes, Properties: new(Properties)})
	}
	return encode311(&v3.UnsubackPacket{MessageType: v3.Unsuback, MessageID: id})
}

// Disconnect encodes the DISCONNECT of an MQTT 5 server.
func Disconnect(code Code, p *Properties) string {
	return encode5(&v5.Disconnect{ReasonCode: byte(code), Properties: p})
}

// Auth encodes an AUTH.
func Auth(code Code, method string, data []byte) string {
	p := &v5.ControlPacket{
		Type:    v5.AUTH,
		Content: &v5.Auth{ReasonCode: byte(code), Properties: &Properties{AuthMethod: method, AuthData: data}},
	}
	return encode5(p)
}
