package main

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// A load of each kind runs through, with the same server on either side.
func TestSmoke(t *testing.T) {
	nats := reference(t)
	c := comparison{
		programs: []program{nats, {name: trellisName, path: nats.path}},
		rounds:   1,
		timing:   timing{window: 50 * time.Millisecond},
		dir:      t.TempDir(),
		log:      io.Discard,
	}
	small := []scenario{
		{name: "flood", counts: delivered, start: flood{publishers: 1, receivers: 2, size: 16, ownSIDs: true}.start},
		{name: "publish", counts: published, start: publishOnly(16)},
		{name: "requests", counts: replied, start: requesting(2)},
		{name: "light", counts: delivered, start: light(2, 1_000)},
		{name: "wildcards", counts: delivered, start: manyWildcards},
		{name: "stuck", counts: delivered, rawOnly: true, start: flood{publishers: 1, receivers: 1, size: 16, gaps: true}.start, intrude: getStuck},
		{name: "connect", counts: "connection", rawOnly: true, start: connecting(1)},
		{name: "secure", counts: delivered, tls: true, start: flood{publishers: 1, receivers: 1, size: 16 << 10}.start},
		{name: "secure connect", counts: "connection", rawOnly: true, tls: true, start: connecting(1)},
		{name: "churn", counts: "pair", rawOnly: true, start: churning(1)},
		{name: "watched", counts: "answer", rawOnly: true, monitor: true, start: func(l *load, _ generator) error {
			return l.addCounted(watch(l.addr, "subs=1", nil))
		}},
		{name: "store ahead", counts: stored, streams: interval, start: storing{clients: 2, size: 16}.in(interval)},
		{name: "store in memory", counts: stored, streams: inMemory, start: storing{clients: 1, size: 16, limit: 1 << 10}.in(inMemory)},
		{name: "store in many", counts: stored, streams: durable, start: storeInMany(3)},
		{name: "store and wait", counts: replied, streams: always, start: storing{clients: 2, size: 16, waits: true}.in(always)},
		{name: "fetch", counts: delivered, streams: durable, start: replaying(fetch, 16, pulled)},
		{name: "consume", counts: delivered, streams: durable, start: replaying(ongoing, 16, pulled)},
		{name: "consume large", counts: delivered, streams: interval, start: replaying(ongoing, 512<<10, 32)},
		{name: "steady", counts: delivered, streams: interval, rawOnly: true, start: steady(1_000)},
		{name: "push", counts: delivered, streams: durable, start: replaying(push, 16, pulled)},
		{name: "ordered", counts: delivered, streams: durable, start: replaying(ordered, 16, pulled)},
		{name: "consumers", counts: delivered, streams: durable, rawOnly: true, start: spreading(3)},
		{name: "queue", counts: delivered, streams: durable, start: working(2)},
		{name: "put", counts: replied, streams: durable, start: puttingKeys(1)},
		{name: "get", counts: replied, streams: durable, start: gettingKeys(2, 2*askedKeys)},
		{name: "look", counts: delivered, streams: durable, start: watchingKeys},
	}
	for _, g := range []generator{rawSockets{}, natsClient{}} {
		t.Run(g.name(), func(t *testing.T) {
			got, err := c.run(t.Context(), g, small)
			if err != nil {
				t.Fatal(err)
			}
			want := small
			if (g == natsClient{}) {
				want = slices.DeleteFunc(slices.Clone(small), func(s scenario) bool { return s.rawOnly })
			}
			if len(got.rows) != len(want) {
				t.Fatalf("%d rows for %d scenarios", len(got.rows), len(want))
			}
			for _, r := range got.rows {
				for i, samples := range r.samples {
					if len(samples) != 1 || !(samples[0].rate > 0) || !(samples[0].cpu > 0) || !(samples[0].resident > 0) {
						t.Errorf("%s, %s: %v", r.scenario, got.servers[i], samples)
					}
				}
				timed := r.counts == replied || r.scenario == "light" || r.scenario == "steady"
				if measured := r.samples[0][0].p99 > 0; measured != timed {
					t.Errorf("%s has a latency: %v, want %v", r.scenario, measured, timed)
				}
				gapped := r.scenario == "stuck"
				if measured := r.samples[0][0].gap > 0; measured != gapped {
					t.Errorf("%s has a longest gap: %v, want %v", r.scenario, measured, gapped)
				}
			}
		})
	}
}

