package process

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/artefact"
)

// maxLine limits a logged line, in bytes.
const maxLine = 8 << 10

// output logs one output stream of a process, line by line. A JSON line keeps its level and attributes.
type output struct {
	log     *slog.Logger
	privacy *privacy // may be nil

	mu      sync.Mutex // guards all below
	begun   []byte     // the incomplete line
	dying   bool       // what follows is the trace of a panic
	quoting bool       // what follows is the text of a transform's panic
	remark  string     // the line that best explains the process's exit
}

// Write implements io.Writer.
func (o *output) Write(text []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for rest := text; len(rest) > 0; {
		line, after, ended := bytes.Cut(rest, []byte("\n"))
		o.begun = append(o.begun, line[:min(len(line), maxLine-len(o.begun))]...)
		if ended {
			o.line()
		}
		rest = after
	}
	return len(text), nil
}

// flush logs a last line that has no line break.
func (o *output) flush() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.line()
}

// last returns the line that best explains the process's exit, or "".
func (o *output) last() string {
	o.flush()
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.remark
}

// line logs a complete line.
func (o *output) line() {
	line := strings.TrimRight(string(o.begun), "\r \t")
	o.begun = o.begun[:0]
	if line == "" {
		return
	}
	line = o.privacy.redact(line)
	if strings.HasPrefix(line, "{") {
		if message, level, attributes, ok := artefact.LogLine(line); ok {
			o.log.Log(context.Background(), level, message, attributes...)
			return
		}
	}
	if o.privacy.hasMessages() && o.withhold(line) {
		return
	}
	if strings.HasPrefix(line, "panic: ") || strings.HasPrefix(line, "fatal error: ") {
		o.dying, o.remark = true, line
	}
	if o.dying {
		o.log.Error(line)
		return
	}
	if !o.privacy.hasMessages() { // monitoring shows the remark
		o.remark = line
	}
	o.log.Info(line)
}

// withhold reports whether a line belongs to the text of a panic, which may quote a message. Only the debug log has it.
func (o *output) withhold(line string) bool {
	switch {
	case redact.IsPanic(line):
		o.dying = true
		o.quoting = true
		o.remark = "panic"
		o.log.Error("The plugin has panicked; the debug log shows the text")
	case strings.HasPrefix(line, "goroutine ") || line == "stack backtrace:":
		o.quoting = false
	}
	if o.quoting {
		o.log.Debug(line)
	}
	return o.quoting
}
