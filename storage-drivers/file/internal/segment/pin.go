package segment

// Paged reports whether the segment loads its offsets on demand.
func (s *Segment) Paged() bool { return s.paged != nil }

// Pin loads the offsets of a paged segment's records in a range, and keeps them until Unpin, so that removing these
// records reads nothing. It counts as a change; see Fault.
func (s *Segment) Pin(first, last uint64) {
	for _, r := range s.runs[s.runAt(first):] {
		if r.seq > last {
			return
		}
		entry := r.entry + uint32(max(first, r.seq)-r.seq)
		end := r.entry + uint32(min(last-r.seq, uint64(r.n)-1))
		for entry <= end {
			p := s.pinPiece(entry)
			if p == nil {
				return
			}
			entry = p.entry + p.count
		}
	}
}

// pinPiece pins the piece that lists an entry. It returns nil if that cannot be read.
func (s *Segment) pinPiece(entry uint32) *piece {
	p := s.paged.find(entry)
	if p != nil && p.pinned != nil {
		return p
	}
	var starts *[]uint32
	if p != nil {
		starts = p.cached.Get()
	}
	if starts == nil {
		o := s.readOffsets(entry)
		if o == nil {
			return nil
		}
		p = s.paged.find(entry)
		starts = &o.starts
	}
	p.pinned = starts
	s.paged.pinned = append(s.paged.pinned, p)
	return p
}

// Unpin releases all offsets that Pin has kept.
func (s *Segment) Unpin() {
	if s.paged == nil {
		return
	}
	for _, p := range s.paged.pinned {
		p.pinned = nil
	}
	s.paged.pinned = s.paged.pinned[:0]
}
