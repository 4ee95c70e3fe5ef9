package file

import (
	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
)

// A journal group takes whole pages. So that small writes stay small, a group that follows an unsynced one is packed:
// its frames are appended to that one. This moves the position after the journal group, so packing ends as soon as a
// checkpoint has captured that position.

// packer keeps packing and the capture of a checkpoint apart.
type packer struct {
	// lock has one slot. It is held from appending frames until they are applied, and during a capture. It is a channel
	// because it is held across disk writes, which take virtual time in simulations.
	lock chan struct{}
	// captured is the number of the journal group that follows the last capture. lock guards it.
	captured uint64
}

// pack appends a group to the last one in the journal and applies it. It reports false if that is not possible. The
// group must have no out-of-line records: if they were missing after a crash, the earlier batches would be lost too.
// The caller holds the commit lock.
func (s *Store) pack(im *image.Image, g *group) (bool, error) {
	frames := g.buf[journal.HeaderSize:]
	if !s.ring.CanAppend(len(frames)) {
		return false, nil
	}
	select {
	case s.packer.lock <- struct{}{}:
		defer func() { <-s.packer.lock }()
	default:
		return false, nil
	}
	if s.packer.captured == s.ring.Position().Number {
		return false, nil
	}
	if err := s.ring.Append(frames, g.batches, g.durable && s.always); err != nil {
		return false, err
	}
	return true, s.apply(im, g, frames)
}

// capture takes the snapshot for a checkpoint, and ends the packing of the last journal group that it includes.
func (s *Store) capture(im *image.Image, change func(*image.Mark)) *image.Capture {
	s.packer.lock <- struct{}{}
	defer func() { <-s.packer.lock }()
	capture := im.Capture(change)
	s.packer.captured = capture.Mark.Position.Number
	return capture
}
