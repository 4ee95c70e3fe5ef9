package image

import "github.com/trellismq/trellis/storage-drivers/file/segment"

// A record that is removed without erasing leaves remnants: in its segment while that has other records, and then in
// the spare file, whose next segment overwrites only a part of it. An erase that begins below the first record of a log
// asks for these to go too. The next capture does that.

// noteRemnants is called before a log's records from a sequence on are erased.
func (im *Image) noteRemnants(l *log, from uint64) {
	if from < l.first() || l.records == 0 {
		l.remnants = true
		im.remnants = true
	}
}

// clearRemnants gives up all files that are not in use, and has the first segments of the erased logs rewritten. It
// returns the segments whose files must be cut. A log with a placement under way is left to the next capture.
func (im *Image) clearRemnants() (uncut []*segment.Segment) {
	im.remnants = false
	im.files.DiscardSpares()
	for _, l := range im.logs {
		if l.placing {
			im.remnants = true
			continue
		}
		if l.remnants && len(l.segments) > 0 && !l.segments[0].Lost {
			l.segments[0].Tainted = true
			im.untidy = true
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
	for s := range im.leaving {
		im.files.Spend(s.File)
	}
	for _, file := range im.retired {
		im.files.Spend(file)
	}
	return uncut
}

// cutFiles truncates the files that clearRemnants has found. The capture must be durable: a replay from the one before
// may read placed records from behind the end of a segment.
func (c *Capture) cutFiles() error {
	for _, s := range c.uncut {
		if err := s.Cut(c.image.files); err != nil {
			return err
		}
	}
	return nil
}
