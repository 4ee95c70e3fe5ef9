package image

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/rangeset"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

type ranges = rangeset.Set[storage.Range]

// log is the state of one log. Its segments are in sequence order; only the last may be empty or open.
type log struct {
	id        storage.LogID
	label     string
	last      uint64
	segments  []*segment.Segment
	records   uint64 // live records in all segments
	size      uint64 // their size; see storage.Record.Size
	compress  bool   // the last append asked for compression
	reserved  bool   // Place has reserved space in the open segment, which must stay open until Apply
	inlined   bool   // the last capture has inline records of the log
	remnants  bool   // the first segment may hold removed records that must be erased
	rolling   bool   // the log was small when it was last truncated from the front; see shortLived
	deferred  bool   // the open segment has flushSize bytes, but was not queued; see staysBuffered
	outOfLine bool   // the last append was stored out of line
	cut       *storage.Cut
	damage    ranges
	// patches holds the repaired records by sequence, in their frame encoding, until their segment is rewritten.
	patches map[uint64][]byte
	unread  atomic.Uint64 // bytes that were stored out of line since a read last needed a file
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
	info := storage.LogInfo{ID: l.id, Label: l.label,
		First: l.first(), Last: l.last, Count: l.records, Bytes: l.size, Damage: slices.Clone(l.damage)}
	if l.cut != nil {
		cut := *l.cut
		info.Cut = &cut
	}
	return info
}

// at returns the index of the first segment that can hold seq or a later sequence.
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
	l.outOfLine = false
	im.grown(l, s, before)
	return nil
}

// seal seals the open segment of a log. before is the size of its buffer that Image.buffered already counts.
func (im *Image) seal(l *log, s *segment.Segment, before int) {
	s.Seal()
	im.grown(l, s, before)
	im.sweep(l)
	im.compactionDue = im.compactionDue || im.compresses(l)
}

// open returns the segment that takes new records, or nil.
func (l *log) open() *segment.Segment {
	if n := len(l.segments); n > 0 && !l.segments[n-1].Sealed {
		return l.segments[n-1]
	}
	return nil
}

// active returns the segment that takes new records, and begins one if there is none.
func (im *Image) active(l *log) *segment.Segment {
	if s := l.open(); s != nil {
		return s
	}
	head := segment.Head{Store: im.settings.Store, Log: l.id, Life: newGeneration()}
	s := segment.New(head, im.settings.SegmentSize)
	l.segments = append(l.segments, s)
	return s
}

// grown accounts for a segment whose buffer has grown from before bytes, and queues it if that is large enough.
func (im *Image) grown(l *log, s *segment.Segment, before int) {
	im.buffered += int64(s.Tail() - before)
	im.dirty[s] = struct{}{}
	switch {
	case s.Tail() < flushSize:
	case im.staysBuffered(l, s):
		l.deferred = true
	case before < flushSize || s.Sealed || l.deferred:
		l.deferred = false
		im.flushQueue = append(im.flushQueue, s)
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
		im.change(l, s, func() { s.Remove(r.First, r.Last, removed) })
		emptied = emptied || s.Count() == 0
	}
	if emptied {
		im.sweep(l)
	}
}

// change calls do, which modifies a segment, and updates the log's counters.
func (im *Image) change(l *log, s *segment.Segment, do func()) {
	l.records -= uint64(s.Count())
	l.size -= s.Bytes()
	do()
	l.records += uint64(s.Count())
	l.size += s.Bytes()
}

// sweep retires the empty sealed segments of a log.
func (im *Image) sweep(l *log) {
	l.segments = slices.DeleteFunc(l.segments, func(s *segment.Segment) bool {
		if s.Count() > 0 || !s.Sealed {
			return false
		}
		im.retire(s)
		return true
	})
}

// retire releases a segment. If a capture in progress includes it, it is still written: the operation that emptied it
// is not part of that capture, and may be lost at a power loss.
func (im *Image) retire(s *segment.Segment) {
	if _, captured := im.captured[s]; captured {
		im.captured[s] = true
	} else {
		im.buffered -= int64(s.Discard())
	}
	delete(im.dirty, s)
	s.Evict()
	if s.Tainted && s.File != 0 {
		from, to := s.Pieces()
		im.erasures = append(im.erasures, erasure{file: s.File, generation: s.Life, from: from, to: to})
	}
	switch {
	case s.Writing():
		im.retiring[s] = struct{}{}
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
	if seq <= 1 {
		return
	}
	l.rolling = l.size <= im.shortLivedBytes()
	l.forget(storage.Range{Last: seq - 1})
	emptied := false
	for _, s := range l.segments {
		if first, ok := s.First(); !ok || first >= seq {
			break
		}
		im.change(l, s, func() { s.RemoveBefore(seq) })
		emptied = emptied || s.Count() == 0
	}
	l.last = max(l.last, seq-1)
	if emptied {
		im.sweep(l)
	}
	im.dropRemoved(l)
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
		im.change(l, s, func() { s.RemoveAfter(seq) })
	}
	l.last = seq
	im.sweep(l)
}

// forget discards the damage and the repairs in a range.
func (l *log) forget(r storage.Range) {
	l.damage.Remove(r)
	for seq := range l.patches {
		if r.Contains(seq) {
			delete(l.patches, seq)
		}
	}
}

// repair replaces damaged records.
func (im *Image) repair(l *log, records *frame.Records) {
	for seq, record := range records.All() {
		if !l.damage.Contains(seq) && im.intact(l, seq) {
			continue
		}
		if l.patches == nil {
			l.patches = make(map[uint64][]byte)
		}
		l.patches[seq] = bytes.Clone(record)
		l.damage.Remove(storage.Range{First: seq, Last: seq})
	}
}

// intact reports whether a record is undamaged or absent. It reads a file while mu is held: repairs are rare, and the
// replay of one must not depend on whether the damage had been noticed.
func (im *Image) intact(l *log, seq uint64) bool {
	i := l.at(seq)
	if i == len(l.segments) || l.patches[seq] != nil {
		return true
	}
	place, ok := l.segments[i].Locate(seq)
	if !ok {
		return true
	}
	if im.takeFault(l, l.segments[i]) != nil || place.To == 0 {
		return false
	}
	content, ok := place.Segment.Memory(place)
	if !ok {
		file, err := im.files.UseByName(place.Segment.File, disk.ReadOnly)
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
