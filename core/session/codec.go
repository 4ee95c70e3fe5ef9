package session

import (
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/internal/base/rejection"
)

// Codec is the protocol side of one connection. Embed [BaseCodec] to leave out the notifications.
type Codec interface {
	// Decode executes the complete operations at the start of p, and returns the number of bytes consumed. It stops
	// at the first status other than More that a method of the connection returns.
	Decode(p []byte) (n int, status netio.Status)
	// Missing returns a lower bound for the length of the incomplete operation at the start of p.
	Missing(p []byte) int
	// EncodeError returns the wire form of an error, or "" if the protocol has none. Any goroutine may call it.
	EncodeError(err *Error) string

	// Greet is called when the server may send its first bytes, and Start when decoding is about to begin.
	Greet()
	Start()
	// Stop is called once, from any goroutine, when the connection is closed.
	Stop()

	// Received is called before a published message is checked, with [Options].Inspect or while tracing the protocol.
	Received(m *delivery.Message, subject []byte)
	// Accepted is called with [Options].Acks for each message that passed permissions and transforms.
	Accepted()
	// Rejected is called for a message that a transform rejected. Unless it reports true, err is sent to the client.
	Rejected(subject, reply []byte, r rejection.Rejection) (handled bool)
	// NoResponders is called for a request that had no receiver.
	NoResponders(subject, reply []byte)

	// FlushEarlier sends what the codec holds back of earlier operations, before one waits for an authorizer.
	FlushEarlier()
	// OnOutage says what becomes of that operation if the authorizer fails.
	OnOutage() OutagePolicy

	// LogDelivery and LogUnsubscribe are called from any goroutine while the protocol is being traced.
	LogDelivery(sub *delivery.Subscription, subject []byte, m *delivery.Message)
	LogUnsubscribe(sub *delivery.Subscription)
}

// BaseCodec ignores all notifications of a [Codec].
type BaseCodec struct{}

func (BaseCodec) Greet()                                                        {}
func (BaseCodec) Start()                                                        {}
func (BaseCodec) Stop()                                                         {}
func (BaseCodec) Received(*delivery.Message, []byte)                            {}
func (BaseCodec) Accepted()                                                     {}
func (BaseCodec) Rejected([]byte, []byte, rejection.Rejection) bool             { return false }
func (BaseCodec) NoResponders(_, _ []byte)                                      {}
func (BaseCodec) FlushEarlier()                                                 {}
func (BaseCodec) OnOutage() OutagePolicy                                        { return WaitForGrace }
func (BaseCodec) LogDelivery(*delivery.Subscription, []byte, *delivery.Message) {}
func (BaseCodec) LogUnsubscribe(*delivery.Subscription)                         {}

// Options are the features that a client has negotiated.
type Options struct {
	Echo    bool // it receives its own messages
	Headers bool // it receives header blocks
	Acks    bool // Codec.Accepted is called
	Inspect bool // Codec.Received is called
}
