package checkpoint

import (
	"cmp"
	"slices"
	"sort"

	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/sdk/storage"
)

// MaxExtentBytesPerMessage is an upper estimate of what a message adds to the records of an extent.
const MaxExtentBytesPerMessage = 32

const (
	// extentsPerStream makes the extents that are written during upkeep grow with the stream, so that their number
	// stays small, and the rows that wait for one are a small part of it.
	extentsPerStream = 16
	// An extent is written again at once if it has a tombstone for so many messages that are left.
	messagesPerTombstone = 3
	// It is written again during upkeep if it has this fraction of Tuning.MinExtent in tombstones. A restart must read
	// the pages that have one.
	tombstonesPerMinExtent = 256
)

// ExtentDue reports whether an extent should be written.
func (l *Log) ExtentDue(s Stream, t *Tuning, o Occasion) bool {
	x := s.Index
	rewrite := len(l.urgent) > 0 || o == Upkeep && len(l.postponed) > 0
	return rewrite || l.pagedTo < x.PagedTo() || newMessages(x, t, o) > 0
}

// newMessages returns how many messages should go into a new extent.
func newMessages(x *index.Index, t *Tuning, o Occasion) uint64 {
	least := t.MaxExtent
	switch o {
	case Upkeep:
		least = min(max(x.Len()/extentsPerStream, t.MinExtent), t.MaxExtent)
	case Restart:
		least = t.MinExtent
	}
	unpaged := x.Len() - x.Paged()
	if unpaged < least+t.MinExtent || x.Len() < t.MinPerSubject*uint64(x.NumSubjects()) {
		return 0
	}
	return min(unpaged-t.MinExtent, t.MaxExtent)
}

// NextExtent returns the range of the extent to write now, or zeros.
func (l *Log) NextExtent(s Stream, t *Tuning, o Occasion) (first, last uint64) {
	x := s.Index
	if l.pagedTo < x.PagedTo() { // the stream has moved, and the pages are in its former store
		return l.pagedTo + 1, x.ExtentEnd(l.pagedTo + 1)
	}
	if n := newMessages(x, t, o); n > 0 {
		return l.pagedTo + 1, x.NthBefore(s.Last+1, x.Len()-x.Paged()-n+1, nil)
	}
	switch {
	case len(l.urgent) > 0:
		return l.withNeighbours(l.urgent[0], t)
	case o == Upkeep && len(l.postponed) > 0:
		return l.withNeighbours(l.postponed[0], t)
	}
	return 0, 0
}

// withNeighbours returns the range of an extent and of those around it that fit into half of the largest one.
func (l *Log) withNeighbours(x *extent, t *Tuning) (first, last uint64) {
	from := l.extentAt(x.First)
	to, messages := from, x.Len()
	for from > 0 && messages+l.extents[from-1].Len() <= t.MaxExtent/2 {
		from--
		messages += l.extents[from].Len()
	}
	for to+1 < len(l.extents) && messages+l.extents[to+1].Len() <= t.MaxExtent/2 {
		to++
		messages += l.extents[to].Len()
	}
	return l.extents[from].First, l.extents[to].Last
}

// extentAt returns the position of the first extent that ends at or above seq.
func (l *Log) extentAt(seq uint64) int {
	return sort.Search(len(l.extents), func(i int) bool { return l.extents[i].Last >= seq })
}

// dropPagedChunks forgets the chunks whose messages are all in extents, and returns their number.
func (l *Log) dropPagedChunks() int {
	n := sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].last > l.pagedTo })
	l.chunks = slices.Delete(l.chunks, 0, n)
	return n
}

// reviewExtents drops the extents that have lost all messages, and queues those that should be written again.
func (e *encoder) reviewExtents() {
	for _, changed := range e.stream.Index.TakeChanged() {
		at := e.extentAt(changed.First)
		if at == len(e.extents) || e.extents[at].Extent != changed {
			continue
		}
		x, tombstones := e.extents[at], changed.NumTombstones()
		switch {
		case x.Len() == 0:
			e.dropExtents(at, at+1)
			e.put(sectionExtent, x.First, x.Last, 0, 0)
		case !x.isUrgent && (x.Damaged() || tombstones*messagesPerTombstone > x.Len()):
			x.isUrgent = true
			e.urgent = append(e.urgent, x)
		case !x.isPostponed && tombstones > e.tuning.MinExtent/tombstonesPerMinExtent:
			x.isPostponed = true
			e.postponed = append(e.postponed, x)
		}
	}
}

