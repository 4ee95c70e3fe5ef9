package file

import (
	"errors"
	"slices"

	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
)

const (
	// minOutOfLineBytes is how many bytes a group must append to a log for these records to be written only to the
	// log's segment, and not to the journal. Below it, a second sync costs more than writing them twice.
	minOutOfLineBytes = 256 << 10
	// minOutOfLineRecord is the least average size of such records. Smaller ones would halve the bytes written without
	// being faster: each group would wait for its segment files to grow, and not only for the journal.
	minOutOfLineRecord = 1 << 10
	// maxOutOfLineFiles limits the out-of-line records written since the last checkpoint, in multiples of the journal
	// file size, because recovery reads them again. Above it they go through the journal like all others.
	maxOutOfLineFiles = 3
)

var writeOnce = fastpath.Enabled("write-once")

// writeOutOfLine starts to write the large appends of a group to their segments, and leaves the frames for the journal
// in g.journalBuf. It reports false if there are none. The caller holds the commit lock.
func (s *Store) writeOutOfLine(im *image.Image, g *group) (bool, error) {
	least := int(min(minOutOfLineBytes, s.segment/32))
	if !writeOnce || g.large < least || s.outOfLineBytes.Load() > maxOutOfLineFiles*s.journal {
		return false, nil
	}
	if g.journalBuf == nil {
		g.journalBuf = make([]byte, journal.HeaderSize, journal.Page)
	}
	var placed image.Placed
	var err error
	frames, header := g.buf[journal.HeaderSize:], g.journalBuf[:journal.HeaderSize]
	g.journalBuf, placed, err = im.Place(frames, g.batches, least, header, g.durable && s.always)
	s.extents = placed.Rows
	g.outOfLine = int64(placed.Bytes)
	return placed.Rows != nil, err
}

// awaitExtents waits for the writes that writeOutOfLine started.
func (s *Store) awaitExtents() error {
	if s.extents == nil {
		return nil
	}
	files, err := s.extents.End()
	s.extents = nil
	for _, file := range files {
		if slices.Contains(s.unsyncedFiles, file) {
			err = errors.Join(err, s.files.Done(file))
		} else {
			s.unsyncedFiles = append(s.unsyncedFiles, file)
		}
	}
	return errors.Join(err, s.dropFreedFiles())
}

// dropFreedFiles forgets the unsynced files that a checkpoint has freed. No replay reads them any more, so they are
// never synced. The caller holds the commit lock.
func (s *Store) dropFreedFiles() (err error) {
	if len(s.unsyncedFiles) > 0 {
		s.unsyncedFiles, err = s.files.DoneIfRecycled(s.unsyncedFiles)
	}
	return err
}

// countLarge adds the bytes of a batch to g.large if its records are large.
func (s *Store) countLarge(g *group, batch *storage.Batch, bytes int) {
	records := 0
	for i := range batch.Ops {
		records += len(batch.Ops[i].Records)
	}
	if least := int(min(minOutOfLineRecord, s.segment>>16)); records > 0 && bytes/records >= least {
		g.large += bytes
	}
}

// syncOutOfLine makes the out-of-line records durable. It is part of each journal sync, because the journal's groups
// refer to them.
func (s *Store) syncOutOfLine() error {
	if err := errors.Join(s.awaitExtents(), s.dropFreedFiles()); err != nil || len(s.unsyncedFiles) == 0 {
		return err
	}
	err := s.files.Settle(s.unsyncedFiles)
	clear(s.unsyncedFiles)
	s.unsyncedFiles = s.unsyncedFiles[:0]
	return err
}

// releaseOutOfLine syncs the journal if files with out-of-line records wait for that. Until then they are in use and
// cannot be removed; with sync: interval that may be minutes. The caller holds the commit lock.
func (s *Store) releaseOutOfLine() error {
	if err := s.dropFreedFiles(); err != nil {
		return err
	}
	if len(s.unsyncedFiles) == 0 && !s.syncsOutOfLine.Load() {
		return nil
	}
	return s.ring.Sync()
}
