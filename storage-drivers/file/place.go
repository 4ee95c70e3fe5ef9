package file

import (
	"errors"
	"slices"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/image"
	"github.com/trellismq/trellis/storage-drivers/file/journal"
)

const (
	// placeSize is how many bytes a group must append to a log for these to be written to its segment at once, and nowhere else. Below it a
	// second sync costs more than writing twice.
	placeSize = 256 << 10
	// placeRecord is how large these must be on average. With smaller ones the disk has half as much to write, and is no faster: each group waits
	// for the files of its logs to grow, and not for the journal alone.
	placeRecord = 1 << 10
	// maxBehind is how many files of the journal the placed records may take that came after the last checkpoint. They are read again after a crash, and
	// above it they wait for a checkpoint in the journal, like all others.
	maxBehind = 3
)

var writeOnce = fastpath.Enabled("write-once")

// place writes large rows of records into their segments, and leaves in g.rest what the journal needs of the group then. It reports false if there are none. The
// caller has the role.
func (s *Store) place(im *image.Image, g *group) (bool, error) {
	least := int(min(placeSize, s.segment/32))
	if !writeOnce || g.large < least || s.behind.Load() > maxBehind*s.journal {
		return false, nil
	}
	if g.rest == nil {
		g.rest = make([]byte, journal.HeaderSize, journal.Page)
	}
	var placed image.Placed
	var err error
	g.rest, placed, err = im.Place(g.buf[journal.HeaderSize:], g.batches, least, g.rest[:journal.HeaderSize], g.durable && s.always)
	s.placing = placed.Rows
	g.placed = int64(placed.Bytes)
	return placed.Rows != nil, err
}

// landed waits until what place began to write is written.
func (s *Store) landed() error {
	if s.placing == nil {
		return nil
	}
	files, err := s.placing.End()
	s.placing = nil
	for _, file := range files {
		if slices.Contains(s.loose, file) {
			err = errors.Join(err, s.files.Done(file))
		} else {
			s.loose = append(s.loose, file)
		}
	}
	return err
}

// weigh counts a batch that takes so many bytes in a group, if its records are large.
func (s *Store) weigh(g *group, batch *storage.Batch, bytes int) {
	records := 0
	for i := range batch.Ops {
		records += len(batch.Ops[i].Records)
	}
	if least := int(min(placeRecord, s.segment>>16)); records > 0 && bytes/records >= least {
		g.large += bytes
	}
}

// settlePlaced makes durable what place wrote. It belongs to each sync of the journal, whose groups tell of it.
func (s *Store) settlePlaced() error {
	if err := s.landed(); err != nil || len(s.loose) == 0 {
		return err
	}
	err := s.files.Settle(s.loose)
	clear(s.loose)
	s.loose = s.loose[:0]
	return err
}

// releasePlaced syncs the journal if files with placed records wait for that. Until then they are in use, and cannot be
// removed; with sync: interval that may be minutes. The caller has the role.
func (s *Store) releasePlaced() error {
	if len(s.loose) == 0 {
		return nil
	}
	return s.ring.Sync()
}
