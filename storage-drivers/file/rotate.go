package file

import (
	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
)

// The journal shrinks in three steps: it rotates to a short file, a checkpoint releases the long one, and Trim removes
// or truncates that. One free file always stays, so that the store can begin an epoch on a full disk.

// journalIsLong reports whether the current file is worth a rotation. The caller holds the commit lock.
func (s *Store) journalIsLong() bool { return s.ring.Length() > 2*s.thresholds.RestingJournal }

// trimJournal truncates the free files that are longer than a limit allows.
func (s *Store) trimJournal(b budget) { s.ring.Trim(journal.MaxFiles, b.journal+b.journal/4) }

// rotateIfWanted rotates the journal if that was requested. The caller holds the commit lock. The maintainer requests
// it with a flag and must not wait for the lock, whose holder may be waiting for a checkpoint.
func (s *Store) rotateIfWanted(im *image.Image) error {
	if !s.rotationWanted.Load() {
		return nil
	}
	overLimit := s.ring.Length() > 2*s.effective.journal // a writer may wait for that space
	background := !s.always && !overLimit
	if background && s.journalIsLong() && !s.ring.PrepareRotation() {
		return nil
	}
	defer s.rotationWanted.Store(false)
	if !background {
		if err := s.releaseOutOfLine(); err != nil {
			return err
		}
	} else if len(s.unsyncedFiles) > 0 {
		s.syncSoon()
	}
	if !s.journalIsLong() && !overLimit {
		return nil
	}
	rotated, err := s.rotate(im)
	if rotated {
		s.syncSoon()
		s.rotated.Store(true)
		s.needCheckpoint()
	}
	return err
}

// rotate switches to another journal file, if one is available, and makes the next checkpoint point to it.
func (s *Store) rotate(im *image.Image) (bool, error) {
	rotated, err := s.ring.Rotate()
	if !rotated || err != nil {
		return false, err
	}
	im.Begin(im.Mark().Epoch, s.ring.Position())
	return true, nil
}
