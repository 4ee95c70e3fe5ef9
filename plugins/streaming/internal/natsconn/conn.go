package natsconn

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/runqueue"
)

// Network makes connections to one account of a NATS system.
type Network interface {
	// Connect opens a connection. The name is visible in the NATS server's monitoring.
	Connect(name string, h Handler) (Conn, error)
}

// Conn is a connection to NATS. It is safe for concurrent use.
type Conn interface {
	Subscribe(subject string) error
	Unsubscribe(subject string) error
	// Send publishes messages in order, and keeps none of their slices. It leaves Reached false only if a message is
	// known to have had no receiver, or was not sent. The error is the first; later messages may have been sent.
	Send(batch []Outgoing) error
	// Flush returns when the NATS server has processed the earlier calls.
	Flush() error
	MaxPayload() int
	// Close ends the connection. A call of the handler may still be running when it returns.
	Close()
}

// Outgoing is a message to send. Its To and SkipDenied are not used.
type Outgoing = broker.Outgoing

// Message is a received message. It is valid only during the call that receives it.
type Message struct {
	Subject, Reply []byte
	Header         []byte // with its version line, or empty
	Data           []byte
	Connection     uint64         // see broker.Message; 0 unless the connection is in process
	Turn           *runqueue.Turn // in which the handler runs, and the next call of Drained; may be nil
}

// Handler receives the messages of a connection, one at a time.
type Handler struct {
	Handle func(m *Message)
	// Drained, if set, is called after each batch of messages.
	Drained func()
	// InTurns lets a connection in process run both on the goroutine of the sender; see [Message.Turn].
	InTurns bool

	reachesServices func(subject []byte) bool // see broker.ServiceOptions; set by Confine
	readsOriginals  bool                      // set by ReadingOriginals
}

// Publish sends one message, and reports whether it may have had a receiver.
func Publish(c Conn, subject, reply string, data []byte) (reached bool, err error) {
	batch := []Outgoing{{Subject: []byte(subject), Reply: []byte(reply), Body: data}}
	err = c.Send(batch)
	return batch[0].Reached, err
}
