package segment

import (
	"errors"
	"sync"
)

const (
	// rowsAtOnce is how many rows are written at the same time.
	rowsAtOnce = 4
	// rowBehind is how many bytes a row has that is written while its caller goes on.
	rowBehind = 128 << 10
)

// Rows writes rows, several at a time. One goroutine uses it.
type Rows struct {
	files   *Files
	durable bool
	slots   chan struct{}
	running sync.WaitGroup

	mu      sync.Mutex // guards what follows
	written []*File    // in use
	err     error
}

// Rows makes a writer of rows, which makes each durable if that is asked.
func (f *Files) Rows(durable bool) *Rows {
	return &Rows{files: f, durable: durable, slots: make(chan struct{}, rowsAtOnce)}
}

// Begin begins to write a row that is closed.
func (w *Rows) Begin(r *Row) {
	if r.size < rowBehind {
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
		err = w.files.settle(file)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if file != nil {
		w.written = append(w.written, file)
	}
	w.err = errors.Join(w.err, err)
}

// End waits until all rows are written. Their files are still in use, for Settle, unless everything is durable.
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
