package embedded

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/server/node"
)

// logger adapts a slog.Logger to the server's log interface.
type logger struct {
	out   *slog.Logger
	trace atomic.Bool // the configuration enables the protocol trace
}

var _ node.Logger = (*logger)(nil)

func newLogger(out *slog.Logger) *logger {
	if out == nil {
		out = slog.New(slog.DiscardHandler)
	}
	return &logger{out: out}
}

func (l *logger) Errorf(format string, args ...any)  { l.logf(slog.LevelError, format, args...) }
func (l *logger) Warnf(format string, args ...any)   { l.logf(slog.LevelWarn, format, args...) }
func (l *logger) Noticef(format string, args ...any) { l.logf(slog.LevelInfo, format, args...) }
func (l *logger) Debugf(format string, args ...any)  { l.logf(slog.LevelDebug, format, args...) }

func (l *logger) Tracef(format string, args ...any) {
	if l.trace.Load() {
		l.Debugf(format, args...)
	}
}

func (l *logger) Debug() bool { return l.out.Enabled(context.Background(), slog.LevelDebug) }
func (l *logger) Trace() bool { return l.trace.Load() && l.Debug() }

func (l *logger) logf(level slog.Level, format string, args ...any) {
	if ctx := context.Background(); l.out.Enabled(ctx, level) {
		l.out.Log(ctx, level, fmt.Sprintf(format, args...))
	}
}

// Prepare implements config.Owner.
func (l *logger) Prepare(_ context.Context, _, next *config.Options) (config.Change, error) {
	return module.OnCommit(func() { l.trace.Store(next.Logging.Trace) }), nil
}
