package delivery

import (
	"github.com/trellismq/trellis/core/delivery/internal/verdict"
	"github.com/trellismq/trellis/core/delivery/leafshare"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/core/mesh/peerproto"
	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/transform"
)

// Message is a message in transit. Its slices are borrowed: a source needs them until its batch ends, and a callee
// only during the call.
type Message struct {
	Account    string
	Subject    []byte
	Reply      []byte // empty for none
	HeaderSize int    // length of the header block at the start of Payload
	// Payload is the header block and the body. CRLF must follow it within its capacity.
	Payload []byte
	// Tail is the optional wire form of everything after the subject; see protocol.Op.
	Tail []byte
	// StoredSubject, if not nil, is shown to receivers in place of Subject, as in a consumer's delivery.
	StoredSubject []byte
	// Connection is the ID of the publishing client, or 0.
	Connection uint64
	// Ingest identifies the ingest transforms that the message must pass, or is 0 for none. It is set for a [Framer].
	Ingest uint32

	queues      []byte                     // the groups that a routed message is for
	trail       peerproto.Trail            // the servers that have found no member of those groups
	share       leafshare.Share            // of a routed message
	audience    peerproto.Audience         // of a message that its stream gets later than its subscribers
	kind        verdict.Kind               // set by sourceBatch.classify
	arrival     leafshare.Arrival          // of a message from a leaf node connection
	repeated    bool                       // a leaf node has already sent it in another of MQTT's forms
	anonymous   bool                       // it is a delivery from a leaf node that has lost its stored subject
	schedules   bool                       // it may define a schedule whose subjects need authorization
	delegated   bool                       // it is sent on someone's behalf, and must not become a command
	replyPrefix *[replypath.PrefixLen]byte // that Reply had when it came from a peer, or nil
	phase       *phase                     // nil unless some of its receivers get it through a deferred queue
	transformed *egressItem                // the results of its egress hooks, once they have run
	requester   *requestinfo.Info          // of a request that came through a service import
}

// Header returns the header block, which may be empty.
func (m *Message) Header() []byte { return m.Payload[:m.HeaderSize] }

// Body returns the payload without the header block.
func (m *Message) Body() []byte { return m.Payload[m.HeaderSize:] }

// MessageSize returns the number of bytes that [BuildMessage] needs.
func MessageSize(subject, reply, header, body []byte) int {
	return len(subject) + len(reply) + len(header) + len(body) + len(protocol.CRLF)
}

// BuildMessage copies the parts of a message into mem, an empty slice. It allocates if mem is too small.
func BuildMessage(mem []byte, account string, subject, reply, header, body []byte) (m Message) {
	m.Build(mem, account, subject, reply, header, body)
	return m
}

// Build is [BuildMessage] in place, which saves a sender of many messages a copy of each.
func (m *Message) Build(mem []byte, account string, subject, reply, header, body []byte) {
	if size := MessageSize(subject, reply, header, body); cap(mem) < size {
		mem = make([]byte, 0, size)
	}
	mem = append(append(mem, subject...), reply...)
	start := len(mem)
	mem = append(append(mem, header...), body...)
	end := len(mem)
	mem = append(mem, protocol.CRLF...)
	*m = Message{}
	m.Account, m.HeaderSize = account, len(header)
	m.Subject, m.Reply, m.Payload = mem[:len(subject)], mem[len(subject):start], mem[start:end]
}

// withHeader returns a copy of m, in its own memory, with one header field set.
func (m *Message) withHeader(name, value string) Message {
	block := header.AppendSet(nil, m.Header(), name, []byte(value))
	next := BuildMessage(nil, m.Account, m.Subject, m.Reply, block, m.Body())
	next.kind = m.kind
	next.delegated = m.delegated
	next.Connection, next.requester = m.Connection, m.requester
	next.StoredSubject, next.queues = m.StoredSubject, m.queues
	next.share, next.replyPrefix = m.share, m.replyPrefix
	next.arrival = m.arrival
	next.repeated = m.repeated
	next.trail = m.trail
	next.audience = m.audience
	return next
}

// WithHeader returns a copy of a published message, in its own memory, with another header block and no reply subject.
func (m *Message) WithHeader(block []byte) Message {
	next := BuildMessage(nil, m.Account, m.Subject, nil, block, m.Body())
	next.Connection = m.Connection
	next.delegated = m.delegated
	return next
}

// allParts is every part of a message.
const allParts = transform.Subject | transform.Reply | transform.Header | transform.Payload

// exportParts sets the given parts of an empty transform message.
func (m *Message) exportParts(parts transform.Parts, to *transform.Message) {
	if parts&transform.Subject != 0 {
		to.Subject = m.Subject
	}
	if parts&transform.Reply != 0 {
		to.Reply = m.Reply
	}
	if parts&transform.Header != 0 && m.HeaderSize > 0 {
		to.Header = m.Header()
	}
	if parts&transform.Payload != 0 {
		to.Payload = m.Body()
	}
}

// importParts replaces the given parts of m with copies, in arena, of those of a transform's output.
func (m *Message) importParts(parts transform.Parts, from *transform.Message, arena *buffer.Arena) {
	if parts&(transform.Header|transform.Payload) != 0 {
		block := from.Header
		if mqttcopy.Announced(m.Header()) {
			block = mqttcopy.Reannounce(block)
		}
		n := len(block) + len(from.Payload)
		payload := append(append(arena.Alloc(n+len(protocol.CRLF)), block...), from.Payload...)
		payload = append(payload, protocol.CRLF...)
		m.HeaderSize, m.Payload, m.Tail = len(block), payload[:n], nil
	}
	if parts&transform.Reply != 0 {
		m.setReply(arena.Copy(from.Reply))
		m.Tail, m.replyPrefix = nil, nil
	}
	if parts&transform.Subject != 0 {
		m.Subject = arena.Copy(from.Subject)
	}
}
