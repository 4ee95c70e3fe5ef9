package server

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/mqtt/internal/packet"
	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

// outgoing is a message on its way to the client.
type outgoing struct {
	subject, reply, header []byte
	correlation            []byte // replaces that in the header, if not nil
	// sender identifies an ordered sequence of packets to the client; 0 if the packet must not use a topic alias.
	sender uint64
	packet.Publish
}

// encoderScratch is reused memory for the parts of a packet.
type encoderScratch struct {
	outgoing
	names []byte
	user  []property.Pair
}

var scratchPool = sync.Pool{New: func() any { return new(encoderScratch) }}

func (s *encoderScratch) release() {
	if s.Properties.User != nil {
		s.Properties.Reset()
		s.user = s.Properties.User
	}
	s.outgoing = outgoing{}
	scratchPool.Put(s)
}

// AppendFrame implements the Framer of package delivery.
func (c *codec) AppendFrame(dst, key []byte, m *contract.Message) []byte {
	return c.AppendDelivery(dst, key, m, contract.Path{})
}

// AppendDelivery implements the Encoder of package delivery. It encodes a live message with QoS 0, unless the session
// delivers it.
func (c *codec) AppendDelivery(dst, key []byte, m *contract.Message, path contract.Path) []byte {
	if len(m.Subject) == 0 || m.Subject[0] == '$' && startsWithWildcard(key) || fromConsumer(m) {
		return dst
	}
	qos, retain, fromMQTT := property.Published(m.Header())
	if qos > 0 && (path.Imported || !mqttcopy.HasStoredCopy(m.Header())) {
		qos = 0 // its stored copy is in another account, or has another subject
	}
	v5, holding := c.version == packet.V5, c.held.active.Load()
	var found match
	if v5 || qos > 0 || holding {
		if len(key) == 0 {
			return c.appendResponse(dst, m)
		}
		if !c.filters.lookup(&found, key, m.Subject, path.Own, v5) || qos > 0 && c.sessionDelivers(&found) {
			return dst
		}
	}
	hasProperties := len(m.Reply) > 0 || m.HeaderSize > plainHeaderSize || m.HeaderSize > 0 && !fromMQTT
	retain = retain && found.retain
	if !holding && !isSparkplug(m.Subject) && !c.traced() &&
		(!v5 || !hasProperties && found.ids == nil && c.aliases == nil && c.maxPacket == 0) {
		return appendPlain(dst, c.version, m, retain)
	}
	s := scratchPool.Get().(*encoderScratch)
	defer s.release()
	s.subject = m.Subject
	s.reply = m.Reply
	s.header = m.Header()
	s.Payload = m.Body()
	s.Retain = retain || isCertificate(m.Subject)
	s.SubscriptionIDs = found.ids
	if holding && c.hold(s, found.round) {
		return dst
	}
	s.sender = path.Source
	if path.Own {
		s.sender = ownSender
	}
	return c.appendPublish(dst, s)
}

// DeliversStoredCopy implements the SessionEncoder of package delivery.
func (c *codec) DeliversStoredCopy(key []byte, m *contract.Message, path contract.Path) bool {
	if len(key) == 0 || path.Imported || !mqttcopy.HasStoredCopy(m.Header()) {
		return false
	}
	var found match
	isOwnFilter := c.filters.lookup(&found, key, m.Subject, path.Own, c.version == packet.V5)
	return !isOwnFilter || c.sessionDelivers(&found) // an overlapping filter answers for itself
}

// sessionDelivers reports whether a matched message with QoS above 0 reaches the client, or its group, from a stream.
func (c *codec) sessionDelivers(found *match) bool {
	if found.qos > 0 || found.share == "" {
		return found.qos > 0
	}
	s := c.open.Load()
	return s != nil && s.SharesStored(found.share, found.subject)
}

// startsWithWildcard reports whether the first token of a subscription's key is a wildcard.
func startsWithWildcard(key []byte) bool {
	return len(key) > 0 && (key[0] == '>' || key[0] == '*') && (len(key) == 1 || key[1] == '.' || key[1] == ' ')
}

// fromConsumer reports whether a JetStream consumer delivers m. An MQTT client could not acknowledge it.
func fromConsumer(m *contract.Message) bool {
	return m.StoredSubject != nil || bytes.HasPrefix(m.Reply, []byte("$JS.ACK."))
}

// appendPlain appends a QoS 0 packet without properties.
func appendPlain(dst []byte, v packet.Version, m *contract.Message, retain bool) []byte {
	var room [96]byte
	name, ok := topic.AppendTopic(room[:0], m.Subject)
	if !ok {
		return dst
	}
	p := packet.Publish{Topic: name, Payload: m.Body(), Retain: retain}
	return p.Append(dst, v)
}

