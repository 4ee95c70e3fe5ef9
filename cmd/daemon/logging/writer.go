package logging

import (
	"fmt"
	"io"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

// A destination that failed is tried again after retryMin, then after twice that,
// up to retryMax.
const (
	retryMin = 50 * time.Millisecond
	retryMax = time.Second
)

// writer is the goroutine that owns the destination.
type writer struct {
	queue  *queue
	stderr io.Writer
	now    func() time.Time
	ended  chan struct{} // closed when run returns

	to      destination
	form    form
	current *batch // being written
	failing bool   // the destination does not take what it was given
}

// run writes what is queued until the queue is closed and empty.
func (w *writer) run() {
	defer close(w.ended)
	for {
		b := w.queue.take()
		switch {
		case b != nil:
			w.write(b)
		case w.queue.isClosed():
			// Every line was written that could be.
			_ = w.to.close()
			return
		default:
			<-w.queue.filled
		}
	}
}

func (w *writer) write(b *batch) {
	if b.turn != nil {
		b.turn()
	}
	if b.lost > 0 {
		w.note(levelWarn, "Lost %d log lines: the log could not be written fast enough", b.lost)
	}
	b.all(w.add)
	w.current = b
	if err := w.to.flush(); err != nil {
		w.persist(err)
	}
	w.current = nil
	w.queue.release(b)
}

func (w *writer) add(e entry) { w.to.add(e, w.form) }

// note adds a line of the log's own.
func (w *writer) note(of level, format string, args ...any) {
	w.add(entry{level: of, at: w.now(), text: fmt.Appendf(nil, format, args...)})
}

// persist tries until the destination takes what it has, or there is another one,
// or the log is closed. It says so once where people look when the log is silent,
// and in the log when that is over.
func (w *writer) persist(cause error) {
	if !w.failing {
		w.complain(cause)
	}
	w.failing = true
	since := w.now()
	w.queue.setStuck()
	backoff := wait.Backoff{First: retryMin, Limit: retryMax}
	for !w.queue.isClosed() {
		w.pause(backoff.Next())
		for turn := w.queue.takeTurn(); turn != nil; turn = w.queue.takeTurn() {
			turn()
		}
		if w.to.flush() != nil {
			continue
		}
		w.failing = false
		w.note(levelWarn, "The log could not be written for %v: %v", w.now().Sub(since).Round(time.Millisecond), cause)
		if w.to.flush() == nil {
			return
		}
	}
}

// pause waits, unless there is something that cannot wait.
func (w *writer) pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-w.queue.urgent:
	}
}

// complain says on standard error that the log cannot be written.
func (w *writer) complain(cause error) {
	if s, ok := w.to.(*stream); ok && s.out == w.stderr {
		return
	}
	// There is nowhere left to say that this failed, too.
	_, _ = fmt.Fprintf(w.stderr, "%scannot write the log: %v; trying again until it can be written\n", AppendTime(nil, w.now(), false), cause)
}

// switchTo goes over to another destination. A turn of the queue's.
func (w *writer) switchTo(next destination) {
	// What it could not write is written to the next one; there is nobody to
	// tell of anything else.
	_ = w.to.close()
	w.to = next
	if w.current != nil {
		w.current.all(w.add)
	}
}

// reopen opens the log file again. A turn of the queue's.
func (w *writer) reopen() {
	switch err := w.to.reopen(); err {
	case nil:
		w.note(levelInfo, "File log re-opened")
	case errNoFile:
		w.note(levelInfo, "File log re-open ignored, not a file logger")
	default:
		w.note(levelError, "File log not re-opened: %v", err)
	}
}
