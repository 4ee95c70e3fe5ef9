package jetstream

import (
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// demand is who wants the messages of a consumer: clients that ask for them, or whoever listens at a subject. What it says goes to the consumer's outbox.
// It belongs to the consumer's goroutine.
type demand interface {
	// configure has it behave as a configuration says.
	configure(*api.ConsumerConfig)
	// tick says and ends what is due by now, Unix ns, and returns when something is next.
	tick(now int64, at func() progress) (next int64)
	// want is how much there is somebody for right now. No messages: there is nobody.
	want() (messages int)
	// holdsOut reports whether somebody waits for more messages than there are yet.
	holdsOut() bool
	// take gives a message to somebody and reports whether there was anybody.
	take(m *broker.Outgoing, d *engine.Delivery, now int64) bool
	// lost notes that nobody got what was sent to a subject.
	lost(to []byte)
	// drained notes that there is nothing more for now.
	drained()
	// end says that there will be nothing more at all: the consumer is deleted, or else the server stops.
	end(deleted bool)
}

// progress is how far a consumer is, as heartbeats tell it.
type progress struct {
	delivered uint64 // number of the last delivery
	read      uint64 // up to this sequence everything was looked at
}
