package image

import "github.com/trellismq/trellis/storage-drivers/file/internal/segment"

const (
	// flushSize is how many bytes a segment buffers before it is written.
	flushSize = 64 << 10
	// maxBuffered is how many bytes all segments buffer before Throttle blocks. From half of it on, segments with less
	// than flushSize are written too.
	maxBuffered = 64 << 20
)

// WriteBehind writes segments as their buffers fill, until Stop is called or a write fails. It passes the error to
// failed.
func (im *Image) WriteBehind(failed func(error)) {
	im.mu.Lock()
	defer im.mu.Unlock()
	for {
		for len(im.flushQueue) == 0 && !im.lowOnMemory() && !im.stopped() {
			im.changed.Wait()
		}
		if im.stopped() {
			return
		}
		if len(im.flushQueue) == 0 {
			im.queueLargest()
			if len(im.flushQueue) == 0 {
				im.changed.Wait() // all buffered records are being written
				continue
			}
		}
		s := im.flushQueue[0]
		im.flushQueue = im.flushQueue[1:]
		if err := im.flush(s); err != nil {
			im.mu.Unlock()
			failed(err)
			im.mu.Lock()
			return
		}
	}
}

func (im *Image) stopped() bool { return im.closed || im.failed != nil }

// lowOnMemory reports whether small segments have to be written to free memory. A capture that is being written
// frees memory by itself. Code that can make this true must broadcast changed.
func (im *Image) lowOnMemory() bool { return im.buffered > maxBuffered/2 && len(im.captured) == 0 }

// queueLargest queues the segments that buffer at least the mean, even if that is less than flushSize.
func (im *Image) queueLargest() {
	var bytes, count int64
	for s := range im.dirty {
		if s.Tail() > 0 && !s.Writing() {
			bytes += int64(s.Tail())
			count++
		}
	}
	for s := range im.dirty {
		if n := int64(s.Tail()); n > 0 && n*count >= bytes && !s.Writing() {
			im.flushQueue = append(im.flushQueue, s)
		}
	}
}

// flush writes the buffer of a segment. The caller holds mu, which is released during the write.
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
	s.PageOut(im.files)
	im.buffered -= int64(written)
	if s.Tail() >= flushSize {
		im.flushQueue = append(im.flushQueue, s)
	}
	if _, retiring := im.retiring[s]; retiring {
		delete(im.retiring, s)
		im.retired = append(im.retired, s.File)
	}
	im.changed.Broadcast()
	return nil
}

// Throttle waits while too many bytes are buffered.
func (im *Image) Throttle() {
	im.mu.Lock()
	defer im.mu.Unlock()
	for im.buffered > maxBuffered && !im.stopped() {
		im.changed.Wait()
	}
}

// Stop ends WriteBehind and wakes all waiting goroutines.
func (im *Image) Stop() {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.closed = true
	im.changed.Broadcast()
}

// Resume allows the image to be written again after Stop.
func (im *Image) Resume() {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.closed = false
}
