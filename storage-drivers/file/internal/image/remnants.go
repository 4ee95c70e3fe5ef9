package image

import "github.com/trellismq/trellis/storage-drivers/file/internal/segment"

// A record that is removed without erasing leaves remnants: in its segment while that has other records, and then in
// the spare file, whose next segment overwrites only a part of it. A compaction leaves such a copy of a live record. So
// each erase asks for the spare files to be cleared, and one that begins below the first record of a log also for its
// first segment. The next capture does that.

// noteRemnants is called before a log's records from a sequence on are erased.
func (im *Image) noteRemnants(l *log, from uint64) {
	if from < l.first() || l.records == 0 {
		l.remnants = true
	}
	im.remnants = true
}

// clearRemnants discards all files that are not in use, and schedules the first segments of the erased logs for
// rewriting. It returns the segments whose files must be truncated. A log with out-of-line writes in flight is left to
// the next capture.
func (im *Image) clearRemnants() (uncut []*segment.Segment) {
	im.remnants = false
	im.files.DiscardSpares()
	for _, l := range im.logs {
		if l.reserved {
			im.remnants = true
			continue
		}
		if l.remnants && len(l.segments) > 0 && !l.segments[0].Lost {
			l.segments[0].Tainted = true
			im.compactionDue = true
		}
		l.remnants = false
		if s := l.open(); s != nil && (s.Tainted || s.Uncut(im.files)) {
			im.seal(l, s, s.Tail())
		}
		for _, s := range l.segments {
			if !s.Lost && s.Uncut(im.files) {
				uncut = append(uncut, s)
			}
		}
	}
	for s := range im.retiring {
		im.files.Spend(s.File)
	}
	for _, file := range im.retired {
		im.files.Spend(file)
	}
	return uncut
}

// cutFiles truncates the files that clearRemnants has found. The capture must be durable: a replay from the previous
// one may read out-of-line records beyond the end of a segment.
func (c *Capture) cutFiles() error {
	for _, s := range c.uncut {
		if err := s.Cut(c.image.files); err != nil {
			return err
		}
	}
	return nil
}
