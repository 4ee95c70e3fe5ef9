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

// Link makes the directory entries of the extents' files durable, before the journal refers to them. An absent file is
// then never the result of a crash. Calls must not overlap.
func (f *Files) Link(rows []*Row) error {
	unlinked := false
	for _, r := range rows {
		unlinked = unlinked || !r.segment.linked
		r.segment.linked = true // an error stops the store
		if r.head == nil {
			continue
		}
		file, err := f.Use(r.segment.File, disk.Create)
		if err == nil {
			err = f.Done(file)
		}
		if err != nil {
			return fmt.Errorf("segment: %w", err)
		}
	}
	if !unlinked {
		return nil
	}
	return f.syncDir()
}
