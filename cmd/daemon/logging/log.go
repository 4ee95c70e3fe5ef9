package logging

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/config"
)

// closeTimeout is how long Close waits for queued lines.
const closeTimeout = 2 * time.Second

// Process describes the process that is logging.
type Process struct {
	// Name is the syslog tag: the base name of the program.
	Name string
	PID  int
	// Stderr is the default destination, and receives the errors of other destinations.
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

// verbosity selects the optional levels. It is immutable.
type verbosity struct{ debug, trace bool }

func verbosityOf(o *config.Logging) *verbosity { return &verbosity{debug: o.Debug, trace: o.Trace} }

// Open opens the log at the first configured destination: a file, a remote syslog, the local syslog, or else standard
// error. Its errors begin like those of nats-server.
func Open(o *config.Logging, p Process) (*Log, error) {
	at := targetOf(o)
	to, err := at.open(p)
	if err != nil {
		return nil, err
	}
	return newLog(o, p, to, at.coloured(p)), nil
}

func newLog(o *config.Logging, p Process, to destination, coloured bool) *Log {
	l := &Log{process: p, now: time.Now, queue: newQueue()}
	l.repeats = newRepeats(func(severity level, text string, times int) {
		l.queue.put(severity, l.now(), fmt.Appendf(nil, "%s (%d times more within %v)", text, times, repeatSpan))
	})
	l.verbose.Store(verbosityOf(o))
	l.writer = &writer{
		queue: l.queue, stderr: p.Stderr, now: l.now, ended: make(chan struct{}),
		to: to, formatter: formatterOf(o, p, coloured),
	}
	go l.writer.run()
	return l
}

// Close writes the queued lines, for at most two seconds, and closes the destination. Later lines are ignored.
func (l *Log) Close() {
	l.repeats.flush()
	l.queue.close()
	timeout := time.NewTimer(closeTimeout)
	defer timeout.Stop()
	select {
	case <-l.writer.ended:
	case <-timeout.C:
	}
}

// Reopen reopens the log file's path, which releases a renamed file (logging, rotation and reopen), and logs the
// outcome. If that fails, the old file stays in use. Other destinations only log that the request is ignored.
func (l *Log) Reopen() { l.queue.do(l.writer.reopen) }

// Debug reports whether debug logging is enabled.
func (l *Log) Debug() bool { return l.verbose.Load().debug }

// Trace reports whether protocol tracing is enabled.
func (l *Log) Trace() bool { return l.verbose.Load().trace }

// Noticef logs an informational line.
func (l *Log) Noticef(format string, args ...any) { l.log(levelInfo, format, args) }

// Warnf logs a warning. Repeats within a second are counted instead.
func (l *Log) Warnf(format string, args ...any) { l.log(levelWarn, format, args) }

// Errorf logs an error. Repeats within a second are counted instead.
func (l *Log) Errorf(format string, args ...any) { l.log(levelError, format, args) }

// Fatalf logs a fatal error. It does not exit.
func (l *Log) Fatalf(format string, args ...any) { l.log(levelFatal, format, args) }

// Debugf logs a debug line if those are enabled.
func (l *Log) Debugf(format string, args ...any) {
	if l.Debug() {
		l.log(levelDebug, format, args)
	}
}

// ForceDebugf logs a debug line whatever the debug option says, for a component that has its own.
func (l *Log) ForceDebugf(format string, args ...any) { l.log(levelDebug, format, args) }

// ForceTracef is ForceDebugf for a trace line.
func (l *Log) ForceTracef(format string, args ...any) { l.log(levelTrace, format, args) }

// Tracef logs a protocol trace line if those are enabled.
func (l *Log) Tracef(format string, args ...any) {
	if l.Trace() {
		l.log(levelTrace, format, args)
	}
}

// texts pools the buffers for formatting lines.
var texts = sync.Pool{New: func() any { return new([]byte) }}

// maxKept is the capacity of the largest buffer that is reused.
const maxKept = 64 << 10

func (l *Log) log(severity level, format string, args []any) {
	text := texts.Get().(*[]byte)
	*text = fmt.Appendf((*text)[:0], format, args...)
	repeating := severity == levelWarn || severity == levelError
	if !repeating || l.repeats.admit(severity, *text) {
		l.queue.put(severity, l.now(), *text)
	}
	if cap(*text) <= maxKept {
		texts.Put(text)
	}
}
