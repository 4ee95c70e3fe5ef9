package consumer

import (
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// loopDeliveries is the number of deliveries from which a message counts as caught in a loop.
const loopDeliveries = 50

// Lag returns the number of messages that were never delivered. It may wait for the store, but not for the consumer.
func (c *Consumer) Lag() uint64 { return c.engine.State().Remaining }

// RedeliveryLoop returns the oldest message that was delivered very often, and will be delivered again. It leaves out
// a forwarding consumer, whose failures are those of a transfer. Calls must not overlap.
func (c *Consumer) RedeliveryLoop() (m engine.DeliveryStatus, found bool) {
	if c.withoutLoop.Load() || c.forwarder.Load() != nil {
		return m, false
	}
	c.withoutLoop.Store(true) // before the search, so that a delivery during the search is not missed
	loops := c.engine.Unacked(0, 1, func(d engine.DeliveryStatus) bool {
		return d.Deliveries >= loopDeliveries && d.State != "exhausted" && d.State != "dead_letter"
	})
	if len(loops) == 0 {
		return m, false
	}
	c.withoutLoop.Store(false)
	return loops[0], true
}

// StuckAtAckLimit returns the state of a consumer whose lag waits behind max_ack_pending, and whose clients have made
// no progress since the last call. It leaves out a paused or forwarding consumer. Calls must not overlap.
func (c *Consumer) StuckAtAckLimit() (state engine.ConsumerState, found bool) {
	if c.belowAckLimit.Load() || c.forwarder.Load() != nil {
		return state, false
	}
	progressed := c.progressed.Swap(false)
	config := c.Config()
	paused := !config.PauseUntil.IsZero() && c.env.FromWall(nanotime.From(config.PauseUntil)) > c.env.Now()
	if progressed || paused || config.MaxAckPending <= 0 {
		return state, false
	}
	c.belowAckLimit.Store(true) // before the count, so that a delivery during the count is not missed
	state = c.engine.State()
	if state.Pending-state.Aside < config.MaxAckPending {
		return state, false
	}
	c.belowAckLimit.Store(false)
	return state, state.Remaining > 0
}
