package engine

import "github.com/trellismq/trellis/internal/base/budget"

// Held messages are charged to the budget of the stream's account, on followers too. Only a leader limits them.
const (
	// heldMemory is the memory of one held message with its key, in bytes.
	heldMemory = 128
	// minHeld is how many messages a consumer may hold back even if the budget is used up.
	minHeld = 256
)

// heldCharge is what a consumer's held messages take from the budget.
type heldCharge struct {
	account  *budget.Account // nil until it is needed
	messages int
}

func (c *Consumer) budgetLocked() *budget.Account {
	if c.charge.account == nil {
		c.charge.account = c.stream.engine.budgets.Of(c.stream.name.Account)
	}
	return c.charge.account
}

// chargeHeldLocked makes the charge match the room that the acknowledgement state keeps for held messages.
func (c *Consumer) chargeHeldLocked() {
	messages := 0
	if !c.deleted {
		messages = c.acks.PeakHeld()
	}
	c.setChargeLocked(messages)
}

func (c *Consumer) setChargeLocked(messages int) {
	switch change := int64(messages-c.charge.messages) * heldMemory; {
	case change > 0:
		c.budgetLocked().Force(change)
	case change < 0:
		c.budgetLocked().Release(-change)
	}
	c.charge.messages = messages
}

// heldLimitLocked returns how many messages the consumer may hold back now.
func (c *Consumer) heldLimitLocked() int {
	affordable := int64(c.charge.messages) + c.budgetLocked().Spare()/heldMemory
	return int(min(max(affordable, minHeld), int64(c.selection.maxHeld)))
}

// HeldBackByBudget reports whether the consumer looks at no new messages because its account's budget has no memory
// for more held ones. Frontend.Ready is not called when other consumers make room.
func (c *Consumer) HeldBackByBudget() bool {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	held := c.acks.NumHeld()
	return held >= minHeld && held < c.selection.maxHeld && held >= c.heldLimitLocked()
}

// releaseCharges returns the memory of all consumers of a stream that the engine no longer uses.
func (s *Stream) releaseCharges() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.consumers.byName {
		c.setChargeLocked(0)
	}
}
