package segment

import (
	"errors"
	"fmt"
	"sync"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

const (
	// concurrentExtents is the most extents that are written at the same time.
	concurrentExtents = 4
	// asyncExtentBytes is the size from which an extent is written by its own goroutine.
	asyncExtentBytes = 128 << 10
)

// Rows writes extents concurrently. Only one goroutine may call its methods.
type Rows struct {
	files   *Files
	durable bool
	slots   chan struct{}
	running sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	written []*File    // still in use
	err     error
}

// Rows returns a writer of extents. With durable, it syncs each of them.
func (f *Files) Rows(durable bool) *Rows {
	return &Rows{files: f, durable: durable, slots: make(chan struct{}, concurrentExtents)}
}

// Begin starts to write a closed extent.
func (w *Rows) Begin(r *Row) {
	if r.size < asyncExtentBytes {
		w.write(r)
		return
	}
	w.running.Go(func() {
		w.slots <- struct{}{}
		w.write(r)
		<-w.slots
	})
}

func (w *Rows) write(r *Row) {
	file, err := r.Write(w.files, w.durable)
	if err == nil && w.durable {
		err = w.files.syncFile(file)
		if r.Uncached {
			r.dropCache(file)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if file != nil {
		w.written = append(w.written, file)
	}
	w.err = errors.Join(w.err, err)
}

// End waits until all extents are written. Unless they are durable, it returns their files, which stay in use until
// Settle.
func (w *Rows) End() ([]*File, error) {
	w.running.Wait()
	if w.err != nil || !w.durable {
		return w.written, w.err
	}
	err := w.files.syncDir()
	for _, file := range w.written {
		err = errors.Join(err, w.files.Done(file))
	}
	return nil, err
}

// Link makes the directory entries of the extents' files durable, and with durable also their headers, before the
// journal refers to them. An absent or empty file is then never the result of a crash. Calls must not overlap.
func (f *Files) Link(rows []*Row, durable bool) error {
	unlinked := false
	for _, r := range rows {
		s := r.segment
		syncHeader := durable && !s.headerSynced
		if r.head != nil || syncHeader {
			if err := f.prepare(r, syncHeader); err != nil {
				return fmt.Errorf("segment: %w", err)
			}
		}
		unlinked = unlinked || !f.isLinked(s.File)
		s.headerSynced = s.headerSynced || syncHeader
	}
	if !unlinked {
		return nil
	}
	return f.syncDirAhead()
}

// prepare creates the file of an extent with its header, if it is new.
func (f *Files) prepare(r *Row, syncHeader bool) error {
	mode := disk.Existing
	if r.head != nil {
		mode = disk.Create
	}
	file, err := f.Use(r.segment.File, mode)
	if err != nil {
		return err
	}
	if r.head != nil {
		_, err = file.WriteAt(r.head, 0)
		f.Wrote(file, 0)
		r.head = nil
	}
	if err == nil && syncHeader {
		err = f.syncFile(file)
	}
	return errors.Join(err, f.Done(file))
}
