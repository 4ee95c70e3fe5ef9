package packet

import (
	"bytes"
	"math"

	v5 "github.com/eclipse/paho.golang/packets"
	v3 "github.com/eclipse/paho.mqtt.golang/packets"

	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
)

// CONNECT starts with the protocol name, the level, the flags and the keep alive.
const (
	flagsIndex    = 7
	connectPrefix = 10
)

// Bits of the CONNECT flags.
const (
	flagReserved   = 1 << 0
	flagClean      = 1 << 1
	flagWill       = 1 << 2
	flagWillRetain = 1 << 5
	flagPassword   = 1 << 6
	flagUser       = 1 << 7
)

var errTrailing = Errorf(Malformed, "unexpected bytes after the last field of the packet")

// Connect is a CONNECT packet. It owns its memory.
type Connect struct {
	Version    Version
	ClientID   string
	CleanStart bool
	KeepAlive  uint16 // seconds
	User       string
	Password   string
	Will       *Publish // nil for none

	// These exist only in MQTT 5.
	WillDelay, SessionExpiry uint32 // seconds
	ReceiveMaximum           uint16
	MaxPacketSize            uint32 // 0 for no limit
	TopicAliasMaximum        uint16
	RequestResponseInfo      bool
	DeclinesProblemInfo      bool // acknowledgements must have no reason string
	AuthMethod               string
	AuthData                 []byte
}

// ReadConnect decodes the body of a CONNECT. Even with an error, Version says in which format to respond.
func ReadConnect(body []byte) (*Connect, *Error) {
	c := &Connect{Version: V311, ReceiveMaximum: math.MaxUint16}
	name, rest, ok := cutField(body)
	switch {
	case !ok:
		return c, truncated("protocol name")
	case string(name) == "MQIsdp":
		return c, Errorf(UnsupportedVersion, "older protocol %q not supported", name)
	case string(name) != "MQTT":
		return c, Errorf(Malformed, "expected connect packet with protocol name %q, got %.32q", "MQTT", name)
	case len(rest) == 0:
		return c, truncated("protocol level")
	}
	const bridgeBit = 0x80 // with which mosquitto's bridges speak older versions
	level := Version(rest[0])
	if level >= V5 && level < bridgeBit {
		c.Version = V5
	}
	if level != c.Version {
		return c, Errorf(UnsupportedVersion, "unacceptable protocol version of %d", level)
	}
	if len(body) < connectPrefix {
		return c, truncated("flags and keep alive")
	}
	read := c.read311
	if c.Version == V5 {
		read = c.read5
	}
	if err := checkConnectFlags(c.Version, body[flagsIndex]); err != nil {
		return c, err
	}
	return c, read(body)
}

func checkConnectFlags(v Version, flags byte) *Error {
	switch will, qos := flags&flagWill != 0, flags>>3&3; {
	case flags&flagReserved != 0:
		return Errorf(Malformed, "connect flags reserved bit not set to 0")
	case !will && qos != 0:
		return Errorf(Malformed, "if Will flag is set to 0, Will QoS must be 0 too, got %d", qos)
	case !will && flags&flagWillRetain != 0:
		return Errorf(Malformed, "if Will flag is set to 0, Will Retain flag must be 0 too")
	case qos == 3:
		return Errorf(Malformed, "if Will flag is set to 1, Will QoS can be 0, 1 or 2, got 3")
	case v == V311 && flags&(flagUser|flagPassword) == flagPassword:
		return Errorf(Malformed, "password flag set but username flag is not")
	}
	return nil
}

