package image

import (
	"context"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/frame"
	"github.com/trellismq/trellis/storage-drivers/file/segment"
)

// compactChunk is how much of a segment that is written anew is in memory.
const compactChunk = 1 << 20

// Compact writes segments of a log anew as one: a segment that is mostly holes, has records that were put back or are to be overwritten, or is to be
// compressed; or two that are small. It reports whether it found any. Their files are free after the next capture. An error changes nothing.
func (im *Image) Compact(ctx context.Context) (bool, error) {
	c := im.candidates()
	if c == nil {
		return false, nil
	}
	fresh, err := im.rewrite(ctx, c)
	if err != nil {
		im.files.Recycle([]uint64{fresh.File})
		return true, err
	}
	im.replace(c, fresh)
	return true, nil
}

// Untidy tells, once, that Compact has something to do which should not wait until more is written.
func (im *Image) Untidy() bool {
	im.mu.Lock()
	defer im.mu.Unlock()
	untidy := im.untidy
	im.untidy = false
	return untidy
}

func (im *Image) compresses(l *log) bool { return im.settings.Compress || l.compress }

// overdue tells whether a complete segment is to be written anew whatever it holds.
func (im *Image) overdue(l *log, s *segment.Segment) bool {
	return s.Tainted || im.compresses(l) && !s.Packed()
}

// compaction is segments of a log that are being written anew.
type compaction struct {
	log    *log
	old    []*segment.Segment
	pack   bool
	erased uint64 // as the image had it at the beginning
}

// candidates finds segments to write anew. Those with damage are left alone: they may be of use to
// whoever repairs them.
func (im *Image) candidates() *compaction {
	im.mu.RLock()
	defer im.mu.RUnlock()
	if im.over() {
		return nil
	}
	for _, l := range im.logs {
		patched := l.patched()
		for i, s := range l.segments {
			if !l.movable(s) {
				continue
			}
			if s.Sparse() || im.overdue(l, s) || patched.touches(span(s)) {
				return &compaction{l, []*segment.Segment{s}, im.compresses(l), im.erased}
			}
			if i > 0 && s.Small() && l.segments[i-1].Small() && l.movable(l.segments[i-1]) {
				return &compaction{l, []*segment.Segment{l.segments[i-1], s}, im.compresses(l), im.erased}
			}
		}
	}
	return nil
}

// patched is where records were put back.
func (l *log) patched() ranges {
	var set ranges
	for seq := range l.patches {
		set = set.add(storage.Range{First: seq, Last: seq})
	}
	return set
}

// span is from the first record of a segment that lives to the last.
func span(s *segment.Segment) storage.Range {
	first, _ := s.First()
	return storage.Range{First: first, Last: s.Last()}
}

// movable tells whether a segment is complete and without damage.
func (l *log) movable(s *segment.Segment) bool {
	return s.Sealed && s.Count() > 0 && s.Tail() == 0 && !l.damage.touches(span(s))
}

// rewrite copies the records of segments that live into a new one, which nobody sees yet.
func (im *Image) rewrite(ctx context.Context, c *compaction) (*segment.Segment, error) {
	l, old := c.log, c.old
	head := segment.Head{Store: im.settings.Store, Log: l.id, File: im.files.Take(), Life: newLife()}
	fresh := segment.New(head, im.settings.SegmentSize)
	if c.pack {
		fresh = segment.NewPacked(head, im.settings.SegmentSize)
	}
	im.mu.RLock()
	first, last := span(old[0]).First, span(old[len(old)-1]).Last
	im.mu.RUnlock()
	var f storage.Frame
	var record []byte
	q := storage.Query{Log: l.id, From: first, To: last, Fields: storage.AllFields}
	for f.More = true; f.More; q.From = f.Next {
		if err := ctx.Err(); err != nil {
			return fresh, err
		}
		if err := im.Read(&q, &f); err != nil {
			return fresh, err
		}
		for i := range f.Records {
			record = frame.AppendRecord(record[:0], &f.Records[i])
			fresh.Add(f.Records[i].Seq, record)
		}
		if fresh.Tail() >= compactChunk || c.pack && !f.More { // no record shares a piece with the index, which is made anew from them if it is damaged
			if err := im.writeOut(fresh); err != nil {
				return fresh, err
			}
		}
	}
	fresh.Seal()
	return fresh, im.writeOut(fresh)
}

// writeOut writes what a segment that nobody else sees holds in memory.
func (im *Image) writeOut(s *segment.Segment) error {
	if s.Packed() {
		return s.Pack(im.files)
	}
	write := s.Begin()
	if err := write.Run(im.files); err != nil {
		return err
	}
	write.End()
	return nil
}

// replace puts a segment in the place of those that it was made from, if they are still there, without what was removed
// from them meanwhile. What lives in them has not changed.
func (im *Image) replace(c *compaction, fresh *segment.Segment) {
	l, old := c.log, c.old
	im.mu.Lock()
	defer im.mu.Unlock()
	at := slices.Index(l.segments, old[0])
	if at < 0 || im.logs[l.id] != l || at+len(old) > len(l.segments) || !slices.Equal(l.segments[at:at+len(old)], old) {
		im.retire(fresh)
		return
	}
	var gone []uint64
	fresh.Ascend(0, func(p segment.Place) bool {
		if !slices.ContainsFunc(old, func(s *segment.Segment) bool { _, ok := s.Find(p.Seq); return ok }) {
			gone = append(gone, p.Seq)
		}
		return true
	})
	var erase func(segment.Place)
	if im.erased != c.erased { // perhaps one of them
		erase = im.erase
	}
	for _, seq := range gone {
		fresh.Remove(seq, seq, erase)
	}
	fresh.RemoveAfter(old[len(old)-1].Last()) // the log may have been truncated, and have these sequences again
	fresh.Ascend(0, func(p segment.Place) bool {
		delete(l.patches, p.Seq)
		return true
	})
	im.uncount(l)
	for _, s := range old {
		l.records, l.size = l.records-uint64(s.Count()), l.size-s.Bytes()
		if c.pack {
			im.files.Spend(s.File)
		}
		im.retire(s)
	}
	l.records, l.size = l.records+uint64(fresh.Count()), l.size+fresh.Bytes()
	l.segments = slices.Replace(l.segments, at, at+len(old), fresh)
	im.recount(l)
	im.sweep(l)
}
