package file

import (
	"errors"

	"github.com/trellismq/trellis/storage-drivers/file/internal/checkpoint"
	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
)

// writeCheckpoint writes a checkpoint of an image. Calls must not overlap.
func (s *Store) writeCheckpoint(im *image.Image, change func(*image.Mark)) error {
	outOfLineBytes := s.outOfLineBytes.Load()
	capture := s.capture(im, change)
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
	s.image.Store(im) // if the image is a recovered one, files of the previous image may be freed from here on
	s.serial++
	s.limiter.checkpoint.Store(int64(len(next.Content)))
	s.outOfLineBytes.Add(-outOfLineBytes)
	s.ring.Release(capture.Mark.Position)
	if err := capture.Erase(); err != nil {
		return err
	}
	capture.Free()
	s.fitJournal(im)
	return s.ring.Scrub()
}

// writeFinalCheckpoint writes the last checkpoint, and reclaims the space that needs no copying. The workers have
// stopped.
func (s *Store) writeFinalCheckpoint(im *image.Image) error {
	im.RetireEmpty()
	if len(s.unsyncedFiles) > 0 && im.Retired() { // first, or the rotation would sync files that this frees
		if err := s.writeCheckpoint(im, nil); err != nil {
			return err
		}
	}
	var rotation error // the checkpoint does not depend on the journal
	if s.scrubber.isDue {
		rotation = s.leaveTaintedJournal(im)
	} else if s.journalIsLong() {
		s.ring.Trim(1, s.thresholds.RestingJournal)
		_, rotation = s.rotate(im)
	}
	if err := errors.Join(rotation, s.writeCheckpoint(im, closedMark)); err != nil {
		return err
	}
	s.ring.Trim(1, s.thresholds.RestingJournal)
	err := s.dropFreedFiles()
	s.files.Shrink()
	return err
}
