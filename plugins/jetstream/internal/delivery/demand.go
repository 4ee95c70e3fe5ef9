package delivery

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// MaxBatch is the largest number of messages that a consumer reads and sends at a time.
const MaxBatch = 256

// Demand represents the clients of one consumer. It writes deliveries and status messages to the consumer's outbox.
type Demand interface {
	// Configure applies a new configuration.
	Configure(*api.ConsumerConfig)
	// Tick handles the timeouts and heartbeats that are due, and returns when to call it again.
	Tick(now int64) (next int64)
	// Wanted returns how many messages the clients can take now, up to MaxBatch.
	Wanted() int
	// AwaitsBacklog reports whether a client would take messages once more of them are pending.
	AwaitsBacklog() bool
	// Assign addresses a message to a client and adds it to the outbox. It returns false if no client can take it.
	Assign(m broker.Outgoing, d *engine.Delivery, now int64) bool
	// Undeliverable records that a message sent to this subject reached no subscriber.
	Undeliverable(to []byte)
	// Withheld records that transforms kept the delivery with this consumer sequence and size from its client.
	Withheld(position uint64, size int)
	// SetAside records that the job with this stream sequence and consumer sequence was withheld from a reader.
	SetAside(seq, position uint64, reader string)
	// Recall returns up to limit of the jobs that are set aside, which are to be offered again. It follows Wanted.
	Recall(limit int, now int64) []uint64
	// Aside returns the jobs that are set aside.
	Aside() *Aside
	// HoldUntil delays further deliveries.
	HoldUntil(t int64)
	// CaughtUp records that the consumer has no more messages for now.
	CaughtUp()
	// Stop ends delivery because the consumer is deleted or, if not, because the server shuts down.
	Stop(deleted bool)
}

// Consumer is what a Demand needs from the consumer that owns it.
type Consumer interface {
	// State takes the stream's lock, so a Demand calls it only when the result matters.
	State() engine.ConsumerState
	// HasInterest reports whether a message sent to the inbox would reach a subscriber.
	HasInterest(inbox []byte) bool
	// HasSpecificInterest is HasInterest without the interest of other servers in all subjects.
	HasSpecificInterest(inbox []byte) bool
	// Pinned and Unpinned announce a change of the pinned client.
	Pinned(id string)
	Unpinned(reason string)
	// MaxMessageSize returns the size in bytes of the largest message that the stream can hold.
	MaxMessageSize() int64
	// NewFlowSubject returns a fresh reply subject for a flow control request.
	NewFlowSubject() string
	// Unavailable returns why the next messages cannot be read, or nil.
	Unavailable() error
}

// newHeartbeat starts the header block of an idle heartbeat, from which clients detect lost deliveries.
func newHeartbeat(state engine.ConsumerState) header.Writer {
	w := wire.NewStatus(wire.StatusHeartbeat)
	w.AddUint(wire.HeaderLastConsumer, state.Delivered.Consumer)
	w.AddUint(wire.HeaderLastStream, state.Scanned)
	return w
}
