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
	if stored == 0 && held && s.store.shared.Load() {
		c.readMessageTimesLocked(a.Seq)
		stored, held = c.acks.MessageTime(a.Seq)
	}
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

// readMessageTimesLocked reads the time of an unacknowledged message, and of those around it, whose acknowledgements
// are likely to follow. It releases the stream's lock for the read.
func (c *Consumer) readMessageTimesLocked(seq uint64) {
	s := c.stream
	seqs := []uint64{seq}
	seen := 0
	for d := range c.acks.UnackedFrom(seq - min(seq, groupMessages/2)) {
		seen++
		if seen == groupMessages {
			break
		}
		if known, _ := c.acks.MessageTime(d.Seq); known == 0 && d.Seq != seq {
			seqs = append(seqs, d.Seq)
		}
	}
	generation := s.reader.generation
	var f storage.Frame
	s.mu.Unlock()
	err := s.reader.read(withoutDownloads(s.engine.ctx), seqs, &f)
	s.mu.Lock()
	if err != nil || generation != s.reader.generation || c.frozenLocked() {
		return // the caller reads its message alone
	}
	for i := range f.Records {
		c.acks.SetMessageTime(f.Records[i].Seq, f.Records[i].Time)
	}
}
