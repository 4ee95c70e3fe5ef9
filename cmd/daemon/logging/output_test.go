package logging

import (
	"bytes"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/test/kit/transcript"
)

// waitUntil waits until a condition holds that nobody announces.
func waitUntil(t *testing.T, holds func() bool) {
	t.Helper()
	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()
	deadline := time.After(transcript.Patience)
	for !holds() {
		select {
		case <-poll.C:
		case <-deadline:
			t.Fatalf("not within %v", transcript.Patience)
		}
	}
}

// process is the process whose log a test writes.
func process(stderr *transcript.Transcript) Process {
	return Process{Name: "trellis", PID: 7, Stderr: stderr}
}

// opened opens a log for the time of a test. A line above debugging is written when its call returns, even on a busy
// machine.
func opened(t *testing.T, o config.Logging, stderr *transcript.Transcript) *Log {
	t.Helper()
	l := openedToFail(t, o, stderr)
	l.queue.writeTimeout = transcript.Patience
	return l
}

// openedToFail opens a log whose destination is going to fail. Its callers wait as briefly as in a server.
func openedToFail(t *testing.T, o config.Logging, stderr *transcript.Transcript) *Log {
	t.Helper()
	l, err := Open(&o, process(stderr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l
}

var errBroken = errors.New("broken")

// faulty is a destination that can be broken or slow. Its lines are those of
// plain entries.
type faulty struct {
	*transcript.Transcript
	pending bytes.Buffer

	mu     sync.Mutex
	broken bool
	tried  chan struct{} // receives for each flush while broken
	mended chan struct{} // closed when it is not broken any more
	hold   chan struct{} // a flush waits until it is closed, if it is not nil
	closed bool
}

func newFaulty() *faulty {
	return &faulty{Transcript: transcript.New(), tried: make(chan struct{})}
}

func (f *faulty) add(e entry, lines formatter) {
	f.pending.Write(lines.appendLine(nil, e))
}

func (f *faulty) flush() error {
	f.mu.Lock()
	broken, mended, hold := f.broken, f.mended, f.hold
	f.mu.Unlock()
	if hold != nil {
		<-hold
	}
	if broken {
		select {
		case f.tried <- struct{}{}:
		case <-mended:
		}
		return errBroken
	}
	_, err := f.pending.WriteTo(f.Transcript)
	return err
}

func (f *faulty) reopen() error { return errNoFile }

func (f *faulty) close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	return nil
}

func (f *faulty) set(broken bool, hold chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case broken && !f.broken:
		f.mended = make(chan struct{})
	case f.broken && !broken:
		close(f.mended)
	}
	f.broken, f.hold = broken, hold
}
