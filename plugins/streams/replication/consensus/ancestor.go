package consensus

import "slices"

// ancestor describes the log from which a rescue has started a generation. With it, a replica of the former generation
// can prove that it merely lags. Servers keep it in memory, and send it in answers with the outcome otherGeneration.
type ancestor struct {
	generation uint64    // of the log
	successor  uint64    // the generation that continues it
	ends       []entryID // the last entry of each term that the log still has, in order
}

// termEnds returns ancestor.ends.
func (l *raftLog) termEnds(at *position) (ends []entryID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at.index < l.first {
		ends = append(ends, entryID{at.term, at.index})
	}
	for i, slot := range l.slots {
		if i == len(l.slots)-1 || l.slots[i+1].term != slot.term {
			ends = append(ends, entryID{slot.term, l.first + uint64(i)})
		}
	}
	return ends
}

// covers reports whether the ancestor has all that may be committed of another log: it has the applied entry, and would
// win an election against the last one.
func (a *ancestor) covers(applied, last entryID) bool {
	hasApplied := func(end entryID) bool { return end.term == applied.term && end.index >= applied.index }
	return slices.ContainsFunc(a.ends, hasApplied) && !a.ends[len(a.ends)-1].before(last)
}

// encode returns nil for nil.
func (a *ancestor) encode() []byte {
	if a == nil {
		return nil
	}
	e := encoder(nil).byte(format).uint(a.generation).uint(a.successor).uint(uint64(len(a.ends)))
	for _, end := range a.ends {
		e = e.uint(end.term).uint(end.index)
	}
	return e
}

// decodeAncestor returns nil for the empty answer of a server that knows none.
func decodeAncestor(data []byte) *ancestor {
	d := newDecoder(data)
	a := &ancestor{generation: d.uint(), successor: d.uint()}
	for range d.count(2) {
		a.ends = append(a.ends, entryID{d.uint(), d.uint()})
	}
	if d.err != nil {
		return nil
	}
	return a
}

// fetchAncestor asks a server of a later generation for its ancestor.
func (s *supervisor) fetchAncestor(server string) {
	answer := s.ask(s.ctx, s.disk.Load(), Member{Server: server}, &frame{kind: kindProbe}, callTicks)
	if answer != nil && answer.outcome == otherGeneration {
		s.ancestor.Store(decodeAncestor(answer.body))
	}
}

// exceedsAncestor reports whether the replica may have committed entries that the superseding generation lacks.
func (s *supervisor) exceedsAncestor(at *position) bool {
	if at.index == 0 {
		return false
	}
	s.mu.Lock()
	successor := s.superseded
	s.mu.Unlock()
	d, a := s.disk.Load(), s.ancestor.Load()
	index, term := d.log.lastEntry(at)
	applies := a != nil && a.generation == d.vote.get().generation && a.successor == successor
	return !applies || !a.covers(entryID{at.term, at.index}, entryID{term, index})
}
