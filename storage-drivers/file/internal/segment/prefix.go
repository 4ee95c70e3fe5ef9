package segment

import "slices"

// Unwritten reports whether the segment is open and exists only in memory.
func (s *Segment) Unwritten() bool { return s.File == 0 && !s.Sealed && s.indexed == 0 }

// DeadPrefix returns how many bytes of entries lie before the first live record. The segment must not be lost.
func (s *Segment) DeadPrefix() uint32 {
	if len(s.runs) == 0 {
		return s.end - Page
	}
	return s.starts[s.runs[0].entry] - Page
}

// DropDeadPrefix discards the entries before the first live record, as if they had never been added. The segment must
// be unwritten and have a live record. The locations of its records change.
func (s *Segment) DropDeadPrefix() {
	entries, bytes := s.runs[0].entry, s.DeadPrefix()
	var dead []uint64
	for entry := entries; entry < uint32(min(len(s.starts), 64*len(s.dead))); entry++ {
		if s.isDead(entry) {
			dead = setBit(dead, entry-entries)
		}
	}
	s.dead = dead
	s.starts = slices.Delete(s.starts, 0, int(entries))
	for i := range s.starts {
		s.starts[i] -= bytes
	}
	for i := range s.runs {
		s.runs[i].entry -= entries
	}
	s.end -= bytes
	s.tail = s.tail.dropPrefix(bytes)
}

// dropPrefix removes the first n bytes, which end between two entries, and lowers the offsets of the rest by n.
func (c chunks) dropPrefix(n uint32) chunks {
	cut := c[0].from + n
	whole := 0
	for c[whole].from+uint32(len(c[whole].bytes)) <= cut {
		whole++
	}
	c[:whole].free()
	c = slices.Delete(c, 0, whole)
	c[0].bytes = c[0].bytes[:copy(c[0].bytes, c[0].bytes[cut-c[0].from:])]
	c[0].from = cut
	for i := range c {
		c[i].from -= n
	}
	return c
}