// dropExtents removes the extents at the positions [from, to), with their records.
func (e *encoder) dropExtents(from, to int) {
	for _, x := range e.extents[from:to] {
		e.update.Remove = append(e.update.Remove, x.records)
		is := func(other *extent) bool { return other == x }
		if x.isUrgent {
			e.urgent = slices.DeleteFunc(e.urgent, is)
		}
		if x.isPostponed {
			e.postponed = slices.DeleteFunc(e.postponed, is)
		}
	}
	e.extents = slices.Delete(e.extents, from, to)
}

// writeExtent writes the messages of a range as an extent, in place of the extents or chunks that have them.
func (e *encoder) writeExtent(first, last uint64) {
	x := &extent{store: e.stream.Store}
	layout := index.Layout{PageMessages: e.tuning.PageMessages, Prefix: recordOfExtent}
	var encoded index.Encoded
	x.Extent, encoded = e.stream.Index.PageOut(first, last, layout, x)
	if x.Extent == nil {
		return
	}
	at := e.extentAt(first)
	e.dropExtents(at, e.extentAt(last+1))
	e.pagedTo, e.covered = max(e.pagedTo, last), max(e.covered, last)
	e.dropPagedChunks()
	if x.Len() == 0 {
		e.put(sectionExtent, first, last, 0, 0)
		return
	}
	x.records.First = e.lastRecord + 1
	for _, payload := range encoded.Records {
		e.lastRecord++
		e.written += uint64(len(payload))
		e.update.Extent = append(e.update.Extent, storage.Record{Seq: e.lastRecord, Payload: payload})
	}
	x.records.Last = e.lastRecord
	x.unwritten.Store(&encoded.Records)
	e.update.Written = func() { x.unwritten.Store(nil) }
	e.here = e.next()
	e.extents = slices.Insert(e.extents, at, x)
	e.saveNames(slices.Values(encoded.Subjects))
	e.listExtent(x)
}

// listExtent writes the entry of an extent, and its tombstones.
func (e *encoder) listExtent(x *extent) {
	e.put(sectionExtent, x.First, x.Last, x.records.First, x.records.Last-x.records.First)
	var removed []storage.Range
	for seq := range x.Tombstones() {
		removed = appendRange(removed, storage.Range{First: seq, Last: seq})
	}
	e.removals(removed)
	x.location = e.here
}

// appendRange adds a range that starts at or above the last one of a list, and joins the two if they touch.
func appendRange(ranges []storage.Range, r storage.Range) []storage.Range {
	if last := len(ranges) - 1; last >= 0 && r.First <= ranges[last].Last+1 {
		ranges[last].Last = max(ranges[last].Last, r.Last)
		return ranges
	}
	return append(ranges, r)
}

// trim completes the update with the removal of the obsolete records from oldStart on. Those of the extents stay where
// they were written.
func (e *encoder) trim(oldStart uint64) {
	u, start := &e.update, e.start.record
	if start == oldStart && len(u.Remove) == 0 {
		return
	}
	byFirst := func(a, b storage.Range) int { return cmp.Compare(a.First, b.First) }
	live := []storage.Range{{First: start, Last: storage.MaxSequence}}
	for _, x := range e.extents {
		live = append(live, x.records)
	}
	slices.SortFunc(live, byFirst)
	u.TruncateBefore = live[0].First
	obsolete, next := u.Remove, max(oldStart, live[0].First)
	for _, r := range live {
		if r.First > next {
			obsolete = append(obsolete, storage.Range{First: next, Last: r.First - 1})
		}
		next = max(next, r.Last+1)
	}
	slices.SortFunc(obsolete, byFirst)
	u.Remove = nil
	for _, r := range obsolete {
		if r.Last >= u.TruncateBefore {
			u.Remove = appendRange(u.Remove, r)
		}
	}
}
