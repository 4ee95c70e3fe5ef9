package segment

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/storage-drivers/file/frame"
)

var errGone = fmt.Errorf("%w: it is gone", ErrDamaged)

// markMissing records that the segment's file is not there, and returns cause.
func (s *Segment) markMissing(cause error) error {
	s.Lost = true
	s.Missing = true
	return cause
}

// Reload tries the file of a lost segment again. It returns the segment that replaces this one, or nil if the file is
// still unusable.
func (s *Segment) Reload(files *Files) *Segment {
	found, _, err := Restore(s.Head, s.Capacity, s.AppendState(nil))
	if err != nil {
		return nil
	}
	found.Lost = false
	found.rebuilt = true // keeps the offsets in memory
	err = found.Load(files)
	unread := err != nil && !errors.Is(err, ErrDamaged)
	if unread || found.Lost {
		s.Missing = s.Missing || found.Missing || unread // a file that is being copied back is cut off at first
		return nil
	}
	// Removals could neither erase nor measure their records meanwhile.
	found.Tainted = true
	found.bytes = 0
	found.Ascend(0, func(p Place) bool {
		found.bytes += uint64(p.To - p.From - frame.HeaderSize)
		return true
	})
	return found
}
