package state

import (
	"bytes"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
)

// Header fields of stored messages.
const (
	fieldSubject = mqttcopy.SubjectField
	fieldMapped  = "Nmqtt-Mapped" // the subject before a mapping of nats-server or a deliver transform
	fieldReply   = "Nmqtt-Reply"
	fieldPubRel  = "Nmqtt-PubRel"
	fieldSent    = "Nmqtt-Sent" // the packet identifier of an outgoing QoS 2 message
	fieldAck     = "Nmqtt-Ack"  // the subject that acknowledges its original
	fieldReceipt = "Nmqtt-Receipt"
	fieldRetain  = property.Retain
	fieldSubIDs  = "Nmqtt-Subscriptions"
	fieldTopic   = "Nmqtt-RTopic"
	fieldFlags   = "Nmqtt-RFlags"
	fieldNode    = "Nmqtt-ROrigin"
	fieldUser    = "Nmqtt-RSource"
	// fieldProcess names the process that has stored a retained message of a client with a will, unless its server is
	// alone. Its prefix keeps servers of 0.12 from passing it on.
	fieldProcess = "Nats-Mqtt-Process"
	// fieldPublished has the time of a retained publication that was stored after an outage, in Unix nanoseconds.
	fieldPublished = "Nats-Mqtt-Published"
	// fieldRenamed marks a retained message that its client has sent on another subject.
	fieldRenamed = "Nmqtt-RRenamed"
	// fieldResponse marks a held message that its user may publish only as a response.
	fieldResponse = "Nmqtt-Response-Only"
	// fieldResult marks a held message that has passed its publish transforms, and fieldParts one whose payload is a
	// heldParts. fieldMasks has the masks that it has passed, as a JSON array.
	fieldResult = mqttcopy.ResultField
	fieldParts  = mqttcopy.PartsField
	fieldMasks  = "Nats-Mqtt-Masks"

	fieldID       = "Nats-Msg-Id"
	fieldTTL      = "Nats-TTL"
	fieldExpected = "Nats-Expected-Last-Subject-Sequence"

	crlf = "\r\n"
)

// appendField appends a header line as nats-server writes it, without a blank after the colon.
func appendField[T string | []byte](dst []byte, name string, value T) []byte {
	dst = append(append(dst, name...), ':')
	for i := range len(value) {
		if c := value[i]; c == '\r' || c == '\n' || c == 0 {
			dst = append(dst, ' ')
		} else {
			dst = append(dst, c)
		}
	}
	return append(dst, crlf...)
}

// appendProperties appends the fields of a block that describe the message itself. It leaves out Nmqtt-Pub, the fields
// of this package, and those that a stream would act on.
func appendProperties(dst, block []byte) []byte {
	for name, value := range header.Fields(block) {
		switch string(name) {
		case property.Pub, fieldSubject, fieldMapped, fieldReply, fieldPubRel, fieldSent, fieldAck, fieldRetain,
			fieldSubIDs, fieldTopic, fieldFlags, fieldNode, fieldUser, fieldReceipt, fieldResponse, fieldRenamed,
			mqttcopy.ShareField, mqttcopy.DomainField:
		default:
			if !header.HasPrefix(name, "Nats-") {
				dst = append(append(append(append(dst, name...), ": "...), value...), crlf...)
			}
		}
	}
	return dst
}

// appendPub starts a block with the Nmqtt-Pub field, and with both forms of the RETAIN flag.
func appendPub(dst []byte, qos uint8, retain bool) []byte {
	dst = append(append(dst, header.VersionLine+property.Pub+":"...), '0'+qos)
	if retain {
		return append(append(dst, '0'+(qos<<1|1)), crlf+property.RetainLine...)
	}
	return append(dst, crlf...)
}

// appendTTL appends Nats-TTL if the message in block expires.
func appendTTL(dst, block []byte, now time.Time) []byte {
	if at, ok := property.ExpiresAt(block); ok {
		return appendField(dst, fieldTTL, strconv.FormatInt(max(at.Unix()-now.Unix(), 0)+1, 10)+"s")
	}
	return dst
}

// expired reports whether the second in which a message expires has passed.
func expired(block []byte, now time.Time) bool {
	at, ok := property.ExpiresAt(block)
	return ok && at.Unix() < now.Unix()
}

func field(block []byte, name string) []byte { return bytes.TrimSpace(header.Get(block, name)) }

// fieldValue returns what field reads after appendField has written a text.
func fieldValue(text string) string {
	return string(bytes.TrimSpace(appendField(nil, "", text)[len(":"):]))
}

func parseID(text []byte) uint16 {
	id, err := strconv.ParseUint(string(text), 10, 16)
	if err != nil {
		return 0
	}
	return uint16(id)
}

// heldSubjectPrefix returns the subject of a client's held QoS 2 messages, without the packet identifier.
func (a *account) heldSubjectPrefix(clientID string) string {
	if len(clientID) > a.manager.config.MaxSubject || strings.ContainsAny(clientID, " .*>\t\r\n\f\v\x7f") {
		clientID = Hash(clientID)
	}
	return heldPrefix + clientID + "."
}

// appendHeldHeader appends the header block of a QoS 2 message that waits for its PUBREL. user may be empty.
func appendHeldHeader(dst []byte, m *Message, user string, responseOnly bool) []byte {
	flags := uint64(4)
	if m.Retain {
		flags |= 1
	}
	if m.Dup {
		flags |= 8
	}
	dst = appendField(append(dst, header.VersionLine...), property.Pub, "2"+strconv.FormatUint(flags, 16))
	dst = appendField(dst, fieldSubject, m.Subject)
	if len(m.Reply) > 0 {
		dst = appendField(dst, fieldReply, m.Reply)
	}
	if user != "" {
		dst = appendField(dst, fieldUser, user)
	}
	if responseOnly {
		dst = appendField(dst, fieldResponse, "1")
	}
	return append(appendProperties(dst, m.Header), crlf...)
}

