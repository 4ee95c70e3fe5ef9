package logging

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/config"
)

// closePatience is how long the end of the process waits for what is not written
// yet.
const closePatience = 2 * time.Second

// Process is what the log has to know of the process that it is about.
type Process struct {
	// Name is how syslogs call it: the name it was started under, without folders.
	Name string
	PID  int
	// Stderr takes the log when it has no other destination, and is told when the
	// destination fails.
	Stderr io.Writer
}

// Log is the log of a process. Its methods are safe for concurrent use.
type Log struct {
	process Process
	now     func() time.Time
	queue   *queue
	writer  *writer
	repeats *repeats
	verbose atomic.Pointer[verbosity]
}

// verbosity is which of the lines are wanted that are not for everybody. Immutable.
type verbosity struct{ debug, trace bool }

func verbosityOf(o *config.Logging) *verbosity { return &verbosity{debug: o.Debug, trace: o.Trace} }

// Open opens the log at the first configured destination that applies: a file,
// a remote syslog, the syslog of this machine, else standard error. An error says
// what cannot be opened or reached, and begins as users of nats-server know it.
func Open(o *config.Logging, p Process) (*Log, error) {
	at := placeOf(o)
	to, err := at.open(p)
	if err != nil {
		return nil, err
	}
	return newLog(o, p, to, at.coloured(p)), nil
}

func newLog(o *config.Logging, p Process, to destination, coloured bool) *Log {
	l := &Log{process: p, now: time.Now, queue: newQueue()}
	l.repeats = newRepeats(func(of level, text string, times int) {
		l.queue.put(of, l.now(), fmt.Appendf(nil, "%s (%d times more within %v)", text, times, repeatSpan))
	})
	l.verbose.Store(verbosityOf(o))
	l.writer = &writer{
		queue: l.queue, stderr: p.Stderr, now: l.now, ended: make(chan struct{}),
		to: to, form: formOf(o, p, coloured),
	}
	go l.writer.run()
	return l
}

// Close writes what is not written yet, for at most two seconds, and closes the
// destination. What is logged afterwards is ignored.
func (l *Log) Close() {
	l.repeats.settle()
	l.queue.close()
	timeout := time.NewTimer(closePatience)
	defer timeout.Stop()
	select {
	case <-l.writer.ended:
	case <-timeout.C:
	}
}

// Reopen closes the log file and opens its path again, so that a file that was
// renamed is let go (logging, rotation and reopen). The new file begins with a
// line that says so. When it cannot be opened, the old one is kept and says why.
// A log that is no file only says that it is none.
func (l *Log) Reopen() { l.queue.do(l.writer.reopen) }

// Debug reports whether debugging lines are wanted.
func (l *Log) Debug() bool { return l.verbose.Load().debug }

// Trace reports whether the protocol is to be logged.
func (l *Log) Trace() bool { return l.verbose.Load().trace }

// Noticef logs what an operator should know.
func (l *Log) Noticef(format string, args ...any) { l.log(levelInfo, format, args) }

// Warnf logs what an operator should change. A line that comes again within a
// second is counted instead.
func (l *Log) Warnf(format string, args ...any) { l.log(levelWarn, format, args) }

// Errorf logs what went wrong. A line that comes again within a second is counted
// instead.
func (l *Log) Errorf(format string, args ...any) { l.log(levelError, format, args) }

// Fatalf logs why the process is about to end. It does not end it.
func (l *Log) Fatalf(format string, args ...any) { l.log(levelFatal, format, args) }

// Debugf logs a debugging line, if wanted.
func (l *Log) Debugf(format string, args ...any) {
	if l.Debug() {
		l.log(levelDebug, format, args)
	}
}

// ForceDebugf logs a debug line whatever the debug option says, for a component that has its own.
func (l *Log) ForceDebugf(format string, args ...any) { l.log(levelDebug, format, args) }

// ForceTracef is ForceDebugf for a trace line.
func (l *Log) ForceTracef(format string, args ...any) { l.log(levelTrace, format, args) }

// Tracef logs a line of the protocol, if wanted.
func (l *Log) Tracef(format string, args ...any) {
	if l.Trace() {
		l.log(levelTrace, format, args)
	}
}

// texts are buffers in which the text of a line is made.
var texts = sync.Pool{New: func() any { return new([]byte) }}

// maxKept is how large a buffer may be that is used again.
const maxKept = 64 << 10

func (l *Log) log(of level, format string, args []any) {
	text := texts.Get().(*[]byte)
	*text = fmt.Appendf((*text)[:0], format, args...)
	repeating := of == levelWarn || of == levelError
	if !repeating || l.repeats.admit(of, *text) {
		l.queue.put(of, l.now(), *text)
	}
	if cap(*text) <= maxKept {
		texts.Put(text)
	}
}
