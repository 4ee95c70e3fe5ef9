package host

import (
	"context"
	"log/slog"
	"strings"
)

// Logger receives the host's log lines. Implementations must be safe for concurrent use. Debugf is called only while
// Debug returns true.
type Logger interface {
	Noticef(format string, args ...any)
	Warnf(format string, args ...any)
	Errorf(format string, args ...any)
	Debugf(format string, args ...any)
	Debug() bool
}

// pluginLogger is a Logger that also wants the lines of each plugin, named as in [Plugin].
type pluginLogger interface {
	PluginLine(plugin string, level slog.Level, text string)
}

// pluginAttributes are the attributes that say which plugin a logger belongs to, with the prefix of its name.
var pluginAttributes = map[string]string{
	"plugin": "", "transform": transformContract + "/", "authenticator": authContract + "/",
	"store": storageContract + "/",
}

// NewLog returns a logger for drivers that writes to out. If out is nil, it discards everything.
func NewLog(out Logger) *slog.Logger {
	if out == nil {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(&driverLog{out: out})
}

// driverLog is the slog.Handler behind the logs of drivers: a line is the
// message, followed by its attributes as key=value.
type driverLog struct {
	out    Logger
	suffix string // the formatted attributes from WithAttrs
	group  string // the key prefix from WithGroup
	plugin string // empty unless an attribute has named one
}

var _ slog.Handler = (*driverLog)(nil)

func (l *driverLog) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || l.out.Debug()
}

func (l *driverLog) Handle(_ context.Context, record slog.Record) error {
	var line strings.Builder
	line.WriteString(record.Message)
	line.WriteString(l.suffix)
	record.Attrs(func(a slog.Attr) bool {
		writeAttr(&line, l.group, a)
		return true
	})
	write := l.out.Debugf
	switch {
	case record.Level >= slog.LevelError:
		write = l.out.Errorf
	case record.Level >= slog.LevelWarn:
		write = l.out.Warnf
	case record.Level >= slog.LevelInfo:
		write = l.out.Noticef
	}
	write("%s", line.String())
	if out, ok := l.out.(pluginLogger); ok && l.plugin != "" {
		out.PluginLine(l.plugin, record.Level, line.String())
	}
	return nil
}

func (l *driverLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	var more strings.Builder
	next := *l
	for _, a := range attrs {
		writeAttr(&more, l.group, a)
		// Only the first such attribute counts, so that a driver cannot write under another's name.
		if prefix, names := pluginAttributes[a.Key]; names && next.plugin == "" {
			next.plugin = prefix + a.Value.String()
		}
	}
	next.suffix += more.String()
	return &next
}

func (l *driverLog) WithGroup(name string) slog.Handler {
	if name == "" {
		return l
	}
	return &driverLog{out: l.out, suffix: l.suffix, group: l.group + name + ".", plugin: l.plugin}
}

func writeAttr(line *strings.Builder, group string, a slog.Attr) {
	value := a.Value.Resolve()
	if value.Kind() == slog.KindGroup {
		if a.Key != "" {
			group += a.Key + "."
		}
		for _, member := range value.Group() {
			writeAttr(line, group, member)
		}
		return
	}
	if a.Equal(slog.Attr{}) {
		return
	}
	line.WriteString(" " + group + a.Key + "=" + value.String())
}
