package logging

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/test/kit/transcript"
)

func TestLevels(t *testing.T) {
	stderr := transcript.New()
	l := opened(t, config.Logging{}, stderr)
	say := func() {
		l.Noticef("%d", 1)
		l.Warnf("%d", 2)
		l.Errorf("%d", 3)
		l.Debugf("%d", 4)
		l.Tracef("%d", 5)
		l.Fatalf("%d", 6)
	}
	say()
	if l.Debug() || l.Trace() {
		t.Error("quiet log wants debugging or tracing")
	}
	if want := "[7] [INF] 1\n[7] [WRN] 2\n[7] [ERR] 3\n[7] [FTL] 6\n"; stderr.String() != want {
		t.Errorf("logged %q, want %q", stderr, want)
	}
	stderr = transcript.New()
	l = opened(t, config.Logging{Debug: true, Trace: true}, stderr)
	say()
	if want := "[7] [INF] 1\n[7] [WRN] 2\n[7] [ERR] 3\n[7] [DBG] 4\n[7] [TRC] 5\n[7] [FTL] 6\n"; stderr.String() != want {
		t.Errorf("logged %q, want %q", stderr, want)
	}
}

// Every line of every goroutine is logged once, in the order of the goroutine.
func TestNothingIsLost(t *testing.T) {
	const writers, lines = 8, 2000
	stderr := transcript.New()
	l := opened(t, config.Logging{Trace: true}, stderr)
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for i := range lines {
				l.Tracef("writer %d line %d", w, i)
			}
		})
	}
	all.Wait()
	l.Close()
	var next [writers]int
	for line := range strings.Lines(stderr.String()) {
		var w, i int
		if _, err := fmt.Sscanf(line, "[7] [TRC] writer %d line %d\n", &w, &i); err != nil || next[w] != i {
			t.Fatalf("line %q, expected line %d", line, next[w])
		}
		next[w]++
	}
	for w, n := range next {
		if n != lines {
			t.Errorf("%d lines of writer %d", n, w)
		}
	}
}

func TestClosedLogIsSilent(t *testing.T) {
	stderr := transcript.New()
	l := opened(t, config.Logging{}, stderr)
	l.Noticef("before")
	l.Close()
	l.Noticef("after")
	l.Close()
	if stderr.String() != "[7] [INF] before\n" {
		t.Errorf("logged %q", stderr)
	}
}

// A destination that hangs holds nobody up for long, and says afterwards how many
// lines it cost.
func TestDestinationThatHangs(t *testing.T) {
	to, stderr := newFaulty(), transcript.New()
	hold := make(chan struct{})
	to.set(false, hold)
	l := newLog(&config.Logging{Debug: true}, process(stderr), to, false)
	defer l.Close()
	l.Noticef("first")
	line := strings.Repeat("x", queueLimit/16)
	start := time.Now()
	for range 64 {
		l.Debugf("%s", line)
	}
	// One wait for the first line, one for room.
	if took := time.Since(start); took > transcript.Patience {
		t.Errorf("64 lines took %v", took)
	}
	close(hold)
	to.set(false, nil)
	text := to.WaitFor(t, "Lost ")
	kept := strings.Count(text, line)
	if kept == 0 || kept >= 64 || !strings.HasPrefix(text, "[7] [INF] first\n") {
		t.Errorf("%d lines were kept; the log begins with %.40q", kept, text)
	}
	if want := fmt.Sprintf("[7] [WRN] Lost %d log lines: ", 64-kept); !strings.Contains(text, want) {
		t.Errorf("no %q in %q", want, strings.ReplaceAll(text, line, "..."))
	}
}

// A destination that fails is spoken of once, tried again, and gets everything.
func TestDestinationThatFails(t *testing.T) {
	to, stderr := newFaulty(), transcript.New()
	l := newLog(&config.Logging{Debug: true}, process(stderr), to, false)
	defer l.Close()
	to.set(true, nil)
	l.Debugf("first")
	<-to.tried
	l.Debugf("second")
	<-to.tried
	l.Noticef("third")
	<-to.tried
	to.set(false, nil)
	text := to.WaitFor(t, "third")
	to.WaitFor(t, "The log could not be written for ")
	for _, line := range []string{"[7] [DBG] first\n", "[7] [DBG] second\n", "[7] [INF] third\n"} {
		if strings.Count(text, line) != 1 {
			t.Errorf("%q is not once in %q", line, text)
		}
	}
	if got := stderr.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, " cannot write the log: broken; ") {
		t.Errorf("stderr has %q", got)
	}
}

// The end does not wait for a destination that does not come back.
func TestCloseWhileTheDestinationFails(t *testing.T) {
	to, stderr := newFaulty(), transcript.New()
	l := newLog(&config.Logging{Debug: true}, process(stderr), to, false)
	to.set(true, nil)
	l.Debugf("first")
	<-to.tried
	closed := make(chan struct{})
	go func() {
		l.Close()
		close(closed)
	}()
	for {
		select {
		case <-to.tried:
			continue
		case <-closed:
		}
		break
	}
	if !to.closed {
		t.Error("the destination was not closed")
	}
}

func TestRepeatedLines(t *testing.T) {
	stderr := transcript.New()
	l := opened(t, config.Logging{}, stderr)
	ends := make(chan func(), 1)
	l.repeats.timer = func(f func()) { ends <- f }
	for range 3 {
		l.Errorf("out of %s", "order")
		l.Warnf("low on memory")
		l.Noticef("hello")
	}
	l.Warnf("low on memory")
	(<-ends)()
	l.Errorf("out of order")
	(<-ends)()
	if len(ends) != 0 {
		t.Error("a second timer runs")
	}
	want := "[7] [ERR] out of order\n[7] [WRN] low on memory\n" + strings.Repeat("[7] [INF] hello\n", 3) +
		"[7] [WRN] low on memory (3 times more within 1s)\n[7] [ERR] out of order (2 times more within 1s)\n[7] [ERR] out of order\n"
	if stderr.String() != want {
		t.Errorf("logged\n%s, want\n%s", stderr, want)
	}
}

// More different lines than are remembered are all logged.
func TestManyDifferentLines(t *testing.T) {
	r := newRepeats(nil)
	r.timer = func(func()) {}
	for i := range 2 * maxRepeats {
		if !r.admit(levelError, fmt.Append(nil, i)) {
			t.Fatalf("line %d is held back", i)
		}
	}
	if len(r.more) > maxRepeats {
		t.Errorf("%d lines are remembered", len(r.more))
	}
}

func TestTerminal(t *testing.T) {
	pipe, other, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	defer pipe.Close()
	if isTerminal(pipe) || isTerminal(transcript.New()) {
		t.Error("a pipe or a buffer is taken for a terminal")
	}
	if null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0); err == nil {
		defer null.Close()
		if !isTerminal(null) {
			t.Error("a character device gets no colours")
		}
		if (target{file: "f"}).coloured(Process{Stderr: null}) {
			t.Error("a file gets colours")
		}
	}
}
