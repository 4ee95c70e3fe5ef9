package segment

import (
	"slices"
	"sort"

	"github.com/trellismq/trellis/storage-drivers/file/frame"
)

// Segment is a row of records of one log. It is not safe for concurrent use.
//
// Its bytes are a row of entries: records, index blocks and padding. Which entries
// are records, and their sequences, is told by the runs; a record that was removed at
// one of the ends is in no run any more, one in between is marked dead.
type Segment struct {
	Head
	Sealed  bool // nothing is added any more
	Lost    bool // the file cannot be used: what it held is known, but gone
	Tainted bool // it holds a record that cannot be overwritten in place, so it is rewritten and then overwritten

	packing *packing // nil unless it is compressed

	starts []uint32 // where each entry begins
	end    uint32   // of the last entry
	runs   []run
	dead   []uint64 // a bit per entry; shorter if the rest is 0
	count  int      // records that live
	bytes  uint64   // of these, see storage.Record.Size

	block  Block // the last index block
	marked int   // entries that index blocks know of, and these themselves

	written  uint32 // in the file up to here
	headed   bool   // the file has this segment's header
	quick    bool   // much was waiting when the last write began
	writing  chunks // being written, from written on
	tail     chunks // what follows in memory
	Capacity uint32 // where it is full
}

// run is a row of records without a gap: neither between their sequences nor between their entries.
type run struct {
	seq   uint64
	entry uint32
	n     uint32
}

// Block is a place in the file.
type Block struct{ Offset, Length, Sum uint32 }

// New makes an empty segment. Its file need not be known yet.
func New(head Head, capacity uint32) *Segment {
	return &Segment{Head: head, Capacity: capacity, end: Page, written: Page}
}

// Count is the number of records that live.
func (s *Segment) Count() int { return s.count }

// Bytes is how much the records that live count for.
func (s *Segment) Bytes() uint64 { return s.bytes }

// End is where the next entry goes.
func (s *Segment) End() uint32 { return s.end }

// Full tells whether there is no room for a record of that size any more. A record that is
// larger than a segment has one for itself.
func (s *Segment) Full(size int) bool {
	return s.end > Page && uint64(s.end)+uint64(size) > uint64(s.Capacity)
}

// Room is how many bytes fit until it is full.
func (s *Segment) Room() int { return max(0, int(s.Capacity)-int(s.end)) }

// First is the sequence of the first record that lives.
func (s *Segment) First() (uint64, bool) {
	if len(s.runs) == 0 {
		return 0, false
	}
	return s.runs[0].seq, true
}

// Last is the sequence of the last record, alive or dead.
func (s *Segment) Last() uint64 {
	if len(s.runs) == 0 {
		return 0
	}
	r := s.runs[len(s.runs)-1]
	return r.seq + uint64(r.n) - 1
}

// Add takes over a record as a frame has it. Sequences rise.
func (s *Segment) Add(seq uint64, record []byte) {
	b := s.tail.extend(s.end, len(record), s.quick)
	copy(b, record)
	frame.Salt(b, s.Salt())
	s.follow(seq, s.push(len(record)), 1)
	s.count++
	s.bytes += uint64(len(record) - frame.HeaderSize)
}

// follow notes in which entries the next n records are.
func (s *Segment) follow(seq uint64, entry, n uint32) {
	if last := len(s.runs) - 1; last >= 0 && s.runs[last].entry+s.runs[last].n == entry && s.runs[last].seq+uint64(s.runs[last].n) == seq {
		s.runs[last].n += n
	} else {
		s.runs = append(s.runs, run{seq: seq, entry: entry, n: n})
	}
}

// push notes an entry at the end.
func (s *Segment) push(size int) (entry uint32) {
	entry = uint32(len(s.starts))
	s.starts = append(s.starts, s.end)
	s.end += uint32(size)
	return entry
}

// span is where an entry lies.
func (s *Segment) span(entry uint32) (from, to uint32) {
	if int(entry)+1 < len(s.starts) {
		return s.starts[entry], s.starts[entry+1]
	}
	return s.starts[entry], s.end
}

// size is what a record counts for. Of a lost segment only the mean is known.
func (s *Segment) size(entry uint32) uint64 {
	if s.Lost {
		return s.bytes / uint64(s.count)
	}
	from, to := s.span(entry)
	return uint64(to - from - frame.HeaderSize)
}

func (s *Segment) isDead(entry uint32) bool {
	word := int(entry / 64)
	return word < len(s.dead) && s.dead[word]&(1<<(entry%64)) != 0
}

// runAt is the index of the first run that ends at or after a sequence.
func (s *Segment) runAt(seq uint64) int {
	return sort.Search(len(s.runs), func(i int) bool { return s.runs[i].seq+uint64(s.runs[i].n) > seq })
}

// find is the entry of a record that lives.
func (s *Segment) find(seq uint64) (entry uint32, ok bool) {
	i := s.runAt(seq)
	if i == len(s.runs) || s.runs[i].seq > seq {
		return 0, false
	}
	entry = s.runs[i].entry + uint32(seq-s.runs[i].seq)
	return entry, !s.isDead(entry)
}

