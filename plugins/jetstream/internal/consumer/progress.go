package consumer

import "github.com/trellismq/trellis/plugins/engine"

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
