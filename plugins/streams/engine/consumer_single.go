package engine

import "slices"

// AcknowledgeOnly applies an Ack or Term to one pending message. Even with AckAll it leaves earlier messages pending.
func (c *Consumer) AcknowledgeOnly(a Acknowledgement) {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	settled := c.settleOnlyLocked(a)
	if settled {
		c.propagateLocked()
	}
}

// settleOnlyLocked reports whether the message was pending.
func (c *Consumer) settleOnlyLocked(a Acknowledgement) bool {
	d, ok := c.acks.Get(a.Seq)
	if !ok || !d.Pending() || c.frozenLocked() {
		return false
	}
	if a.Kind == Term {
		c.acks.TermOnly(a.Seq)
		c.noteTerminatedLocked(&a, int(d.Attempts))
	} else {
		c.acks.Drop(a.Seq)
	}
	return true
}

// AcknowledgeBelow acknowledges the messages below seq, except those in spared, which must be sorted. It returns those
// of spared that are not pending anyway.
func (c *Consumer) AcknowledgeBelow(seq uint64, spared []uint64) (finished []uint64) {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	if c.frozenLocked() {
		return nil
	}
	for d := range c.acks.Unacked {
		if d.Seq >= seq {
			break
		}
		if _, found := slices.BinarySearch(spared, d.Seq); !found && !d.DeadLetterPending() {
			c.acks.Drop(d.Seq)
		}
	}
	c.propagateLocked()
	for _, seq := range spared {
		if d, ok := c.acks.Get(seq); !ok || !d.Pending() {
			finished = append(finished, seq)
		}
	}
	return finished
}

// GiveUp ends the redelivery of a pending message as if it had reached the delivery limit, but without an event. The
// message stays in the stream. Internal use.
func (c *Consumer) GiveUp(seq uint64) {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	if d, ok := c.acks.Get(seq); ok && d.Pending() && !c.frozenLocked() {
		c.acks.Exhaust(seq)
		c.propagateLocked()
	}
}
