package file

import (
	"errors"

	"github.com/trellismq/trellis/storage-drivers/file/checkpoint"
	"github.com/trellismq/trellis/storage-drivers/file/image"
)

// save makes a checkpoint. One is made at a time.
func (s *Store) save(im *image.Image, change func(*image.Mark)) error {
	behind := s.behind.Load()
	capture := im.Capture(change)
	if err := capture.Write(); err != nil {
		return err
	}
	if err := s.files.Sync(); err != nil {
		return err
	}
	next := &checkpoint.Checkpoint{Store: s.id, Serial: s.serial + 1, Content: capture.Bytes()}
	s.files.Confirm()
	s.newest = max(s.newest, next.Serial)
	if err := s.slots.Write(next); err != nil {
		return err
	}
	s.image.Store(im) // if it is a recovered one: files of the one before may go from here on
	s.serial++
	s.limiter.checkpoint.Store(int64(len(next.Content)))
	s.behind.Add(-behind)
	s.ring.Release(capture.Mark.Position)
	if err := capture.Erase(); err != nil {
		return err
	}
	capture.Free()
	return nil
}

// saveClosed makes the last checkpoint, and gives back the space that takes no copying. The goroutines have ended.
func (s *Store) saveClosed(im *image.Image) error {
	im.RetireEmpty()
	var rotation error // the checkpoint does not depend on the journal
	if s.journalIsLong() {
		s.ring.Trim(1, s.thresholds.RestingJournal)
		_, rotation = s.rotate(im)
	}
	if err := errors.Join(rotation, s.save(im, closedMark)); err != nil {
		return err
	}
	s.ring.Trim(1, s.thresholds.RestingJournal)
	s.files.Shrink()
	return nil
}