// checkPayload checks what follows the properties, so that a library allocates no more than the packet holds and an
// invalid name gets its own reason code. It reads the will's properties.
func (c *Connect) checkPayload(flags byte, p []byte) (err *Error) {
	id, p, ok := cutField(p)
	if !ok {
		return truncated("client ID")
	}
	if flags&flagWill != 0 {
		c.Will = new(Publish)
		if c.Version == V5 {
			p, err = scanProperties(bytes.Clone(p), willProperties, c.Will)
			if err != nil {
				return err
			}
		}
	}
	var user []byte
	for _, flag := range []byte{flagWill, flagWill, flagUser, flagPassword} { // a will has a topic and a payload
		if flags&flag == 0 {
			continue
		}
		var field []byte
		field, p, ok = cutField(p)
		if !ok {
			return truncated("the payload of CONNECT")
		}
		if flag == flagUser {
			user = field
		}
	}
	if len(p) > 0 {
		return errTrailing
	}
	return c.checkNames(flags, id, user)
}

func (c *Connect) read311(body []byte) *Error {
	if err := c.checkPayload(body[flagsIndex], body[connectPrefix:]); err != nil {
		return err
	}
	var p v3.ConnectPacket
	if err := p.Unpack(bytes.NewBuffer(body)); err != nil {
		return Errorf(Malformed, "error reading CONNECT: %v", err)
	}
	c.ClientID = p.ClientIdentifier
	c.CleanStart = p.CleanSession
	c.KeepAlive = p.Keepalive
	c.User = p.Username
	c.Password = string(p.Password)
	if p.WillFlag {
		c.Will = &Publish{QoS: p.WillQos, Retain: p.WillRetain, Topic: []byte(p.WillTopic), Payload: p.WillMessage}
	}
	return nil
}

func (c *Connect) read5(body []byte) *Error {
	rest, err := scanProperties(body[connectPrefix:], connectProperties, nil)
	if err != nil {
		return err
	}
	if err := c.checkPayload(body[flagsIndex], rest); err != nil {
		return err
	}
	p := v5.Connect{Properties: new(v5.Properties)}
	if err := p.Unpack(bytes.NewBuffer(body)); err != nil {
		return Errorf(Malformed, "error reading CONNECT: %v", err)
	}
	c.ClientID = p.ClientID
	c.CleanStart = p.CleanStart
	c.KeepAlive = p.KeepAlive
	c.User = p.Username
	c.Password = string(p.Password)
	if w := c.Will; w != nil {
		w.Topic = []byte(p.WillTopic)
		w.QoS = p.WillQOS
		w.Retain = p.WillRetain
		w.Payload = p.WillMessage
		c.WillDelay = valueOr(p.WillProperties.WillDelayInterval, 0)
	}
	o := p.Properties
	c.SessionExpiry = valueOr(o.SessionExpiryInterval, 0)
	c.ReceiveMaximum = valueOr(o.ReceiveMaximum, math.MaxUint16)
	c.MaxPacketSize = valueOr(o.MaximumPacketSize, 0)
	c.TopicAliasMaximum = valueOr(o.TopicAliasMaximum, 0)
	c.RequestResponseInfo = valueOr(o.RequestResponseInfo, 0) == 1
	c.DeclinesProblemInfo = valueOr(o.RequestProblemInfo, 1) == 0
	c.AuthMethod = o.AuthMethod
	c.AuthData = o.AuthData
	if c.AuthMethod == "" && c.AuthData != nil {
		return Errorf(ProtocolError, "authentication data without a method")
	}
	return nil
}

func valueOr[T any](p *T, absent T) T {
	if p == nil {
		return absent
	}
	return *p
}

func (c *Connect) checkNames(flags byte, id, user []byte) *Error {
	switch {
	case len(id) == 0 && flags&flagClean == 0 && c.Version == V311:
		return Errorf(InvalidClientID, "when client ID is empty, clean session flag must be set to 1")
	case !property.ValidString(id):
		return Errorf(InvalidClientID, "invalid utf8 or null character in client ID %.100q", id)
	case bytes.ContainsAny(id, "\t\r\n\f"):
		return Errorf(InvalidClientID, "invalid character in client ID %.100q", id)
	case !property.ValidString(user):
		return Errorf(BadCredentials, "invalid utf8 or null character in user name %.100q", user)
	}
	return nil
}
