package transcript

import (
	"bytes"
	"strings"
	"sync"
	"testing"
	"time"
)

// Patience is how long a test waits for what is bound to happen.
const Patience = 30 * time.Second

// Transcript is what was written so far. Any goroutine may write and read.
type Transcript struct {
	mu    sync.Mutex
	text  bytes.Buffer
	grown chan struct{} // closed and replaced by each write
}

// New returns an empty transcript.
func New() *Transcript { return &Transcript{grown: make(chan struct{})} }

// Write implements io.Writer. It never fails.
func (t *Transcript) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	close(t.grown)
	t.grown = make(chan struct{})
	return t.text.Write(p)
}

// String returns everything that was written so far.
func (t *Transcript) String() string {
	text, _ := t.Now()
	return text
}

// Now returns the same, and what is closed as soon as there is more.
func (t *Transcript) Now() (text string, grown <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String(), t.grown
}

// WaitFor waits until part was written, and returns everything.
func (t *Transcript) WaitFor(tb testing.TB, part string) string {
	tb.Helper()
	deadline := time.After(Patience)
	for {
		text, grown := t.Now()
		if strings.Contains(text, part) {
			return text
		}
		select {
		case <-grown:
		case <-deadline:
			tb.Fatalf("no %q within %v:\n%s", part, Patience, text)
		}
	}
}