var errInvalidHeld = errors.New("invalid message in QoS2 PUBREL stream")

// decodeHeld returns a held message as the client published it.
func decodeHeld(block, payload []byte) (*Message, error) {
	m := &Message{Subject: header.Get(block, fieldMapped), Reply: header.Get(block, fieldReply), Payload: payload}
	if len(m.Subject) == 0 {
		m.Subject = header.Get(block, fieldSubject)
	}
	m.QoS, m.Retain, _ = property.Published(block)
	if m.QoS != 2 || !sendable(m.Subject) || len(m.Reply) > 0 && !sendable(m.Reply) {
		return nil, errInvalidHeld
	}
	m.Header = append(appendProperties(appendPub(nil, 2, m.Retain), block), crlf...)
	if !header.Valid(m.Header) {
		return nil, errInvalidHeld
	}
	return m, nil
}

// sendable reports whether a protocol line can hold a subject.
func sendable(name []byte) bool { return len(name) > 0 && !bytes.ContainsAny(name, " \t\r\n") }

// retainedMessage is a decoded record of the retained stream. It does not change.
type retainedMessage struct {
	subject string
	seq     uint64
	header  []byte
	payload []byte // nil if it is not cached
	qos     uint8
	cleared bool
}

// legacyRetained is the JSON form that old versions of nats-server stored.
type legacyRetained struct {
	Origin  string `json:"origin"`
	Subject string `json:"subject"`
	Payload []byte `json:"msg"`
	Flags   uint8  `json:"flags"`
	Source  string `json:"source"`
}

// appendRetainedHeader appends the fields of a retained record, without the end of the block.
func appendRetainedHeader(dst []byte, topic string, qos uint8, cleared bool, node, user string) []byte {
	flags := string(rune('0' + (qos<<1 | 1)))
	if cleared {
		flags = "-" + flags
	}
	dst = appendField(appendField(append(dst, header.VersionLine...), fieldTopic, topic), fieldFlags, flags)
	dst = appendField(dst, fieldNode, node)
	if user != "" {
		dst = appendField(dst, fieldUser, user)
	}
	return dst
}

// decodeRetained decodes a record, and keeps its slices. ok is false if it is invalid.
func decodeRetained(name string, block, body []byte) (m retainedMessage, ok bool) {
	m = retainedMessage{subject: name, header: block, payload: body}
	var flags uint64
	switch text := field(block, fieldFlags); {
	case len(body) == 0 || bytes.HasPrefix(text, []byte{'-'}):
		m.cleared = true
	case len(text) > 0:
		var err error
		flags, err = strconv.ParseUint(string(text), 16, 8)
		if err != nil {
			return m, false
		}
	default:
		var old legacyRetained
		if json.Unmarshal(body, &old) != nil {
			return m, false
		}
		flags = uint64(old.Flags)
		m.payload = old.Payload
		m.cleared = len(old.Payload) == 0
		m.header = append(appendRetainedHeader(nil, "", old.Flags>>1&3, m.cleared, old.Origin, old.Source), crlf...)
	}
	m.qos = uint8(flags >> 1 & 3)
	return m, flags < 0xF && m.qos < 3 && !strings.Contains(name, "\x7f")
}

// appendSentHeader appends the header block of the journal record of an outgoing QoS 2 message for a user.
func appendSentHeader(dst []byte, o *outgoing, user string) []byte {
	dst = appendField(append(dst, header.VersionLine...), fieldSent, strconv.Itoa(int(o.ID)))
	dst = appendField(dst, fieldSubject, o.Subject)
	if o.ack != "" {
		dst = appendField(dst, fieldAck, o.ack)
	}
	if o.original != nil {
		dst = appendField(dst, fieldMapped, o.original)
	}
	if user != "" {
		dst = appendField(dst, fieldUser, user)
	}
	if o.Retain {
		dst = appendField(dst, fieldRetain, "1")
	}
	for _, id := range o.SubscriptionIDs {
		dst = appendField(dst, fieldSubIDs, strconv.FormatUint(uint64(id), 10))
	}
	return append(appendProperties(dst, o.Header), crlf...)
}

// decodeJournal decodes a record of the outgoing stream: a QoS 2 message or its PUBREL. An invalid one gives nil.
func decodeJournal(block, payload []byte) *outgoing {
	o := &outgoing{QoS: 2, Dup: true, ID: parseID(field(block, fieldPubRel)), phase: released}
	if o.ID != 0 {
		return o
	}
	o.ID = parseID(field(block, fieldSent))
	o.phase = ready
	o.Retain = header.Has(block, fieldRetain)
	o.Subject = header.Get(block, fieldSubject)
	o.Header = block
	o.Payload = payload
	o.original = header.Get(block, fieldMapped)
	if ack := header.Get(block, fieldAck); sendable(ack) {
		if _, ok := jsclient.ParseDelivery(ack); ok {
			o.ack = string(ack)
		}
	}
	for name, value := range header.Fields(block) {
		if id, err := strconv.ParseUint(string(value), 10, 28); string(name) == fieldSubIDs && err == nil && id > 0 {
			o.SubscriptionIDs = append(o.SubscriptionIDs, uint32(id))
		}
	}
	if o.ID == 0 || !sendable(o.Subject) {
		return nil
	}
	return o
}