// appendPublish appends any PUBLISH packet, or nothing if the client cannot receive it.
func (c *codec) appendPublish(dst []byte, s *encoderScratch) []byte {
	var ok bool
	s.names, ok = topic.AppendTopic(s.names[:0], s.subject)
	if !ok {
		return dst
	}
	s.Topic = s.names
	if isDeath(s.subject) {
		s.Payload = withTimestamp(s.Payload, c.server.clock.Now())
	}
	if c.version == packet.V5 {
		c.setProperties(s)
	}
	size := s.Size(c.version)
	if !c.fits(size) || size > packet.MaxLength {
		contract.OfSessions(c.server.sessions).Drops().Report(drops.TooLarge, 1, c.conn.ID(), func() string {
			return fmt.Sprintf("MQTT connection %d: a packet of %d bytes on %.256q is too large for it",
				c.conn.ID(), size, s.subject)
		})
		return dst
	}
	if c.traced() {
		c.tracePublish("->>", &s.Publish)
	}
	if c.aliases != nil && s.sender != 0 && c.fits(size+aliasOverhead) {
		var known bool
		s.Alias, known = c.aliases.use(s.Topic, s.sender)
		if known {
			s.Topic = nil
		}
	}
	return s.Append(dst, c.version)
}

func (c *codec) setProperties(s *encoderScratch) {
	p := &s.Properties
	if len(s.header) > 0 {
		p.User = s.user
		p.Read(s.header, c.server.time.Wall())
	}
	if s.correlation != nil {
		p.CorrelationData = s.correlation
	}
	if p.ResponseTopic == nil && len(s.reply) > 0 {
		p.ResponseTopic = responseTopic(s)
	}
}

// responseTopic returns the topic of the reply subject, or nil if publishing on that would not reach the requester.
func responseTopic(s *encoderScratch) []byte {
	start := len(s.names)
	s.names, _ = topic.AppendTopic(s.names, s.reply)
	end := len(s.names)
	s.names, _ = topic.AppendSubject(s.names, s.names[start:])
	if !bytes.Equal(s.names[end:], s.reply) {
		return nil
	}
	return s.names[start:end]
}

// AppendPublish implements [state.Client].
func (c *codec) AppendPublish(dst []byte, d *state.Delivery) []byte {
	s := scratchPool.Get().(*encoderScratch)
	defer s.release()
	s.subject = d.Subject
	s.header = d.Header
	s.Payload = d.Payload
	s.sender = sessionSender
	s.QoS = d.QoS
	s.Retain = d.Retain
	s.Dup = d.Dup
	s.ID = d.ID
	s.SubscriptionIDs = d.SubscriptionIDs
	return c.appendPublish(dst, s)
}

// AppendAck implements [state.Client].
func (c *codec) AppendAck(dst []byte, kind state.Ack, id uint16, reason state.Reason) []byte {
	if c.traced() {
		c.conn.Tracef("->> [%s pi=%d]", packet.Type(kind), id)
	}
	return packet.AppendAck(dst, c.version, packet.Type(kind), id, packet.Code(reason))
}

// AppendRefusal implements [state.Client].
func (c *codec) AppendRefusal(dst []byte, kind state.Ack, id uint16, reason state.Reason, text string) []byte {
	text = printable.Line(text)
	text = strings.ToValidUTF8(text[:min(len(text), packet.MaxRefusalText)], "")
	if !c.takesReasons || !c.fits(len(text)+packet.RefusalOverhead) {
		return c.AppendAck(dst, kind, id, reason)
	}
	if c.traced() {
		c.conn.Tracef("->> [%s pi=%d]", packet.Type(kind), id)
	}
	return packet.AppendRefusal(dst, packet.Type(kind), id, packet.Code(reason), text)
}

// heldDeliveries keeps the live messages of new filters until CONNACK, or SUBACK and the retained messages, are sent.
type heldDeliveries struct {
	active atomic.Bool
	mu     sync.Mutex
	round  uint32 // counts the releases; only the connection's goroutine changes it
	frames []byte
}

// hold keeps a packet for a filter that was added in the given round, unless that round is over. Above max_pending
// nothing more is kept, and the release closes the connection as a slow consumer.
func (c *codec) hold(s *encoderScratch, round uint32) bool {
	h := &c.held
	h.mu.Lock()
	defer h.mu.Unlock()
	if round == h.round && int64(len(h.frames)) <= c.conn.Target().Outbox().Limits().MaxPending {
		h.frames = c.appendPublish(h.frames, s)
	}
	return round == h.round
}

func (c *codec) releaseHeld() {
	h := &c.held
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.frames) > 0 {
		c.conn.Target().Outbox().Post(h.frames)
	}
	h.frames = nil
	h.round++
	h.active.Store(false)
}
