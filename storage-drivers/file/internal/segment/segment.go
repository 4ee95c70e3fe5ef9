package segment

import (
	"slices"
	"sort"

	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
)

// Segment is a range of records of one log. It is not safe for concurrent use.
//
// Its bytes are a series of entries: records, index blocks and padding. The runs say which entries are records, and
// give their sequences. A record that is removed at either end leaves its run; one in between is marked dead.
type Segment struct {
	Head
	Sealed  bool // it takes no more records
	Lost    bool // the file is unusable: the sequences are known, but the records are gone
	Missing bool // it is Lost because the file is absent or cut off, or another is in its place
	Tainted bool // it holds a record that cannot be overwritten in place, so it is rewritten and then overwritten

	compression *compression // nil unless the segment is compressed

	paged   *pagedOffsets // if not nil, it replaces starts
	rebuilt bool          // the index in the file is damaged, so starts must stay in memory
	fault   error         // see Fault

	starts []uint32 // offset of each entry
	end    uint32   // offset after the last entry
	runs   []run
	dead   []uint64 // a bit per entry; trailing zero words are omitted
	count  int      // live records
	bytes  uint64   // their size; see storage.Record.Size

	block   Block // the last index block
	indexed int   // entries that the index blocks cover, including the blocks themselves

	written      uint32 // offset up to which the file is written
	hasHeader    bool   // the file has this segment's header
	headerSynced bool   // see Files.Link, which alone uses it
	growsFast    bool   // the buffer was large when the last write began
	writing      chunks // being written, from the offset written on
	tail         chunks // the buffer: entries after those being written
	Capacity     uint32 // size in bytes at which the segment is full
}

// run is a series of records with consecutive sequences in consecutive entries.
type run struct {
	seq   uint64
	entry uint32
	n     uint32
}

// Block is a byte range of the file, with its checksum.
type Block struct{ Offset, Length, Sum uint32 }

// New returns an empty segment. Its file may be assigned later.
func New(head Head, capacity uint32) *Segment {
	return &Segment{Head: head, Capacity: capacity, end: Page, written: Page}
}

// Count returns the number of live records.
func (s *Segment) Count() int { return s.count }

// Bytes returns the size of the live records; see storage.Record.Size.
func (s *Segment) Bytes() uint64 { return s.bytes }

// End returns the offset of the next entry.
func (s *Segment) End() uint32 { return s.end }

// Full reports whether a record of that size no longer fits. A record that is larger than a segment gets its own.
func (s *Segment) Full(size int) bool {
	return s.end > Page && uint64(s.end)+uint64(size) > uint64(s.Capacity)
}

// Room returns how many more bytes fit.
func (s *Segment) Room() int { return max(0, int(s.Capacity)-int(s.end)) }

// First returns the sequence of the first live record.
func (s *Segment) First() (uint64, bool) {
	if len(s.runs) == 0 {
		return 0, false
	}
	return s.runs[0].seq, true
}

// Last returns the sequence of the last record, live or dead.
func (s *Segment) Last() uint64 {
	if len(s.runs) == 0 {
		return 0
	}
	r := s.runs[len(s.runs)-1]
	return r.seq + uint64(r.n) - 1
}

// Add appends a record in its frame encoding. Sequences must ascend.
func (s *Segment) Add(seq uint64, record []byte) {
	b := s.tail.extend(s.end, len(record), s.growsFast)
	copy(b, record)
	frame.Salt(b, s.Salt())
	s.addRun(seq, s.push(len(record)), 1)
	s.count++
	s.bytes += uint64(len(record) - frame.HeaderSize)
}

// addRun records that n records from seq on are in the entries from entry on.
func (s *Segment) addRun(seq uint64, entry, n uint32) {
	last := len(s.runs) - 1
	if last >= 0 && s.runs[last].entry+s.runs[last].n == entry && s.runs[last].seq+uint64(s.runs[last].n) == seq {
		s.runs[last].n += n
	} else {
		s.runs = append(s.runs, run{seq: seq, entry: entry, n: n})
	}
}

// push appends an entry of size bytes to the index.
func (s *Segment) push(size int) (entry uint32) {
	entry = uint32(len(s.starts))
	s.starts = append(s.starts, s.end)
	s.end += uint32(size)
	return entry
}

