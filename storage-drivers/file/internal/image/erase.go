package image

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

// erasure is a byte range of a file that must be zeroed, unless the file has a new generation by then.
type erasure struct {
	file, generation uint64
	from, to         uint32
}

// erase zeroes a removed record in memory, or schedules that for its file. It also schedules it if a capture has yet to
// write the record. A compressed segment is rewritten without the record, and then zeroed as a whole.
func (im *Image) erase(p segment.Place) {
	s := p.Segment
	im.erased++
	if s.Packed() {
		s.Tainted = true
		im.compactionDue = true
		return
	}
	if _, captured := im.captured[s]; captured || !s.Erase(p) {
		from, to := segment.Body(p)
		im.erasures = append(im.erasures, erasure{file: s.File, generation: s.Life, from: from, to: to})
	}
}

// Erasing reports whether an erasure is pending.
func (im *Image) Erasing() bool {
	im.mu.RLock()
	defer im.mu.RUnlock()
	return len(im.erasures) > 0 || im.inlineStale || im.remnants
}

// Erase performs the erasures that were pending at the time of the capture, and makes them durable. The capture must be
// durable. It lists them too, so that they are repeated if this call is interrupted.
func (c *Capture) Erase() error {
	if len(c.erasures) == 0 && len(c.uncut) == 0 {
		return nil
	}
	if err := c.cutFiles(); err != nil {
		return err
	}
	for _, e := range c.erasures {
		if err := c.image.overwrite(e); err != nil {
			return fmt.Errorf("erasing in %s: %w", c.image.files.Place(e.file), err)
		}
	}
	return c.image.files.Sync()
}

func (im *Image) overwrite(e erasure) error {
	file, err := im.files.Use(e.file, disk.Existing)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer im.files.Done(file)
	if generation, err := file.Life(); err != nil || generation != e.generation {
		return err
	}
	im.files.Wrote(file, int(e.to-e.from))
	_, err = file.WriteAt(make([]byte, e.to-e.from), int64(e.from))
	return err
}
