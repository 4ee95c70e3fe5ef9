package image

import "github.com/trellismq/trellis/storage-drivers/file/segment"

const (
	// flushSize is how much of a segment waits before it is written.
	flushSize = 64 << 10
	// maxHeld is how much waits in all segments before whoever applies groups has to wait; from half of it on also
	// segments are written that have less than flushSize.
	maxHeld = 64 << 20
)

// WriteBehind writes segments as they fill up, until Stop or an error, which failed is told.
func (im *Image) WriteBehind(failed func(error)) {
	im.mu.Lock()
	defer im.mu.Unlock()
	for {
		for len(im.due) == 0 && !im.lowOnMemory() && !im.over() {
			im.changed.Wait()
		}
		if im.over() {
			return
		}
		if len(im.due) == 0 {
			im.crowd()
			if len(im.due) == 0 {
				im.changed.Wait() // all that is held is being written
				continue
			}
		}
		s := im.due[0]
		im.due = im.due[1:]
		if err := im.flush(s); err != nil {
			im.mu.Unlock()
			failed(err)
			im.mu.Lock()
			return
		}
	}
}

func (im *Image) over() bool { return im.closed || im.failed != nil }

// lowOnMemory reports whether small segments have to be written to free memory. A capture that is being written
// frees memory by itself. Code that can make this true must broadcast changed.
func (im *Image) lowOnMemory() bool { return im.held > maxHeld/2 && len(im.captured) == 0 }

// crowd makes segments due although they are small: those with more than the mean.
func (im *Image) crowd() {
	var bytes, count int64
	for s := range im.dirty {
		if s.Tail() > 0 && !s.Writing() {
			bytes += int64(s.Tail())
			count++
		}
	}
	for s := range im.dirty {
		if n := int64(s.Tail()); n > 0 && n*count >= bytes && !s.Writing() {
			im.due = append(im.due, s)
		}
	}
}

// flush writes what a segment holds in memory. It is called with mu locked, and lets go of it
// while it writes.
func (im *Image) flush(s *segment.Segment) error {
	for s.Writing() && im.failed == nil {
		im.changed.Wait()
	}
	if im.failed != nil {
		return im.failed
	}
	if s.Tail() == 0 {
		return nil
	}
	if s.File == 0 {
		s.File = im.files.Take()
	}
	written := s.Tail()
	write := s.Begin()
	im.mu.Unlock()
	err := write.Run(im.files)
	im.mu.Lock()
	if err != nil {
		im.failed = err
		im.changed.Broadcast()
		return err
	}
	write.End()
	im.held -= int64(written)
	if s.Tail() >= flushSize {
		im.due = append(im.due, s)
	}
	if _, leaving := im.leaving[s]; leaving {
		delete(im.leaving, s)
		im.retired = append(im.retired, s.File)
	}
	im.changed.Broadcast()
	return nil
}

// Throttle waits while too much is in memory only.
func (im *Image) Throttle() {
	im.mu.Lock()
	defer im.mu.Unlock()
	for im.held > maxHeld && !im.over() {
		im.changed.Wait()
	}
}

// Stop ends WriteBehind and wakes whoever waits.
func (im *Image) Stop() {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.closed = true
	im.changed.Broadcast()
}

// Resume lets the image be written again after Stop.
func (im *Image) Resume() {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.closed = false
}
