package image

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

// Sealed segments load the offsets of their records on demand. A read does that without the lock, and then plans its
// page again. A group does it for all its removals with the lock held, before it changes anything.

// maxOffsetReads is how many pieces of offsets one read loads. The page ends before the record that needs another.
const maxOffsetReads = 32

// resolve fills in the place of a record from the offsets that the read has loaded. Otherwise it ends the plan, and
// asks for the offsets if the page may load more.
func (p *page) resolve(place *segment.Place, index uint64) bool {
	for _, o := range slices.Backward(p.offsets) {
		if o.Resolve(place) {
			return true
		}
	}
	p.more = true
	p.next = index
	if len(p.offsets) < maxOffsetReads || len(p.items) == 0 {
		p.missing = place.Segment.Offsets(place.Seq)
	}
	return false
}

// openMissing opens the file with the offsets that a plan lacks, so that it is not reused before they have been read.
func (im *Image) openMissing(p *page) error {
	id := p.missing.Segment().File
	file, err := im.files.Use(id, disk.ReadOnly)
	if err == nil {
		p.files = append(p.files, file)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("reading %s: %w", im.files.Place(id), err)
	}
	return nil
}

// readMissing reads the offsets that a plan lacks, and recovers the segment if its index is damaged.
func (im *Image) readMissing(p *page, keep bool) error {
	s, err := p.missing.Segment(), segment.ErrDamaged
	if len(p.files) > 0 {
		err = p.missing.Read(p.files[0], keep)
	}
	if errors.Is(err, segment.ErrDamaged) {
		err = im.recoverSegment(p.log, s, err)
	} else if err == nil {
		p.offsets = append(p.offsets, p.missing)
	}
	if err != nil {
		return fmt.Errorf("reading %s: %w", im.files.Place(s.File), err)
	}
	return nil
}

func (im *Image) recoverSegment(l *log, s *segment.Segment, cause error) error {
	im.mu.Lock()
	defer im.mu.Unlock()
	if !slices.Contains(l.segments, s) { // its file may have been overwritten
		return nil
	}
	s.Recover(cause)
	return im.takeFault(l, s)
}

// pinOffsets loads the offsets that applying an operation needs, and keeps them until unpinOffsets.
func (im *Image) pinOffsets(op *frame.Op) error {
	switch {
	case op.Kind == storage.TruncateBefore && op.Seq > 1:
		return im.pinRange(im.logs[op.Log], storage.Range{Last: op.Seq - 1}, false)
	case op.Kind == storage.TruncateAfter && op.Seq < math.MaxUint64:
		return im.pinRange(im.logs[op.Log], storage.Range{First: op.Seq + 1, Last: math.MaxUint64}, false)
	case op.Kind == storage.Remove:
		l := im.logs[op.Log]
		for r := range op.Ranges() {
			if err := im.pinRange(l, r, op.Erase); err != nil {
				return err
			}
		}
	}
	return nil
}

// pinRange is pinOffsets for one range. l is nil if the same group creates the log.
func (im *Image) pinRange(l *log, r storage.Range, erase bool) error {
	if l == nil {
		return nil
	}
	for _, s := range l.segments[l.at(r.First):] {
		first, ok := s.First()
		if !ok || first > r.Last {
			break
		}
		whole := r.First <= first && r.Last >= s.Last()
		if !s.Paged() || whole && !erase {
			continue
		}
		im.pinned = append(im.pinned, s)
		s.Pin(r.First, r.Last)
		if err := im.takeFault(l, s); err != nil {
			return fmt.Errorf("reading %s: %w", im.files.Place(s.File), err)
		}
	}
	return nil
}

func (im *Image) unpinOffsets() {
	for _, s := range im.pinned {
		s.Unpin()
	}
	clear(im.pinned)
	im.pinned = im.pinned[:0]
}

// takeFault records the damage that a segment has found in its index. It returns any other error of reading that.
func (im *Image) takeFault(l *log, s *segment.Segment) error {
	err := s.Fault()
	if !errors.Is(err, segment.ErrDamaged) {
		return err
	}
	found := im.noteDamage(l, s, err)
	if !s.Lost { // otherwise reads report it
		im.unreported = append(im.unreported, found)
	}
	return nil
}

// takeUnreported returns, once, the damage to indexes that was found since the image was loaded.
func (im *Image) takeUnreported() []storage.Damage {
	im.mu.Lock()
	defer im.mu.Unlock()
	found := im.unreported
	im.unreported = nil
	return found
}

// Evict drops the offsets of all segments from the cache.
func (im *Image) Evict() {
	im.mu.RLock()
	defer im.mu.RUnlock()
	for _, l := range im.logs {
		for _, s := range l.segments {
			s.Evict()
		}
	}
}
