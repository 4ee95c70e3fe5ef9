package image

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
	"github.com/trellismq/trellis/storage-drivers/file/segment"
)

// erasure is a part of a file that must be overwritten, as long as it is in that life.
type erasure struct {
	file, life uint64
	from, to   uint32
}

// erase overwrites a record that was removed, or sees that it will be: in its file, also if a capture still has to write it there.
// A compressed segment is written anew without it, and then overwritten as a whole.
func (im *Image) erase(p segment.Place) {
	s := p.Segment
	im.erased++
	if s.Packed() {
		s.Tainted = true
		im.untidy = true
		return
	}
	if _, captured := im.captured[s]; captured || !s.Erase(p) {
		from, to := segment.Body(p)
		im.erasures = append(im.erasures, erasure{file: s.File, life: s.Life, from: from, to: to})
	}
}

// Erasing tells whether something waits for being overwritten.
func (im *Image) Erasing() bool {
	im.mu.RLock()
	defer im.mu.RUnlock()
	return len(im.erasures) > 0 || im.inlineStale || im.remnants
}

// Erase overwrites what was to be overwritten at the time of the capture, and makes that durable. The capture must be durable: it
// says so too, for the case that this comes to no end.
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
	if life, err := file.Life(); err != nil || life != e.life {
		return err
	}
	im.files.Wrote(file, int(e.to-e.from))
	_, err = file.WriteAt(make([]byte, e.to-e.from), int64(e.from))
	return err
}
