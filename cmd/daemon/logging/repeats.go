package logging

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// repeatSpan is how long repeats of a line are suppressed.
	repeatSpan = time.Second
	// maxRepeats bounds the number of tracked lines. Others are not suppressed.
	maxRepeats = 1024
)

// repeats suppresses and counts repeated lines (logging, rate limiting).
type repeats struct {
	// report logs how often a line was suppressed.
	report func(severity level, text string, times int)

	mu    sync.Mutex      // guards what follows
	more  map[lineKey]int // the lines logged in this span, with their repeat counts
	timer func(f func())  // calls f when the span is over
}

// lineKey identifies a logged line.
type lineKey struct {
	severity level
	text     string
}

func newRepeats(report func(severity level, text string, times int)) *repeats {
	return &repeats{
		report: report,
		more:   make(map[lineKey]int),
		timer:  func(f func()) { time.AfterFunc(repeatSpan, f) },
	}
}

// admit reports whether a line is to be logged.
func (r *repeats) admit(severity level, text []byte) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	line := lineKey{severity, string(text)}
	if times, known := r.more[line]; known {
		r.more[line] = times + 1
		return false
	}
	if len(r.more) == 0 {
		r.timer(r.flush)
	}
	if len(r.more) < maxRepeats {
		r.more[line] = 0
	}
	return true
}

// flush reports the counts and starts a new span.
func (r *repeats) flush() {
	r.mu.Lock()
	more := r.more
	r.more = make(map[lineKey]int)
	r.mu.Unlock()
	maps.DeleteFunc(more, func(_ lineKey, times int) bool { return times == 0 })
	byText := func(a, b lineKey) int { return strings.Compare(a.text, b.text) }
	for _, line := range slices.SortedFunc(maps.Keys(more), byText) {
		r.report(line.severity, line.text, more[line])
	}
}
