package image

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

// compactChunk is how many bytes of a new segment a compaction buffers.
const compactChunk = 1 << 20

// compaction copies the live records of adjacent segments of a log into one.
//
// Nothing on disk refers to the copy before the next checkpoint, which syncs it first. The old files stay as they are
// until that checkpoint is durable. So a crash at any point leaves either the old segments or the new one.
type compaction struct {
	log    *log
	old    []*segment.Segment
	inline bool  // the copy stays in memory
	needed int64 // bytes to copy
	waste  int64 // bytes to reclaim

	// Set by prepare.
	compress bool
	erased   uint64 // Image.erased when the copy began
	records  int
}

func (c *compaction) add(s *segment.Segment, waste int64) {
	c.old = append(c.old, s)
	c.needed += s.Needed()
	c.waste += waste
}

// yield returns the bytes reclaimed per byte copied.
func (c *compaction) yield() float64 { return float64(c.waste) / float64(c.needed+segment.Page) }

// Compact runs one routine compaction, and reports whether it found any. The old files are free after the next capture.
// An error changes nothing.
func (im *Image) Compact(ctx context.Context) (bool, error) {
	done, err := im.Plan(Routine).Run(ctx, 0, math.MaxInt64, func() bool { return false })
	return done || err != nil, err
}

// Untidy reports, once, that a routine plan has work that should not wait for further writes.
func (im *Image) Untidy() bool {
	im.mu.Lock()
	defer im.mu.Unlock()
	compactionDue := im.compactionDue
	im.compactionDue = false
	return compactionDue
}

// Run runs the next compactions: at least one, and more while they fit into budget bytes and interrupt returns false.
// It drops those that need more than room bytes of new files, and those that fail. It reports whether it replaced any
// segment, whose file is free after the next capture, and the first error.
func (p *Plan) Run(ctx context.Context, budget, room int64, interrupt func() bool) (replaced bool, err error) {
	for used := int64(0); !p.Empty() && ctx.Err() == nil; p.jobs = p.jobs[1:] {
		c := p.jobs[0]
		size := c.needed + 2*segment.Page
		if used > 0 && (used+size > min(budget, room) || interrupt()) {
			break
		}
		if size > room && !c.inline || !p.image.prepare(c) {
			continue
		}
		used += size
		fresh, failed := p.image.rewrite(ctx, c)
		if failed == nil {
			replaced = p.image.replace(c, fresh) || replaced
			continue
		}
		if fresh.File != 0 {
			p.image.files.Spend(fresh.File)
			p.image.files.Recycle([]uint64{fresh.File})
		}
		if !errors.Is(failed, storage.ErrNoLog) { // otherwise the log was dropped meanwhile
			err = cmp.Or(err, failed)
		}
	}
	return replaced, err
}

// locate returns the index of the old segments in their log, or -1 if one of them is gone.
func (im *Image) locate(c *compaction) int {
	l := c.log
	at := slices.Index(l.segments, c.old[0])
	if at < 0 || im.logs[l.id] != l || at+len(c.old) > len(l.segments) ||
		!slices.Equal(l.segments[at:at+len(c.old)], c.old) {
		return -1
	}
	return at
}

// prepare reports whether a compaction is still possible, and seals its last segment if that is open.
func (im *Image) prepare(c *compaction) bool {
	im.mu.Lock()
	defer im.mu.Unlock()
	last := c.old[len(c.old)-1]
	if im.stopped() || im.locate(c) < 0 || last.Count() == 0 || !last.Sealed && c.log.reserved {
		return false
	}
	if !last.Sealed {
		before := last.Tail()
		last.Seal()
		im.grown(c.log, last, before)
	}
	c.compress = im.compresses(c.log) && !c.inline
	c.erased = im.erased
	for _, s := range c.old {
		c.records += s.Count()
	}
	return true
}

