package engine

import "github.com/trellismq/trellis/sdk/storage"

// Consumers of the same name can exist in several domains or accounts, and then all get each other's acknowledgements.
// The time of the message tells whose delivery an acknowledgement is for.

// isForeignLocked reports whether an acknowledgement is for a message of another stream. If only the store knows the
// message's time, as after a restart, it releases the stream's lock for the read. A message that is gone or lost
// counts as this stream's own. One that is unavailable does not, and so is delivered again.
func (c *Consumer) isForeignLocked(a *Acknowledgement) bool {
	s := c.stream
	if a.Time == 0 {
		return false
	}
	if a.Seq > s.state.Last {
		return true
	}
	stored, held := c.acks.MessageTime(a.Seq)
	if stored != 0 {
		return stored != a.Time
	}
	matters := held || a.Answered || c.settings.Ack == AckAllBelow
	if !matters || !s.index.Contains(a.Seq) {
		return false
	}
	s.mu.Unlock()
	record, found, err := s.reader.timeFrom(s.engine.ctx, a.Seq, a.Seq, new(storage.Frame))
	s.mu.Lock()
	return err != nil || found && record.Time != a.Time
}
