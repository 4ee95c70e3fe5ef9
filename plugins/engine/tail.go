package engine

import (
	"cmp"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// tail is the newest messages of a stream, in memory, so that those who wait for them need not ask the store. It
// is kept only while somebody does wait, and not for long. Its records are never changed: whoever was given one can go on using it.
//
// Guarded by Stream.mu.
type tail struct {
	records []storage.Record
	upTo    uint64 // no message between the first of the records and this sequence is missing, but those that were removed
	bytes   int
	fresh   bool // it has grown since the last call of ageTailLocked
}

const (
	mostTail = 1 << 20  // bytes in one tail
	allTails = 64 << 20 // and in those of all streams
	// recordBytes is what a record takes besides what it holds.
	recordBytes = 96
)

// extendTail adds the messages of steps, which lie between two committed states, to the tail.
func (s *Stream) extendTail(from, to uint64, settled []*step) {
	records := s.copyRecords(settled)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settling.copying = nil
	if len(records) > 0 {
		s.keepLocked(from, to, records)
	}
}

// copyRecords copies what steps have appended. The steps still have their memory.
func (s *Stream) copyRecords(settled []*step) []storage.Record {
	if s.engine.tails.Load() > allTails {
		return nil
	}
	messages, bytes := 0, 0
	for _, st := range settled {
		if st.err != nil {
			return nil
		}
		messages += len(st.records)
		for i := range st.records {
			bytes += st.records[i].Size()
		}
	}
	if messages == 0 || bytes+messages*recordBytes > mostTail {
		return nil
	}
	records := make([]storage.Record, 0, messages)
	text := make([]byte, 0, bytes)
	for _, st := range settled {
		for _, r := range st.records {
			text = relocate(&r, text)
			records = append(records, r)
		}
	}
	return records
}

// relocate appends the parts of a record to a text, and has it refer to them there.
func relocate(r *storage.Record, text []byte) []byte {
	keep := func(b []byte) []byte {
		if len(b) == 0 {
			return nil
		}
		text = append(text, b...)
		return text[len(text)-len(b) : len(text) : len(text)]
	}
	r.Subject, r.Header, r.Payload = keep(r.Subject), keep(r.Header), keep(r.Payload)
	return text
}

// keepLocked makes records the end of the tail, which are all that came between two committed states.
func (s *Stream) keepLocked(from, to uint64, records []storage.Record) {
	t := &s.tail
	size := 0
	for i := range records {
		size += records[i].Size() + recordBytes
	}
	if t.upTo != from {
		s.dropTailLocked()
	} else if t.bytes+size > mostTail {
		s.shortenTailLocked(min(mostTail/4, mostTail-size))
	}
	t.records = append(t.records, records...)
	t.upTo, t.fresh = to, true
	t.bytes += size
	s.engine.tails.Add(int64(size))
	s.laterLocked()
}

// shortenTailLocked keeps only the newest records, up to a number of bytes.
func (s *Stream) shortenTailLocked(limit int) {
	t := &s.tail
	first, bytes := len(t.records), 0
	for first > 0 && bytes+t.records[first-1].Size()+recordBytes <= limit {
		first--
		bytes += t.records[first].Size() + recordBytes
	}
	s.engine.tails.Add(int64(bytes - t.bytes))
	t.records, t.bytes = slices.Delete(t.records, 0, first), bytes
}

// ageTailLocked drops the tail, unless live consumers may not have had the time to read its end.
func (s *Stream) ageTailLocked() {
	if s.tail.fresh && s.consumers.live.Load() > 0 {
		s.tail.fresh = false
		s.laterLocked()
		return
	}
	s.dropTailLocked()
}

func (s *Stream) dropTailLocked() {
	s.engine.tails.Add(-int64(s.tail.bytes))
	s.tail = tail{}
}

// readTailLocked reads messages, by rising sequence, if all of them are in the tail.
func (s *Stream) readTailLocked(seqs []uint64, f *storage.Frame) bool {
	t := &s.tail
	if len(t.records) == 0 || seqs[0] < t.records[0].Seq || seqs[len(seqs)-1] > t.upTo || !slices.IsSorted(seqs) {
		return false
	}
	f.Reset()
	records := t.records
	for _, seq := range seqs {
		at, there := slices.BinarySearchFunc(records, seq, func(r storage.Record, seq uint64) int { return cmp.Compare(r.Seq, seq) })
		if there {
			f.Records = append(f.Records, records[at])
		}
		records = records[at:]
	}
	return true
}
