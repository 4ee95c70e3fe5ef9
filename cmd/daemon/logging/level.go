package logging

import "log/slog"

// level is the severity of a log line.
type level uint8

// The levels, in increasing severity.
const (
	levelTrace level = iota
	levelDebug
	levelInfo
	levelWarn
	levelError
	levelFatal
)

// levels holds each level's representation in each format (logging, line format and syslog).
var levels = [...]struct {
	name     string // between the brackets of a line
	colour   string // SGR parameters on a terminal
	word     string // in JSON
	slog     slog.Level
	severity int // in syslog
}{
	levelTrace: {"TRC", "33", "TRACE", slog.LevelDebug - 4, 5},
	levelDebug: {"DBG", "36", "DEBUG", slog.LevelDebug, 7},
	levelInfo:  {"INF", "32", "INFO", slog.LevelInfo, 5},
	levelWarn:  {"WRN", "0;93", "WARN", slog.LevelWarn, 4},
	levelError: {"ERR", "31", "ERROR", slog.LevelError, 3},
	levelFatal: {"FTL", "31", "FATAL", slog.LevelError + 4, 2},
}
