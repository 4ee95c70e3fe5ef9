package image

import (
	"encoding/binary"
	"slices"

	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

// A segment file takes at least 8 KiB and a sync at each checkpoint that finds it changed. In a store with thousands of
// small logs that outweighs the data. There, an open segment that has no file yet and few live records is inline: it
// stays in memory, and each checkpoint has its records.
//
// The checkpoint needs no new notation for that. It lists the segment as lost, with file 0, and each of its records as
// repaired. A program that does not know inline segments reads them correctly, and moves them to a file.

const (
	// maxInline is the size of the largest inline segment. Above it a file is smaller than two copies in checkpoints.
	maxInline = 8 << 10
	// inlineBudget is how many bytes of inline records a checkpoint has at most.
	inlineBudget = 16 << 20
)

// inlines reports whether records of a log that need the given bytes may be inline.
func (im *Image) inlines(l *log, needed int64) bool {
	from := im.settings.InlineFrom
	return from > 0 && len(im.logs) >= from && len(l.patches) == 0 && len(l.damage) == 0 &&
		needed <= min(maxInline, int64(im.settings.SegmentSize)/4)
}

// chooseInline selects the segments whose records go into the current capture.
func (im *Image) chooseInline() map[*segment.Segment]bool {
	im.inlined = 0
	im.inlineStale = false
	chosen := make(map[*segment.Segment]bool)
	for s := range im.dirty {
		if s.File != 0 || s.Sealed {
			continue
		}
		if needed := s.Needed(); im.inlined+needed <= inlineBudget && im.inlines(im.logs[s.Log], needed) {
			chosen[s] = true
			im.inlined += needed
		}
	}
	return chosen
}

// appendInline appends the records of the last segment as repaired ones, and returns the segments as the checkpoint
// lists them.
func appendInline(b []byte, segments []*segment.Segment) ([]byte, []*segment.Segment) {
	last := len(segments) - 1
	s := segments[last]
	b = binary.AppendUvarint(b, uint64(s.Count()))
	if s.Count() == 0 {
		return b, segments[:last]
	}
	s.Ascend(0, func(p segment.Place) bool {
		record, _ := s.Memory(p) // a segment without a file has all records in memory
		b = appendBytes(binary.AppendUvarint(b, p.Seq), record)
		frame.Salt(b[len(b)-len(record):], s.Salt())
		return true
	})
	listed := *s
	listed.Sealed = true
	listed.Lost = true
	return b, slices.Replace(segments, last, last+1, &listed)
}

// loadInline builds an open in-memory segment from one that the checkpoint lists without a file.
func (im *Image) loadInline(l *log, listed *segment.Segment) error {
	s := segment.New(segment.Head{Store: im.settings.Store, Log: l.id, Life: newGeneration()}, im.settings.SegmentSize)
	whole := listed.Ascend(0, func(p segment.Place) bool {
		record := l.patches[p.Seq]
		if size, ok := frame.RecordSize(record); !ok || size != len(record) {
			return false
		}
		s.Add(p.Seq, record)
		delete(l.patches, p.Seq)
		return true
	})
	if !whole || s.Count() == 0 {
		return errCheckpoint
	}
	l.segments = append(l.segments, s)
	l.records += uint64(s.Count())
	l.size += s.Bytes()
	l.inlined = true
	im.inlined += s.Needed()
	im.grown(l, s, 0)
	return nil
}