// What the server refuses must not pass for a figure.
func TestRefusalIsAnError(t *testing.T) {
	nats := reference(t)
	// Not a flood, under which the client may see the refusal only after its end.
	forbidden := scenario{name: "forbidden", counts: published, start: func(l *load, g generator) error {
		return l.addCounted(g.publish(l.addr, publication{subjects: []string{"forbidden"}, size: 16, rate: 1_000}))
	}}
	for _, g := range []generator{rawSockets{}, natsClient{}} {
		_, err := measure(t.Context(), forbidden, g, nats, t.TempDir(), timing{window: time.Second})
		if err == nil || !strings.Contains(strings.ToLower(err.Error()), "permissions violation") {
			t.Errorf("%s: publishing without permission gave %v", g.name(), err)
		}
	}
}

// The subject that permissions forbid is open without them.
func TestOpenServerRefusesNothing(t *testing.T) {
	nats := reference(t)
	nats.open = true
	free := scenario{name: "free", counts: delivered, start: func(l *load, g generator) error {
		return oneToOne(l, g, []string{"forbidden"}, []string{"forbidden"})
	}}
	for _, g := range []generator{rawSockets{}, natsClient{}} {
		got, err := measure(t.Context(), free, g, nats, t.TempDir(), timing{window: 50 * time.Millisecond})
		if err != nil || !(got.rate > 0) {
			t.Errorf("%s: %v, %v", g.name(), got, err)
		}
	}
}

func TestCredentialsAreForServersThatAsk(t *testing.T) {
	for _, open := range []bool{false, true} {
		a := address{AddrPort: netip.MustParseAddrPort("127.0.0.1:4222"), open: open}
		config, line := string(a.configuration()), a.connectLine()
		if !strings.Contains(config, "host: 127.0.0.1\nport: 4222\n") {
			t.Errorf("open %v: configuration without the address:\n%s", open, config)
		}
		for text, want := range map[string]bool{config: !open, line: !open} {
			if got := strings.Contains(text, "user"); got != want {
				t.Errorf("open %v: names a user: %v, want %v:\n%s", open, got, want, text)
			}
		}
	}
}

