package simkit

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

const timeFormat = "04:05.0000"

// Journal is the history of one run, and the violations that its checks have found. A failed run prints it, and so does
// every replay. It is safe for concurrent use.
type Journal struct {
	mu         sync.Mutex
	lines      []string
	violations []string
}

// maxLines is far more than a run logs.
const maxLines = 20_000

// Write adds a line. It panics when the run is evidently caught in a loop, which no timeout on virtual time may end.
func (j *Journal) Write(line []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, string(line))
	if Replaying() {
		fmt.Printf("%s", line)
	}
	if len(j.lines) > maxLines {
		panic("the run is caught in a loop; its journal begins:\n" + strings.Join(j.lines[:maxLines/10], ""))
	}
	return len(line), nil
}

// Logf adds a line that begins with the time.
func (j *Journal) Logf(format string, args ...any) {
	fmt.Fprintf(j, "%s %s\n", time.Now().Format(timeFormat), fmt.Sprintf(format, args...))
}

// Logger returns a logger whose lines name a server.
func (j *Journal) Logger(server string) *slog.Logger {
	shortTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.String("at", a.Value.Time().Format(timeFormat))
		}
		return a
	}
	return slog.New(slog.NewTextHandler(j, &slog.HandlerOptions{ReplaceAttr: shortTime})).With("on", server)
}

// Violate records that a check has failed.
func (j *Journal) Violate(format string, args ...any) {
	j.Logf("VIOLATION "+format, args...)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.violations = append(j.violations, fmt.Sprintf(format, args...))
}

// Violations returns the failed checks so far.
func (j *Journal) Violations() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.violations)
}

// Count returns how many lines contain a text.
func (j *Journal) Count(text string) (lines int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, line := range j.lines {
		if strings.Contains(line, text) {
			lines++
		}
	}
	return lines
}

// String returns all lines.
func (j *Journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Join(j.lines, "")
}
