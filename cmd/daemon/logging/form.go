package logging

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/trellismq/trellis/core/config"
)

// formatter formats entries as lines. It is used by one goroutine at a time.
type formatter interface {
	// appendLine appends the line of an entry to buf, line end included.
	appendLine(buf []byte, e entry) []byte
}

// formatterOf returns the configured formatter.
func formatterOf(o *config.Logging, p Process, colours bool) formatter {
	if o.Format == config.LogJSON {
		return newStructured(p.PID, o.Time, o.TimeUTC)
	}
	return plain{pid: p.PID, time: o.Time, utc: o.TimeUTC, colours: colours}
}

// plain is the line format of nats-server.
type plain struct {
	pid       int
	time, utc bool
	colours   bool
}

func (f plain) appendLine(buf []byte, e entry) []byte {
	buf = fmt.Appendf(buf, "[%d] ", f.pid)
	if f.time {
		buf = AppendTime(buf, e.at, f.utc)
	}
	style := &levels[e.level]
	if f.colours {
		buf = fmt.Appendf(buf, "[\x1b[%sm%s\x1b[0m] ", style.colour, style.name)
	} else {
		buf = append(append(append(buf, '['), style.name...), "] "...)
	}
	return append(appendEscaped(buf, e.text), '\n')
}

// AppendTime appends the timestamp of a log line and a space, in local time or UTC.
func AppendTime(buf []byte, t time.Time, utc bool) []byte {
	if utc {
		t = t.UTC()
	}
	return t.AppendFormat(buf, "2006/01/02 15:04:05.000000 ")
}

// structured is a JSON object per line: time, level, msg, pid.
type structured struct {
	time, utc bool
	handler   slog.Handler // writes to out
	out       *bytes.Buffer
}

func newStructured(pid int, time, utc bool) *structured {
	f := &structured{time: time, utc: utc, out: new(bytes.Buffer)}
	f.handler = slog.NewJSONHandler(f.out, &slog.HandlerOptions{
		Level:       levels[levelTrace].slog,
		ReplaceAttr: nameLevel,
	}).WithAttrs([]slog.Attr{slog.Int("pid", pid)})
	return f
}

// nameLevel names the levels that log/slog does not define.
func nameLevel(_ []string, a slog.Attr) slog.Attr {
	value, ok := a.Value.Any().(slog.Level)
	if !ok || a.Key != slog.LevelKey {
		return a
	}
	for _, l := range levels {
		if l.slog == value {
			return slog.String(slog.LevelKey, l.word)
		}
	}
	return a
}

func (f *structured) appendLine(buf []byte, e entry) []byte {
	at := e.at
	switch {
	case !f.time:
		at = time.Time{} // log/slog leaves it out
	case f.utc:
		at = at.UTC()
	}
	f.out.Reset()
	// Writing to a buffer cannot fail.
	_ = f.handler.Handle(context.Background(), slog.NewRecord(at, levels[e.level].slog, string(e.text), 0))
	// JSON encoding leaves DEL, C1 and bidirectional controls raw. Escaping them does not change the decoded text.
	return append(appendEscaped(buf, bytes.TrimSuffix(f.out.Bytes(), []byte{'\n'})), '\n')
}
