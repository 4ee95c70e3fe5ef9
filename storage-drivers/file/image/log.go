package image

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/frame"
	"github.com/trellismq/trellis/storage-drivers/file/segment"
)

// log is one log. Segments are in the order of their sequences; only the last may be empty, or not sealed.
type log struct {
	id       storage.LogID
	label    string
	last     uint64
	segments []*segment.Segment
	records  uint64 // that live, in all segments
	size     uint64 // what they count for
	compress bool   // its last append asked for that
	placing  bool   // Place has reserved room in its open segment, which must stay open until that is applied
	inlined  bool   // the last capture has records of it
	remnants bool   // its first segment may hold removed records that are to be erased
	cut      *storage.Cut
	damage   ranges
	// patches are the records that were put back in the place of damaged ones, as a frame has them,
	// until their segment is written anew.
	patches map[uint64][]byte
}

func (l *log) first() uint64 {
	for _, s := range l.segments {
		if first, ok := s.First(); ok {
			return first
		}
	}
	return l.last + 1
}

func (l *log) info() storage.LogInfo {
	info := storage.LogInfo{ID: l.id, Label: l.label, LogState: storage.LogState{
		First: l.first(), Last: l.last, Count: l.records, Bytes: l.size, Damage: slices.Clone(l.damage),
	}}
	if l.cut != nil {
		cut := *l.cut
		info.Cut = &cut
	}
	return info
}

// at is the index of the first segment that could hold a sequence or one above.
func (l *log) at(seq uint64) int {
	return sort.Search(len(l.segments), func(i int) bool {
		_, any := l.segments[i].First()
		return !any || l.segments[i].Last() >= seq
	})
}

// append adds records at the end.
func (im *Image) append(l *log, records *frame.Records) error {
	s := im.active(l)
	before := s.Tail()
	for seq, record := range records.All() {
		if seq <= l.last {
			return fmt.Errorf("%w: record %d of log %v after %d", frame.ErrMalformed, seq, l.id, l.last)
		}
		if s.Full(len(record)) {
			im.seal(l, s, before)
			s = im.active(l)
			before = s.Tail()
		}
		s.Add(seq, record)
		l.last = seq
		l.records++
		l.size += uint64(len(record) - frame.HeaderSize)
	}
	im.grown(s, before)
	return nil
}

// seal completes the segment that was added to, of which so much had been waiting for being written.
func (im *Image) seal(l *log, s *segment.Segment, before int) {
	s.Seal()
	im.grown(s, before)
	im.sweep(l)
	im.untidy = im.untidy || im.compresses(l)
}

// open is the segment that records are added to, if there is one.
func (l *log) open() *segment.Segment {
	if n := len(l.segments); n > 0 && !l.segments[n-1].Sealed {
		return l.segments[n-1]
	}
	return nil
}

// active is the segment that records are added to.
func (im *Image) active(l *log) *segment.Segment {
	if s := l.open(); s != nil {
		return s
	}
	head := segment.Head{Store: im.settings.Store, Log: l.id, Life: newLife()}
	s := segment.New(head, im.settings.SegmentSize)
	l.segments = append(l.segments, s)
	return s
}

// grown notes that a segment has more to write than before.
func (im *Image) grown(s *segment.Segment, before int) {
	im.held += int64(s.Tail() - before)
	im.dirty[s] = struct{}{}
	if n := s.Tail(); n >= flushSize && (before < flushSize || s.Sealed) {
		im.due = append(im.due, s)
		im.changed.Broadcast()
	}
}

// remove removes a range of records.
func (im *Image) remove(l *log, r storage.Range, erase bool) {
	l.forget(r)
	im.inlineStale = im.inlineStale || erase && l.inlined
	if erase {
		im.noteRemnants(l, r.First)
	}
	emptied := false
	for i := l.at(r.First); i < len(l.segments); i++ {
		s := l.segments[i]
		if first, ok := s.First(); !ok || first > r.Last {
			break
		}
		var removed func(segment.Place)
		if erase && !s.Lost {
			removed = im.erase
		}
		l.change(s, func() { s.Remove(r.First, r.Last, removed) })
		emptied = emptied || s.Count() == 0
	}
	if emptied {
		im.sweep(l)
	}
}

