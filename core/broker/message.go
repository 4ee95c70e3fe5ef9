package broker

import (
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio"
)

// Message is a message that a service or a framer receives. Its slices are valid only during that call.
type Message struct {
	Account string // in which the receiver subscribed
	Subject []byte // as delivered
	Reply   []byte // empty for none
	// HeaderSize is the length of the header block at the start of Payload.
	HeaderSize int
	// Payload is the header block and then the body, whereas codec.Message.Payload is only the body. Use
	// [Message.Header] and [Message.Body] to get one of them. CRLF follows it within its capacity.
	Payload []byte
	// Tag is that of the service's subscription which matched.
	Tag uint32
	// Connection is the ID of the publishing client, or 0.
	Connection uint64

	pollBatch *netio.PollBatch // set during ServiceOptions.Try, if other connections share the goroutine
}

// Header returns the header block, which may be empty.
func (m *Message) Header() []byte { return m.Payload[:m.HeaderSize] }

// Body returns the payload without the header block.
func (m *Message) Body() []byte { return m.Payload[m.HeaderSize:] }

func publicMessage(m *delivery.Message) Message {
	return Message{
		Account: m.Account, Subject: m.Subject, Reply: m.Reply, HeaderSize: m.HeaderSize, Payload: m.Payload,
		Connection: m.Connection,
	}
}

// Outgoing is a message that a service sends as part of a batch.
type Outgoing struct {
	// To, if not empty, is the subject whose subscriptions receive the message. They still see Subject, as the
	// clients of a consumer see the subject under which a message was stored.
	To, Subject, Reply []byte
	Header, Body       []byte // Header includes its version line, or is nil
	// Reached is set by Send if any receiver accepted the message.
	Reached bool
	// SkipDenied counts a receiver as reached even if its permissions deny Subject and it gets nothing.
	SkipDenied bool
}
