package server

import (
	"bytes"
	"errors"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/mqtt/internal/packet"
	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

// Sizes in bytes.
const (
	// plainHeaderSize is that of the header block of a message without properties, with the RETAIN flag.
	plainHeaderSize = len(header.VersionLine + property.Pub + ":01\r\n\r\n")
	// heldOverhead is what the stored copy of a QoS 2 message adds to its header block, besides its subjects.
	heldOverhead = 17
	// propertyRoom covers the field names of a typical set of properties.
	propertyRoom = 192
)

// publish handles PUBLISH. It copies the message once, into memory of the batch.
func (c *codec) publish(flags byte, body []byte) netio.Status {
	var p packet.Publish
	err := p.Read(c.version, flags, body)
	if err == nil && p.Alias > 0 {
		p.Topic, err = c.resolveAlias(p.Alias, p.Topic)
	}
	if err == nil && p.QoS == 2 && c.server.settings.RejectQoS2 {
		err = packet.Errorf(packet.QoSNotSupported, "QoS=2 is disabled for PUBLISH messages")
	}
	if err != nil {
		return c.fail(err)
	}
	c.published[p.QoS]++
	if c.traced() {
		c.tracePublish("<<-", &p)
	}
	if c.aliases != nil {
		c.shareAliases(p.QoS)
	}
	var properties *property.Set
	var now time.Time
	room := len(body) + len(p.Topic) + plainHeaderSize + 2
	if c.version == packet.V5 && !p.Properties.Empty() {
		properties = &p.Properties
		now = c.server.time.Wall()
		room += len(body) - len(p.Payload) + propertyRoom
	}
	mem := c.conn.Alloc(room)
	subject, reply, err := c.convertTopics(mem, &p)
	if err != nil {
		return c.refuse(&p, err)
	}
	if isInternal(subject) {
		return c.refuse(&p, packet.Errorf(packet.NotAuthorized, "Publish Violation - Subject %q", subject))
	}
	used := min(len(subject)+len(reply), cap(mem)) // append allocates if the room does not suffice
	block := property.AppendBlock(mem[used:used], p.QoS, p.Retain, properties, now)
	size := len(block) + len(p.Payload)
	if p.QoS == 2 {
		size += heldOverhead + len(subject) + len(reply)
	}
	if limit := c.conn.MaxPayload(); limit >= 0 && int64(size) > limit {
		return c.failSize(size)
	}
	if p.Retain {
		block = c.withRetainField(block, size)
	}
	if len(reply) > 0 && p.Properties.CorrelationData != nil {
		reply = c.bridgeRequest(reply, p.Properties.CorrelationData)
	}
	if p.QoS > 0 || p.Retain || subject[0] == sparkplugPrefix[0] && isBirth(subject) {
		c.unflushed = true
		return c.session.Publish(&state.Message{
			Subject: subject, Reply: reply, Header: block, Payload: p.Payload,
			QoS: p.QoS, Retain: p.Retain, Dup: p.Dup, ID: p.ID,
		})
	}
	payload := append(append(block, p.Payload...), '\r', '\n')
	c.message = contract.Message{Subject: subject, Reply: reply, HeaderSize: len(block), Payload: payload[:size]}
	return c.conn.PublishParsed(&c.message)
}

// withRetainField adds that field to the block of a message with size bytes, unless it would exceed the payload limit.
func (c *codec) withRetainField(block []byte, size int) []byte {
	if limit := c.conn.MaxPayload(); limit >= 0 && int64(size+len(property.RetainLine)) > limit {
		return block
	}
	return property.WithRetainField(block)
}

// shareAliases flushes the client's QoS 0 messages before its next message with a higher QoS. If the client subscribes
// to them itself, the session can then use the aliases that they have defined.
func (c *codec) shareAliases(qos uint8) {
	if qos > 0 && c.afterQoS0 {
		c.conn.Flush()
		c.aliases.markFlushed()
	}
	c.afterQoS0 = qos == 0
}

// resolveAlias defines the alias if name is not empty, and returns its topic.
func (c *codec) resolveAlias(alias uint16, name []byte) ([]byte, *packet.Error) {
	known := c.aliasTopics[alias]
	switch limit := c.server.settings.InboundAliases; {
	case alias > limit:
		return nil, packet.Errorf(packet.InvalidAlias, "topic alias %d is above the maximum of %d", alias, limit)
	case len(name) == 0 && known == nil:
		return nil, packet.Errorf(packet.ProtocolError, "topic alias %d is not defined", alias)
	case len(name) == 0:
		return known, nil
	case c.aliasTopics == nil:
		c.aliasTopics = make(map[uint16][]byte)
	}
	c.aliasTopics[alias] = append(known[:0], name...)
	return name, nil
}

// convertTopics appends the subject and the reply subject of a message to the empty slice mem.
func (c *codec) convertTopics(mem []byte, p *packet.Publish) (subject, reply []byte, failure *packet.Error) {
	mem, err := topic.AppendSubject(mem, p.Topic)
	if err != nil {
		return nil, nil, topicError(err, p.Topic, packet.InvalidTopic)
	}
	n := len(mem)
	if name := p.Properties.ResponseTopic; name != nil {
		mem, err = topic.AppendSubject(mem, name)
		if err != nil {
			return nil, nil, topicError(err, name, packet.ProtocolError)
		}
		reply = mem[n:]
		if reply[0] == '$' || header.HasPrefix(reply, "_GR_.", "_R_.") {
			return nil, nil, errReservedReply
		}
	}
	if limit := c.server.settings.MaxSubject; len(mem) > limit {
		return nil, nil, packet.Errorf(packet.InvalidTopic, "the subject of the topic is longer than %d bytes", limit)
	}
	if contentType := p.Properties.ContentType; contentType != nil && !property.SingleLine(contentType) {
		return nil, nil, packet.Errorf(packet.ImplementationSpecific, "the content type has a line break")
	}
	return mem[:n:n], reply, nil
}

var errReservedReply = packet.Errorf(packet.InvalidTopic, "the response topic is reserved")

// topicError describes a topic name that has no subject. wildcard is the code for a wildcard in it.
func topicError(err error, name []byte, wildcard packet.Code) *packet.Error {
	code := packet.InvalidTopic
	switch {
	case errors.Is(err, topic.ErrEmpty):
		return packet.Errorf(packet.ProtocolError, "%v", err)
	case errors.Is(err, topic.ErrEncoding):
		code = packet.Malformed
	case errors.Is(err, topic.ErrWildcard):
		code = wildcard
	}
	return packet.Errorf(code, "%v: %.100q", err, string(name))
}

// isInternal reports whether only the server may publish on the subject.
func isInternal(subject []byte) bool {
	return subject[0] == '$' && bytes.HasPrefix(subject, []byte("$MQTT.")) &&
		!bytes.HasPrefix(subject, []byte("$MQTT.msgs."))
}

// refuse discards a message. It closes the connection, unless the acknowledgement can tell the client or the message
// is merely not permitted.
func (c *codec) refuse(p *packet.Publish, err *packet.Error) netio.Status {
	violation := err.Code == packet.Malformed || err.Code == packet.ProtocolError
	forbidden := err.Code == packet.NotAuthorized || err == errReservedReply
	if violation || !forbidden && (p.QoS == 0 || c.version != packet.V5) {
		return c.fail(err)
	}
	c.conn.Errorf("%s", err.Text)
	if p.QoS > 0 {
		c.unflushed = true
		c.session.Refuse(p.QoS, p.ID, state.Reason(err.Code), err.Text)
	}
	return netio.More
}

func (c *codec) tracePublish(arrow string, p *packet.Publish) {
	c.conn.Tracef("%s [PUBLISH %q dup=%t QoS=%d retain=%t size=%d pi=%d]",
		arrow, string(p.Topic), p.Dup, p.QoS, p.Retain, len(p.Payload), p.ID)
}
