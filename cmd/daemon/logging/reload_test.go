package logging

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/test/kit/transcript"
)

// reloaded goes over to other options.
func reloaded(t *testing.T, l *Log, old, next config.Logging) {
	t.Helper()
	c, err := l.Prepare(context.Background(), &config.Options{Logging: old}, &config.Options{Logging: next})
	if err != nil {
		t.Fatal(err)
	}
	c.Commit()
}

// Each change of destination takes the next line to the new one, and back.
func TestReloadOfDestinations(t *testing.T) {
	folder := t.TempDir()
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	stderr := transcript.New()
	places := []struct {
		options config.Logging
		read    func() string // the last line
	}{
		{config.Logging{}, stderr.String},
		{config.Logging{File: filepath.Join(folder, "a.log")}, func() string { return content(t, filepath.Join(folder, "a.log")) }},
		{config.Logging{File: filepath.Join(folder, "b.log")}, func() string { return content(t, filepath.Join(folder, "b.log")) }},
		{config.Logging{RemoteSyslog: "udp://" + udp.LocalAddr().String()}, func() string {
			datagram := make([]byte, 1000)
			n, _, err := udp.ReadFrom(datagram)
			if err != nil {
				t.Fatal(err)
			}
			return string(datagram[:n])
		}},
	}
	l := opened(t, places[0].options, stderr)
	now := places[0].options
	for i, from := range places {
		for j, to := range places {
			reloaded(t, l, now, from.options)
			reloaded(t, l, from.options, to.options)
			now = to.options
			text := fmt.Sprintf("from %d to %d", i, j)
			l.Noticef("%s", text)
			if got := to.read(); !strings.HasSuffix(got, text+"\n") {
				t.Errorf("%s: the last line is in %q", text, got)
			}
		}
	}
}

func TestReloadOfForms(t *testing.T) {
	stderr := transcript.New()
	old := config.Logging{}
	l := opened(t, old, stderr)
	for _, step := range []struct {
		options config.Logging
		want    string
	}{
		{config.Logging{Debug: true}, "[7] [INF] hello\n[7] [DBG] hello\n[7] [ERR] end\n"},
		{config.Logging{Trace: true}, "[7] [INF] hello\n[7] [TRC] hello\n[7] [ERR] end\n"},
		{config.Logging{Format: config.LogJSON}, `{"level":"INFO","msg":"hello","pid":7}` + "\n" + `{"level":"ERROR","msg":"end","pid":7}` + "\n"},
		{config.Logging{}, "[7] [INF] hello\n[7] [ERR] end\n"},
		{config.Logging{Time: true}, "[7] 2026/11/20 01:02:03.000004 [INF] hello\n"},
		{config.Logging{Time: true, TimeUTC: true}, "[7] 2026/11/19 23:02:03.000004 [INF] hello\n"},
	} {
		reloaded(t, l, old, step.options)
		old = step.options
		if old.Time {
			// The hour of this line is the only one that can be told beforehand.
			l.queue.put(levelInfo, moment, []byte("hello"))
		} else {
			l.Noticef("hello")
			l.Debugf("hello")
			l.Tracef("hello")
			l.queue.put(levelError, moment, []byte("end"))
		}
		if got := stderr.String(); !strings.HasSuffix(got, step.want) {
			t.Errorf("%+v: logged %q, want %q", step.options, got, step.want)
		}
	}
}

// While lines are logged, one file takes over from the other: each line is in
// exactly one of them.
func TestReloadLosesNothing(t *testing.T) {
	const writers, lines, reloads = 4, 3000, 20
	folder := t.TempDir()
	options := func(i int) config.Logging {
		return config.Logging{Debug: true, File: filepath.Join(folder, fmt.Sprint(i))}
	}
	l := opened(t, options(0), transcript.New())
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for i := range lines {
				l.Debugf("writer %d line %d", w, i)
			}
		})
	}
	for i := range reloads {
		reloaded(t, l, options(i), options(i+1))
		if i%4 == 0 {
			l.Reopen()
		}
	}
	all.Wait()
	l.Close()
	var text strings.Builder
	for i := range reloads + 1 {
		// The last file is removed if all lines were logged before.
		part, err := os.ReadFile(options(i).File)
		if err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
		text.Write(part)
	}
	var next [writers]int
	for line := range strings.Lines(text.String()) {
		if strings.Contains(line, "re-opened") {
			continue
		}
		var w, i int
		if _, err := fmt.Sscanf(line, "[7] [DBG] writer %d line %d\n", &w, &i); err != nil || next[w] != i {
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

// What cannot be opened changes nothing, and what is not needed leaves nothing.
func TestReloadThatFails(t *testing.T) {
	stderr := transcript.New()
	old := config.Logging{}
	l := opened(t, old, stderr)
	for text, next := range map[string]config.Logging{
		"error opening file: open ":            {File: filepath.Join(t.TempDir(), "no", "server.log"), Debug: true},
		`error invalid network type: "ftp"`:    {RemoteSyslog: "ftp://h:1", Debug: true},
		`error connecting to syslog: "dial un`: {RemoteSyslog: "unix://" + filepath.Join(t.TempDir(), "none"), Debug: true},
	} {
		_, err := l.Prepare(context.Background(), &config.Options{Logging: old}, &config.Options{Logging: next})
		if err == nil || !strings.HasPrefix(err.Error(), text) {
			t.Errorf("error %v, want %s", err, text)
		}
	}
	fresh := filepath.Join(t.TempDir(), "fresh.log")
	existing := filepath.Join(t.TempDir(), "existing.log")
	if err := os.WriteFile(existing, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{fresh, existing} {
		c, err := l.Prepare(context.Background(), &config.Options{}, &config.Options{Logging: config.Logging{File: path, Debug: true}})
		if err != nil {
			t.Fatal(err)
		}
		c.Abort()
	}
	if _, err := os.Stat(fresh); !os.IsNotExist(err) {
		t.Error("a file that was not needed is there:", err)
	}
	if _, err := os.Stat(existing); err != nil {
		t.Error(err)
	}
	l.Noticef("as before")
	if l.Debug() || stderr.String() != "[7] [INF] as before\n" {
		t.Errorf("debug %v, logged %q", l.Debug(), stderr)
	}
}

// A destination that fails is left with what it did not take.
func TestReloadWhileTheDestinationFails(t *testing.T) {
	to, stderr := newFaulty(), transcript.New()
	old := config.Logging{Debug: true, File: "elsewhere"}
	l := newLog(&old, process(stderr), to, false)
	defer l.Close()
	to.set(true, nil)
	l.Debugf("first")
	<-to.tried
	l.Debugf("second")
	next := config.Logging{Debug: true, File: filepath.Join(t.TempDir(), "server.log")}
	reload := make(chan struct{})
	go func() {
		reloaded(t, l, old, next)
		close(reload)
	}()
	for done := false; !done; {
		select {
		case <-to.tried: // while the reload has not come
		case <-reload:
			done = true
		}
	}
	l.Noticef("third")
	waitUntil(t, func() bool {
		got := content(t, next.File)
		return strings.Contains(got, "[DBG] first\n") && strings.Contains(got, "[DBG] second\n") && strings.Contains(got, "[INF] third\n")
	})
}