// rewrite copies the live records into a new segment, which is not visible to readers yet.
func (im *Image) rewrite(ctx context.Context, c *compaction) (*segment.Segment, error) {
	im.mu.RLock()
	first, last := span(c.old[0]).First, span(c.old[len(c.old)-1]).Last
	capacity := im.settings.SegmentSize
	im.mu.RUnlock()
	head := segment.Head{Store: im.settings.Store, Log: c.log.id, Life: newGeneration()}
	switch {
	case c.inline:
	case c.needed < int64(capacity)/4:
		head.File = im.files.TakeNew()
	default:
		head.File = im.files.Take()
	}
	fresh := segment.New(head, capacity)
	if c.compress {
		fresh = segment.NewPacked(head, capacity)
	}
	var f storage.Frame
	var record []byte
	q := storage.Query{Log: c.log.id, From: first, To: last, Fields: storage.AllFields}
	// If the first or the last segment has been emptied meanwhile, the range is wrong, and replace discards the copy.
	for f.More = first > 0 && last > 0; f.More; q.From = f.Next {
		if err := ctx.Err(); err != nil {
			return fresh, err
		}
		if err := im.readOnce(&q, &f); err != nil {
			return fresh, err
		}
		for i := range f.Records {
			record = frame.AppendRecord(record[:0], &f.Records[i])
			fresh.Add(f.Records[i].Seq, record)
		}
		// No record shares a compressed block with the index, which is rebuilt from the records if it is damaged.
		if !c.inline && (fresh.Tail() >= compactChunk || c.compress && !f.More) {
			if err := im.writeOut(fresh); err != nil {
				return fresh, err
			}
		}
	}
	if c.inline {
		return fresh, nil
	}
	fresh.Seal()
	if err := im.writeOut(fresh); err != nil {
		return fresh, err
	}
	return fresh, fresh.Cut(im.files)
}

// writeOut writes the buffer of a segment that is not visible to other goroutines.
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

// replace substitutes a copy for the old segments, without the records that were removed from them meanwhile. If one of
// the old segments is gone, it retires the copy and reports false.
func (im *Image) replace(c *compaction, fresh *segment.Segment) bool {
	l, old := c.log, c.old
	im.mu.Lock()
	defer im.mu.Unlock()
	at := im.locate(c)
	if c.inline {
		if at >= 0 && at+len(old) < len(l.segments) {
			fresh.Seal() // records were appended meanwhile, and only the last segment may be open
		}
		im.grown(l, fresh, 0)
	}
	if at < 0 || !im.catchUp(c, fresh) {
		im.retire(fresh)
		return false
	}
	if len(l.patches) > 0 {
		fresh.Ascend(0, func(p segment.Place) bool {
			delete(l.patches, p.Seq)
			return true
		})
	}
	im.uncount(l)
	for _, s := range old {
		l.records -= uint64(s.Count())
		l.size -= s.Bytes()
		if c.compress && s.File != 0 {
			im.files.Spend(s.File)
		}
		im.retire(s)
	}
	fresh.PageOut(im.files)
	l.records += uint64(fresh.Count())
	l.size += fresh.Bytes()
	l.segments = slices.Replace(l.segments, at, at+len(old), fresh)
	im.recount(l)
	im.sweep(l)
	return true
}

// catchUp removes from a copy the records that were removed from the old segments during the copying. It reports
// whether the copy has all their live records.
func (im *Image) catchUp(c *compaction, fresh *segment.Segment) bool {
	records := 0
	for _, s := range c.old {
		records += s.Count()
	}
	if records == c.records && records == fresh.Count() {
		return true // sealed segments only lose records
	}
	var gone []uint64
	old := c.old
	fresh.Ascend(0, func(p segment.Place) bool {
		for len(old) > 1 && old[0].Last() < p.Seq {
			old = old[1:]
		}
		if _, ok := old[0].Find(p.Seq); !ok {
			gone = append(gone, p.Seq)
		}
		return true
	})
	var erase func(segment.Place)
	if im.erased != c.erased { // the erased record may be among them
		erase = im.erase
	}
	for _, seq := range gone {
		fresh.Remove(seq, seq, erase)
	}
	fresh.RemoveAfter(c.old[len(c.old)-1].Last()) // these sequences may have been reused after a truncation
	return fresh.Count() == records
}