func TestServerEndsWithItsContext(t *testing.T) {
	nats := reference(t)
	ctx, cancel := context.WithCancel(t.Context())
	s, err := startServer(ctx, nats, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	<-s.exited
}

func TestServerThatEndsAtOnce(t *testing.T) {
	script := filepath.Join(t.TempDir(), "broken")
	if err := os.WriteFile(script, []byte("#!/bin/sh\necho cannot start because of the moon\nexit 1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	_, err := startServer(t.Context(), program{name: "broken", path: script}, t.TempDir())
	if err == nil || !strings.Contains(err.Error(), "because of the moon") {
		t.Errorf("error %v, want one that shows what the server printed", err)
	}
}

func TestProcessReadings(t *testing.T) {
	before, err := cpuTime(os.Getpid())
	if err != nil || before <= 0 {
		t.Fatalf("CPU time %v, %v", before, err)
	}
	after, err := cpuTime(os.Getpid())
	if err != nil || after <= before {
		t.Errorf("CPU time went from %v to %v, %v", before, after, err)
	}
	all, anonymous, err := residentMemory(os.Getpid())
	if err != nil || anonymous <= 0 || all < anonymous {
		t.Errorf("resident %v, of which anonymous %v, %v", all, anonymous, err)
	}
	const nobody = 1<<22 + 1 // above the largest pid that Linux gives
	if _, err := cpuTime(nobody); err == nil {
		t.Error("a process that cannot exist has a CPU time")
	}
	if _, _, err := residentMemory(nobody); err == nil {
		t.Error("a process that cannot exist has memory")
	}
}

func TestParseMachineTime(t *testing.T) {
	busy, all, err := parseMachineTime("cpu  1 2 4 100 50 8 16 32 9 9\ncpu0 7 7 7 7 7 7 7 7 7 7\n")
	if err != nil || busy != 630*time.Millisecond || all != 2130*time.Millisecond {
		t.Errorf("busy %v of %v, %v", busy, all, err)
	}
	for _, text := range []string{"", "cpu 1 2 3", "intr 1 2 3 4 5 6 7 8", "cpu 1 2 3 4 5 6 7 x"} {
		if _, _, err := parseMachineTime(text); err == nil {
			t.Errorf("%q was read without an error", text)
		}
	}
}

func TestLatencyKeepsWhatFallsIntoTheWindow(t *testing.T) {
	var l latency
	r := l.recorder()
	r.record(time.Second)
	l.begin()
	for range 98 {
		r.record(100 * time.Microsecond)
	}
	l.recorder().record(time.Hour)
	r.record(3 * time.Millisecond)
	l.end()
	r.record(time.Second)
	p50, p99, p999 := l.quantiles()
	if longest := float64(longestLatency.Microseconds()); p999 < longest || p999 > 1.01*longest {
		t.Errorf("p99.9 %v µs, want %v", p999, longest)
	}
	if p50 < 99 || p50 > 101 || p99 < 2990 || p99 > 3010 {
		t.Errorf("p50 %v µs and p99 %v µs, want 100 and 3000", p50, p99)
	}
}

func TestOptions(t *testing.T) {
	for _, args := range []string{"-rounds 0", "-time 0s", "-warmup -1s", "-gen perl", "-server other", "-store shelf", "-store sqlite -server nats", "-run (", "-unknown", "stray",
		"-cluster -scale"} {
		var errs strings.Builder
		if _, err := parseOptions(strings.Fields(args), &errs); err == nil || errs.Len() == 0 {
			t.Errorf("%s: error %v, printed %q", args, err, errs.String())
		}
	}
	o, err := parseOptions([]string{"-run", "^publish"}, io.Discard)
	if err != nil || len(o.scenarios()) != 2 || len(o.generators()) != 1 {
		t.Errorf("%d scenarios, %d generators, %v", len(o.scenarios()), len(o.generators()), err)
	}
}

func TestWindowOfAScenario(t *testing.T) {
	given := timing{window: time.Second}
	for name, test := range map[string]struct {
		scenario scenario
		want     time.Duration
	}{
		"as given":            {scenario{}, time.Second},
		"stretched":           {scenario{stretch: 2}, 2 * time.Second},
		"not below its least": {scenario{least: 4 * time.Second}, 4 * time.Second},
		"above its least":     {scenario{least: time.Millisecond}, time.Second},
	} {
		if got := test.scenario.window(given); got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

func TestScenarioNamesAreUnique(t *testing.T) {
	seen := make(map[string]bool)
	for _, s := range scenarios() {
		if seen[s.name] {
			t.Errorf("two scenarios are called %q", s.name)
		}
		seen[s.name] = true
	}
}

// Streams are kept where the table says that they are.
func TestStorages(t *testing.T) {
	if testing.Short() {
		t.Skip("SKIPPED, NOTHING WAS RUN: -short leaves out what has to build trellis")
	}
	trellis := builtTrellis(t)
	for _, storage := range storageNames() {
		small := scenario{counts: stored, streams: durable, start: func(l *load, g generator) error {
			if found, err := filepath.Glob(filepath.Join(l.addr.store, "streams*")); len(found) == 0 {
				t.Errorf("%s: nothing is stored there (%v)", storage, err)
			}
			return storing{clients: 1, size: 16}.in(durable)(l, g)
		}}
		got, err := measure(t.Context(), small, rawSockets{}, trellis.beside(storage)[1], t.TempDir(), timing{window: time.Second}) // a busy disk may take long for the first message
		if err != nil || !(got.rate > 0) {
			t.Errorf("%s: %v, %v", storage, got, err)
		}
	}
}

// A restart is measured with everything that was stored before it.
func TestRestart(t *testing.T) {
	again := scenario{name: "restart", streams: durable, restarts: true, start: fillForRestart(1_000)}
	got, err := measure(t.Context(), again, rawSockets{}, reference(t), t.TempDir(), timing{})
	if err != nil || !(got.restart > 0) || !(got.cpu > 0) || !(got.resident > 0) {
		t.Errorf("%v, %v", got, err)
	}
}

// What a stream refuses must not pass for an acknowledgement.
func TestStreamThatRefuses(t *testing.T) {
	nats := reference(t)
	refusing := scenario{counts: stored, streams: durable, start: func(l *load, g generator) error {
		if err := l.makeStream(jetstream.StreamConfig{MaxMsgSize: 1}); err != nil {
			return err
		}
		return l.storeAhead(g, 1, publication{subjects: []string{streamSubject}, size: 16})
	}}
	var running sync.WaitGroup // each measurement waits seconds for a first message
	defer running.Wait()
	for _, g := range []generator{rawSockets{}, natsClient{}} {
		running.Go(func() {
			got, err := measure(t.Context(), refusing, g, nats, t.TempDir(), timing{window: time.Millisecond})
			if err == nil || errors.Is(err, errSilent) {
				t.Errorf("%s: %v, %v", g.name(), got, err)
			}
		})
	}
}