// Place is where a record lies.
type Place struct {
	Segment  *Segment
	Seq      uint64
	From, To uint32
}

// Find finds a record that lives.
func (s *Segment) Find(seq uint64) (Place, bool) {
	entry, ok := s.find(seq)
	if !ok {
		return Place{}, false
	}
	return s.place(seq, entry), true
}

func (s *Segment) place(seq uint64, entry uint32) Place {
	if s.Lost {
		return Place{Segment: s, Seq: seq}
	}
	from, to := s.span(entry)
	return Place{s, seq, from, to}
}

// Ascend visits the records that live from a sequence on, until visit reports false; so does Ascend then.
func (s *Segment) Ascend(from uint64, visit func(Place) bool) bool {
	for _, r := range s.runs[s.runAt(from):] {
		k := uint32(0)
		if from > r.seq {
			k = uint32(from - r.seq)
		}
		for ; k < r.n; k++ {
			if !s.isDead(r.entry+k) && !visit(s.place(r.seq+uint64(k), r.entry+k)) {
				return false
			}
		}
	}
	return true
}

// Descend visits the records that live from a sequence down, until visit reports false; so does Descend then.
func (s *Segment) Descend(from uint64, visit func(Place) bool) bool {
	i := s.runAt(from)
	if i == len(s.runs) || s.runs[i].seq > from {
		i--
	}
	for ; i >= 0; i-- {
		r := s.runs[i]
		for k := uint32(min(uint64(r.n)-1, from-r.seq)) + 1; k > 0; k-- {
			if !s.isDead(r.entry+k-1) && !visit(s.place(r.seq+uint64(k-1), r.entry+k-1)) {
				return false
			}
		}
	}
	return true
}

// Remove removes the records of a range that live, and tells removed, if it is not nil, where each was.
func (s *Segment) Remove(first, last uint64, removed func(Place)) {
	if removed == nil && len(s.runs) > 0 && first <= s.runs[0].seq && last >= s.Last() {
		s.removeAll()
		return
	}
	for _, r := range s.runs[s.runAt(first):] {
		if r.seq > last {
			break
		}
		from := max(first, r.seq)
		to := min(last, r.seq+uint64(r.n)-1)
		for seq := from; seq <= to; seq++ {
			entry := r.entry + uint32(seq-r.seq)
			if s.isDead(entry) {
				continue
			}
			if removed != nil {
				removed(s.place(seq, entry))
			}
			s.kill(entry)
		}
	}
	s.trim()
}

// removeAll removes all records without visiting them.
func (s *Segment) removeAll() {
	s.runs = s.runs[:0]
	s.count = 0
	s.bytes = 0
}

func (s *Segment) kill(entry uint32) {
	s.bytes -= s.size(entry)
	s.count--
	for uint32(len(s.dead)) <= entry/64 {
		s.dead = append(s.dead, 0)
	}
	s.dead[entry/64] |= 1 << (entry % 64)
}

// trim takes dead records at the beginning out of the runs.
func (s *Segment) trim() {
	if s.count == 0 {
		s.runs = s.runs[:0]
		return
	}
	drop := 0
	for s.isDead(s.runs[drop].entry) {
		if s.runs[drop].n == 1 {
			drop++
		} else {
			s.runs[drop].cutFirst(1)
		}
	}
	s.runs = slices.Delete(s.runs, 0, drop)
}

func (r *run) cutFirst(n uint32) {
	r.seq += uint64(n)
	r.entry += n
	r.n -= n
}

// RemoveBefore removes all records below a sequence.
func (s *Segment) RemoveBefore(seq uint64) {
	if seq > s.Last() {
		s.removeAll()
		return
	}
	i := s.runAt(seq)
	for k := range i {
		s.forget(s.runs[k].entry, s.runs[k].n)
	}
	s.runs = slices.Delete(s.runs, 0, i)
	if len(s.runs) > 0 && s.runs[0].seq < seq {
		n := uint32(seq - s.runs[0].seq)
		s.forget(s.runs[0].entry, n)
		s.runs[0].cutFirst(n)
	}
	s.trim()
}

// RemoveAfter removes all records above a sequence. What follows may use these again.
func (s *Segment) RemoveAfter(seq uint64) {
	for len(s.runs) > 0 {
		r := &s.runs[len(s.runs)-1]
		if r.seq+uint64(r.n)-1 <= seq {
			break
		}
		keep := uint32(0)
		if r.seq <= seq {
			keep = uint32(seq-r.seq) + 1
		}
		s.forget(r.entry+keep, r.n-keep)
		r.n = keep
		if keep > 0 {
			break
		}
		s.runs = s.runs[:len(s.runs)-1]
	}
	s.trim()
}

// forget counts n entries, those that live, as gone.
func (s *Segment) forget(entry, n uint32) {
	for e := entry; e < entry+n; e++ {
		if !s.isDead(e) {
			s.bytes -= s.size(e)
			s.count--
		}
	}
}
