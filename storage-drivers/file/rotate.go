package file

import (
	"github.com/trellismq/trellis/storage-drivers/file/image"
	"github.com/trellismq/trellis/storage-drivers/file/journal"
)

// The journal shrinks in three steps: it rotates to a short file, a checkpoint releases the long one, and Trim removes
// or truncates that. One free file always stays, so that the store can begin an epoch on a full disk.

// journalIsLong tells whether the current file is worth a rotation. The caller has the role.
func (s *Store) journalIsLong() bool { return s.ring.Length() > 2*s.thresholds.RestingJournal }

// trimJournal truncates the free files that are longer than a limit allows.
func (s *Store) trimJournal(b budget) { s.ring.Trim(journal.MaxFiles, b.journal+b.journal/4) }

// rotateIfWanted rotates the journal if that was asked for. The caller has the role. The keeper asks by a flag, since
// it must not wait for the role: whoever has that may be waiting for a checkpoint.
func (s *Store) rotateIfWanted(im *image.Image) error {
	if !s.rotationWanted.Load() {
		return nil
	}
	defer s.rotationWanted.Store(false)
	if err := s.releasePlaced(); err != nil {
		return err
	}
	if !s.journalIsLong() && s.ring.Length() <= 2*s.fitted.journal {
		return nil
	}
	rotated, err := s.rotate(im)
	if rotated {
		s.rotated.Store(true)
		s.needCheckpoint()
	}
	return err
}

// rotate goes on in another file of the journal, if there is one, and has the next checkpoint say so.
func (s *Store) rotate(im *image.Image) (bool, error) {
	rotated, err := s.ring.Rotate()
	if !rotated || err != nil {
		return false, err
	}
	im.Begin(im.Mark().Epoch, s.ring.Position())
	return true, nil
}
