package delivery

import (
	"bytes"

	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/core/delivery/getresponse"
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/internal/base/header"
)

// The header fields of the copies that any user can have made.
const deadLetterField, scheduledField = origin.ConsumerField, origin.SchedulerField

// classify sets the kind of a message that enters from a service, another server or a service import. A client's
// message is always verdict.Published: it may not use the reply subjects of stored messages, and loses its origins.
func (sb *sourceBatch) classify(m *Message) {
	switch {
	case m.StoredSubject != nil:
		m.kind = verdict.ConsumerDelivery
	case getresponse.IsMark(m.Reply):
		m.kind = verdict.GetResponse
	case m.HeaderSize > 0 && sb.egressActive(): // only egress transforms tell a copy from a published message
		m.kind = kindByHeader(m.Header())
	default:
		m.kind = verdict.Published
	}
}

func kindByHeader(block []byte) verdict.Kind {
	switch {
	case !origin.Present(block):
		return verdict.Published
	case header.Has(block, deadLetterField), header.Has(block, scheduledField), header.Has(block, forward.HopField):
		return verdict.UserCopy
	}
	return verdict.ConfiguredCopy
}

// setReply replaces the reply subject. That of a get's response is its mark, without which it is an ordinary message.
func (m *Message) setReply(reply []byte) {
	if m.kind == verdict.GetResponse && !bytes.Equal(reply, m.Reply) {
		m.kind = verdict.Published
	}
	m.Reply = reply
}

// parseGet parses a verdict.GetResponse. It returns nil if that holds no stored message.
func (m *Message) parseGet() *getresponse.Response {
	return getresponse.Parse(m.Reply, m.Header(), m.Body())
}

// storedSubject returns the subject under which a stream holds m, or nil.
func (m *Message) storedSubject() []byte {
	if m.kind != verdict.GetResponse {
		return m.StoredSubject
	}
	if get := m.parseGet(); get != nil {
		return get.Stored.Subject
	}
	return nil
}

// deliverySize returns the bytes that a consumer's delivery counts towards a pull request's max_bytes.
func (m *Message) deliverySize() int { return len(m.StoredSubject) + len(m.Reply) + len(m.Payload) }

// expectsAck reports whether a consumer waits on the reply subject. It still does after a service import has made a
// copy of its delivery.
func (m *Message) expectsAck() bool {
	return m.kind != verdict.GetResponse && peerproto.IsAck(m.Reply)
}