// span returns the byte range of an entry. The segment must not be paged.
func (s *Segment) span(entry uint32) (from, to uint32) {
	if int(entry)+1 < len(s.starts) {
		return s.starts[entry], s.starts[entry+1]
	}
	return s.starts[entry], s.end
}

// size returns the size of a record without its header. If its place cannot be known, it returns the mean.
func (s *Segment) size(entry uint32) uint64 {
	p := s.locate(0, entry)
	if p.To == 0 {
		return s.bytes / uint64(s.count)
	}
	return uint64(p.To - p.From - frame.HeaderSize)
}

func (s *Segment) isDead(entry uint32) bool {
	word := int(entry / 64)
	return word < len(s.dead) && s.dead[word]&(1<<(entry%64)) != 0
}

// runAt returns the index of the first run that ends at or after a sequence.
func (s *Segment) runAt(seq uint64) int {
	return sort.Search(len(s.runs), func(i int) bool { return s.runs[i].seq+uint64(s.runs[i].n) > seq })
}

// find returns the entry of a live record.
func (s *Segment) find(seq uint64) (entry uint32, ok bool) {
	i := s.runAt(seq)
	if i == len(s.runs) || s.runs[i].seq > seq {
		return 0, false
	}
	entry = s.runs[i].entry + uint32(seq-s.runs[i].seq)
	return entry, !s.isDead(entry)
}

// Place is the location of a record. From and To are 0 if the segment is lost, or if the place is Unknown.
type Place struct {
	Segment  *Segment
	Seq      uint64
	From, To uint32
}

// Find locates a live record.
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
	if s.paged != nil {
		from, to := s.paged.span(entry)
		return Place{s, seq, from, to}
	}
	from, to := s.span(entry)
	return Place{s, seq, from, to}
}

// Ascend visits the live records from a sequence upwards. It stops and returns false when visit does.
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

// Descend visits the live records from a sequence downwards. It stops and returns false when visit does.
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

// Remove removes the live records in a range. If removed is not nil, it is called with the location of each.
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
				if p := s.locate(seq, entry); p.To != 0 {
					removed(p)
				}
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
	s.dead = setBit(s.dead, entry)
}

// setBit sets a bit in a bitmap, which it extends as needed.
func setBit(words []uint64, bit uint32) []uint64 {
	for uint32(len(words)) <= bit/64 {
		words = append(words, 0)
	}
	words[bit/64] |= 1 << (bit % 64)
	return words
}

// trim removes leading dead records from the runs.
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
		s.uncount(s.runs[k].entry, s.runs[k].n)
	}
	s.runs = slices.Delete(s.runs, 0, i)
	if len(s.runs) > 0 && s.runs[0].seq < seq {
		n := uint32(seq - s.runs[0].seq)
		s.uncount(s.runs[0].entry, n)
		s.runs[0].cutFirst(n)
	}
	s.trim()
}

// RemoveAfter removes all records above a sequence. Later records may reuse their sequences.
func (s *Segment) RemoveAfter(seq uint64) {
	if first, _ := s.First(); seq < first {
		s.removeAll()
		return
	}
	for len(s.runs) > 0 {
		r := &s.runs[len(s.runs)-1]
		if r.seq+uint64(r.n)-1 <= seq {
			break
		}
		keep := uint32(0)
		if r.seq <= seq {
			keep = uint32(seq-r.seq) + 1
		}
		s.uncount(r.entry+keep, r.n-keep)
		r.n = keep
		if keep > 0 {
			break
		}
		s.runs = s.runs[:len(s.runs)-1]
	}
	s.trim()
}

// uncount subtracts the live records among n entries from the counters.
func (s *Segment) uncount(entry, n uint32) {
	if n > 0 && int(entry/64) >= len(s.dead) { // all are live and adjacent, so the two ends suffice
		first, last := s.locate(0, entry), s.locate(0, entry+n-1)
		if first.To != 0 && last.To != 0 {
			s.bytes -= uint64(last.To-first.From) - uint64(n)*frame.HeaderSize
			s.count -= int(n)
			return
		}
	}
	for e := entry; e < entry+n; e++ {
		if !s.isDead(e) {
			s.bytes -= s.size(e)
			s.count--
		}
	}
}
