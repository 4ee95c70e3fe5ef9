package engine

import (
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/ackstate"
)

// DeliveryStatus is a message that a consumer has delivered and that is not acknowledged. Internal use.
type DeliveryStatus struct {
	Seq        uint64
	Deliveries int
	// Time is that of the last delivery or progress report.
	Time time.Time
	// State is awaiting_ack, delayed, queued, exhausted or dead_letter.
	State string
	// Blocks counts the messages that wait for this one because they have the same key.
	Blocks int
}

// Unacked returns up to limit of the unacknowledged messages that selects accepts, from a stream sequence on. It
// changes nothing. selects runs with the stream locked. Internal use.
func (c *Consumer) Unacked(from uint64, limit int, selects func(DeliveryStatus) bool) (found []DeliveryStatus) {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	for d := range c.acks.UnackedFrom(from) {
		if len(found) == limit {
			break
		}
		if d.Phase == ackstate.Held {
			continue
		}
		m := DeliveryStatus{
			Seq: d.Seq, Deliveries: int(d.Attempts), Time: c.wallTimeLocked(time.Unix(0, d.Time)),
			State: phaseName(d.Phase), Blocks: c.acks.Blocks(d.Seq),
		}
		if selects(m) {
			found = append(found, m)
		}
	}
	return found
}

func phaseName(phase ackstate.Phase) string {
	switch phase {
	case ackstate.AwaitingAck:
		return "awaiting_ack"
	case ackstate.Delayed:
		return "delayed"
	case ackstate.Queued:
		return "queued"
	case ackstate.Exhausted:
		return "exhausted"
	}
	return "dead_letter"
}