// change does something to a segment of a log and keeps the log's numbers right.
func (l *log) change(s *segment.Segment, do func()) {
	l.records -= uint64(s.Count())
	l.size -= s.Bytes()
	do()
	l.records += uint64(s.Count())
	l.size += s.Bytes()
}

// sweep lets go of the segments of a log that hold nothing any more, but not of the one that is added to.
func (im *Image) sweep(l *log) {
	l.segments = slices.DeleteFunc(l.segments, func(s *segment.Segment) bool {
		if s.Count() > 0 || !s.Sealed {
			return false
		}
		im.retire(s)
		return true
	})
}

// retire lets go of a segment. A capture that is being written has it written nevertheless: what emptied the segment may be lost
// with the power, and the capture counts without it.
func (im *Image) retire(s *segment.Segment) {
	if _, captured := im.captured[s]; captured {
		im.captured[s] = true
	} else {
		im.held -= int64(s.Discard())
	}
	delete(im.dirty, s)
	if s.Tainted && s.File != 0 {
		from, to := s.Pieces()
		im.erasures = append(im.erasures, erasure{file: s.File, life: s.Life, from: from, to: to})
	}
	switch {
	case s.Writing():
		im.leaving[s] = struct{}{}
	case s.File != 0:
		im.retired = append(im.retired, s.File)
	}
	im.changed.Broadcast()
}

func (im *Image) drop(l *log) {
	for _, s := range l.segments {
		im.retire(s)
	}
	l.segments = nil
	l.records = 0
	l.size = 0
	delete(im.logs, l.id)
	im.order.remove(l.id)
}

func (im *Image) truncateBefore(l *log, seq uint64) {
	if seq == 0 {
		return
	}
	l.forget(storage.Range{Last: seq - 1})
	emptied := false
	for _, s := range l.segments {
		if first, ok := s.First(); !ok || first >= seq {
			break
		}
		l.change(s, func() { s.RemoveBefore(seq) })
		emptied = emptied || s.Count() == 0
	}
	l.last = max(l.last, seq-1)
	if emptied {
		im.sweep(l)
	}
}

func (im *Image) truncateAfter(l *log, seq uint64) {
	if seq >= l.last {
		return
	}
	l.forget(storage.Range{First: seq + 1, Last: math.MaxUint64})
	for _, s := range slices.Backward(l.segments) {
		if _, ok := s.First(); ok && s.Last() <= seq {
			break
		}
		l.change(s, func() { s.RemoveAfter(seq) })
	}
	l.last = seq
	im.sweep(l)
}

// forget forgets damage and repairs of a range.
func (l *log) forget(r storage.Range) {
	l.damage = l.damage.remove(r)
	for seq := range l.patches {
		if r.Contains(seq) {
			delete(l.patches, seq)
		}
	}
}

// repair puts records back in the place of damaged ones.
func (im *Image) repair(l *log, records *frame.Records) {
	for seq, record := range records.All() {
		if !l.damage.contains(seq) && im.sound(l, seq) {
			continue
		}
		if l.patches == nil {
			l.patches = make(map[uint64][]byte)
		}
		l.patches[seq] = bytes.Clone(record)
		l.damage = l.damage.remove(storage.Range{First: seq, Last: seq})
	}
}

// sound tells whether a record is as it should be, or not there. It reads a file with mu locked; repairs are rare, and whether
// damage was noticed before must not matter when one is replayed.
func (im *Image) sound(l *log, seq uint64) bool {
	i := l.at(seq)
	if i == len(l.segments) || l.patches[seq] != nil {
		return true
	}
	place, ok := l.segments[i].Find(seq)
	if !ok {
		return true
	}
	content, ok := place.Segment.Memory(place)
	if !ok {
		file, err := im.files.Use(place.Segment.File, disk.ReadOnly)
		if err != nil {
			return false
		}
		defer im.files.Done(file)
		content = make([]byte, place.To-place.From)
		if n, _ := place.Segment.Content(file).ReadAt(content, int64(place.From)); n < len(content) {
			return false
		}
	}
	var r storage.Record
	return frame.Parse(content, seq, place.Segment.Salt(), &r)
}
