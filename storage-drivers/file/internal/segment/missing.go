package segment

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
)

var (
	errGone   = fmt.Errorf("%w: it is gone", ErrDamaged)
	errCutOff = fmt.Errorf("%w: it is cut off", ErrDamaged)
)

// markMissing records that the segment's file is not there in full, and returns cause.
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
		s.Missing = s.Missing || found.Missing || unread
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

// UseByName is Use with a new descriptor. One that is open already still reads a file that was removed or replaced.
func (f *Files) UseByName(id uint64, mode disk.Mode) (*File, error) {
	shared, err := f.Use(id, mode)
	if err != nil {
		return nil, err
	}
	opened, err := f.disk.Open(f.name(id), mode)
	if err != nil {
		return nil, errors.Join(err, f.Done(shared))
	}
	return &File{File: opened, ID: id, files: f, shared: shared}, nil
}

// CloseIdle closes a file unless it is in use or unsynced, so that the next Use finds one that has replaced it.
func (f *Files) CloseIdle(id uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if file := f.open[id]; file != nil && file.users == 0 && !file.dirty {
		_ = f.close(file) // it has nothing to write
	}
}

// Name returns the name of a file on its disk.
func (f *Files) Name(id uint64) string { return f.name(id) }
