package logging

import (
	"fmt"
	"io"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

// A failed destination is retried with exponential backoff from retryMin to retryMax.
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

	to        destination
	formatter formatter
	current   *batch // being written
	failing   bool   // the last write failed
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
			// The queue is drained, and an error cannot be logged.
			_ = w.to.close()
			return
		default:
			<-w.queue.filled
		}
	}
}

func (w *writer) write(b *batch) {
	if b.task != nil {
		b.task()
	}
	if b.lost > 0 {
		w.note(levelWarn, "Lost %d log lines: the log could not be written fast enough", b.lost)
	}
	b.all(w.add)
	w.current = b
	if err := w.to.flush(); err != nil {
		w.retry(err)
	}
	w.current = nil
	w.queue.release(b)
}

func (w *writer) add(e entry) { w.to.add(e, w.formatter) }

// note adds a line of the log's own.
func (w *writer) note(severity level, format string, args ...any) {
	w.add(entry{level: severity, at: w.now(), text: fmt.Appendf(nil, format, args...)})
}

// retry repeats the flush until it succeeds, the destination changes or the log is closed. It reports the failure once
// on standard error, and the recovery in the log.
func (w *writer) retry(cause error) {
	if !w.failing {
		w.reportFailure(cause)
	}
	w.failing = true
	since := w.now()
	w.queue.setStuck()
	backoff := wait.Backoff{First: retryMin, Limit: retryMax}
	for !w.queue.isClosed() {
		w.pause(backoff.Next())
		for task := w.queue.takeTask(); task != nil; task = w.queue.takeTask() {
			task()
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

// pause sleeps for d, or until a task arrives or the queue closes.
func (w *writer) pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-w.queue.urgent:
	}
}

// reportFailure prints on standard error that the log cannot be written.
func (w *writer) reportFailure(cause error) {
	if s, ok := w.to.(*stream); ok && s.out == w.stderr {
		return
	}
	// A failure of this write cannot be reported.
	_, _ = fmt.Fprintf(w.stderr, "%scannot write the log: %v; trying again until it can be written\n",
		AppendTime(nil, w.now(), false), cause)
}

// switchTo changes the destination. It runs as a task of the queue.
func (w *writer) switchTo(next destination) {
	// The current batch is written again to the next destination, so the error is ignored.
	_ = w.to.close()
	w.to = next
	if w.current != nil {
		w.current.all(w.add)
	}
}

// reopen reopens the log file. It runs as a task of the queue.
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
