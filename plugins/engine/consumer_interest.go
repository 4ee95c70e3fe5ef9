package engine

// On streams with the retention Interest or WorkQueue a message goes when the last consumer that holds it is done with it.

// lowestLocked is the first sequence that the consumer may hold.
func (c *Consumer) lowestLocked() uint64 {
	if l := c.ledger; l.first != 0 {
		return l.get(l.first).seq
	}
	if len(c.lent) > 0 {
		return min(c.lent[0], c.ledger.next)
	}
	return c.ledger.next
}

// letGoLocked releases a message that its delivery has settled, or has that wait if it may come back.
func (c *Consumer) letGoLocked(p *Page, m message) {
	if p.Tentative {
		c.lent, p.lent = append(c.lent, m.seq), true
	} else {
		c.stream.releaseLocked(m)
	}
}

// Release says that no more of a tentative page will be returned. It has to come before the next Take.
func (c *Consumer) Release(p *Page) {
	if !p.lent {
		return
	}
	s := c.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	lent := c.lent
	c.lent, p.lent = lent[:0], false
	if c.usableLocked() != nil {
		return
	}
	for _, seq := range lent {
		if m, ok := s.index.get(seq); ok && seq < c.ledger.next {
			s.releaseLocked(m)
		}
	}
}

// heldLocked tells whether a consumer holds a message. The one that was found last is asked first: it is mostly the slowest.
func (s *Stream) heldLocked(m message) bool {
	k := &s.consumers
	if w := k.slowest; w != nil && !w.gone && w.filter.wants(m.subject) && w.holdsLocked(m) {
		return true
	}
	return !k.wanting(s.index.subjects.name(m.subject), func(c *Consumer) bool {
		if !c.holdsLocked(m) {
			return true
		}
		k.slowest = c
		return false
	})
}

// releaseLocked removes a message that a consumer is done with, if no other one holds it.
func (s *Stream) releaseLocked(m message) {
	if s.settings.Retention != Limits && !s.sealedLocked() && !s.heldLocked(m) {
		s.notifyRefilteredLocked(m)
		s.removeReleasedLocked(s.openLocked(), m.seq)
		s.laterLocked()
	}
}

// markRefilteredLocked records that the consumer may have a delivery that its filters do not match.
func (c *Consumer) markRefilteredLocked() {
	k := &c.stream.consumers
	if k.refiltered == nil {
		k.refiltered = make(map[*Consumer]struct{})
	}
	k.refiltered[c] = struct{}{}
}

// notifyRefilteredLocked ends the deliveries of a released message by consumers that a lookup by subject cannot find.
func (s *Stream) notifyRefilteredLocked(m message) {
	if len(s.consumers.refiltered) == 0 {
		return
	}
	for c := range s.consumers.refiltered {
		switch {
		case c.ledger.first == 0:
			delete(s.consumers.refiltered, c)
		case !c.filter.wants(m.subject) && c.ledger.find(m.seq) != 0:
			c.goingLocked(m)
		}
	}
}

// sweepLocked removes what no consumer holds any more, from a sequence on, after one of them has lost interest. In work
// queues messages wait for another consumer.
func (s *Stream) sweepLocked(from uint64) {
	if s.settings.Retention != Interest || s.sealedLocked() {
		return
	}
	for from <= s.state.Last {
		var free []uint64
		next := s.state.Last + 1
		for m := range s.index.messages(from, nil) {
			if len(free) == sweepSize {
				next = m.seq
				break
			}
			if !s.heldLocked(m) {
				free = append(free, m.seq)
			}
		}
		for _, seq := range free {
			s.removeLocked(s.roomLocked(0), seq)
		}
		from = next
	}
}

// sweepSize is how many messages are looked up before they are removed.
const sweepSize = 1 << 12

// wantedLocked tells whether a message that is about to be stored would be held by a consumer.
func (s *Stream) wantedLocked(subject []byte, seq uint64) bool {
	return !s.consumers.wanting(subject, func(c *Consumer) bool { return c.ledger.next > seq })
}
