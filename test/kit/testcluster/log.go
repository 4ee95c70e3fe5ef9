package testcluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/test/kit/poll"
)

// Log keeps a server's log lines, across restarts, in the form "[ERR] text". The options debug and trace apply.
type Log struct {
	tb           testing.TB
	debug, trace atomic.Bool

	mu    sync.Mutex
	lines []string
}

// Lines returns the lines so far.
func (l *Log) Lines() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.lines)
}

// Count returns the number of lines that contain text.
func (l *Log) Count(text string) int {
	return len(slices.DeleteFunc(l.Lines(), func(line string) bool { return !strings.Contains(line, text) }))
}

// Await waits for a line that contains text.
func (l *Log) Await(text string) {
	l.tb.Helper()
	poll.Until(l.tb, func() error {
		if l.Count(text) == 0 {
			return fmt.Errorf("no log line contains %q", text)
		}
		return nil
	})
}

func (l *Log) add(enabled bool, level, format string, args []any) {
	if enabled {
		line := "[" + level + "] " + fmt.Sprintf(format, args...)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.lines = append(l.lines, line)
	}
}

func (l *Log) apply(o *config.Options) {
	l.debug.Store(o.Logging.Debug)
	l.trace.Store(o.Logging.Trace)
}

// Prepare and the methods below implement node.Logger.
func (l *Log) Prepare(_ context.Context, _, next *config.Options) (config.Change, error) {
	return module.OnCommit(func() { l.apply(next) }), nil
}

func (l *Log) Noticef(format string, args ...any) { l.add(true, "INF", format, args) }
func (l *Log) Warnf(format string, args ...any)   { l.add(true, "WRN", format, args) }
func (l *Log) Errorf(format string, args ...any)  { l.add(true, "ERR", format, args) }
func (l *Log) Debugf(format string, args ...any)  { l.add(l.Debug(), "DBG", format, args) }
func (l *Log) Tracef(format string, args ...any)  { l.add(l.Trace(), "TRC", format, args) }
func (l *Log) Debug() bool                        { return l.debug.Load() }
func (l *Log) Trace() bool                        { return l.trace.Load() }
