package file

import (
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
)

// scrubInterval is the least time between two rotations for erasures. Each costs syncs, and the journal grows anew.
const scrubInterval = time.Second

// scrubber knows when the journal must be cleared of erased records. The commit lock guards it.
type scrubber struct {
	isDue bool      // the current file may hold an erased record
	last  time.Time // of the latest attempt to leave such a file
}

// scrubIfDue begins to clear the journal, unless it has just done so. The caller holds the commit lock.
func (s *Store) scrubIfDue(im *image.Image) error {
	if !s.scrubber.isDue || time.Since(s.scrubber.last) < scrubInterval {
		return nil
	}
	s.scrubber.last = time.Now()
	defer s.needCheckpoint()
	return s.leaveTaintedJournal(im)
}

// leaveTaintedJournal rotates to a clean file, so that the next checkpoint releases and scrubs all others.
func (s *Store) leaveTaintedJournal(im *image.Image) error {
	if err := s.releaseOutOfLine(); err != nil {
		return err
	}
	s.ring.Taint()
	rotated, err := s.rotate(im)
	s.scrubber.isDue = !rotated
	return err
}
