//go:build simulation

package simulation

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/trellismq/trellis/internal/base/mistake"
	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/testrun"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// Each seed runs in a process of its own, so that a panic or a hang ends only that one.
const (
	seedVariable     = "TRELLIS_SIMULATION_CHILD"
	mistakesVariable = "TRELLIS_SIMULATION_MISTAKES"
	// historiesVariable names a directory for the full histories of failed seeds.
	historiesVariable = "TRELLIS_SIMULATION_HISTORIES"
	// runLimit bounds a run, and stallLimit a standstill of virtual time. Waiting for a processor counts for neither.
	runLimit   = 3 * time.Minute
	stallLimit = 10 * time.Second
	// shortHistory is the number of lines that a failure prints.
	shortHistory = 60
)

func TestMain(m *testing.M) {
	// The store commands call signal.Notify. Its first call makes channels for the runtime, which must be in no bubble.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	signal.Stop(signals)
	os.Exit(testrun.InMemory(m.Run))
}

// scenario is a kind of run.
type scenario struct {
	test     string // that runs it
	simulate func(t *testing.T, network *vnet.Network, seed uint64)
	covers   []string // as of a feature, in every run
}

var (
	underFaults = scenario{
		test: "TestSimulation", simulate: simulate,
		covers: []string{
			"module streams", "module jetstream", "kind KindClient", "kind KindRouter", "kind KindService",
			"kind forServer", "kind forService", "kind forClient", "kind forPeer",
			"source core/broker/endpoint.go",
			"source core/delivery/source.go", "source core/mesh/peer/input.go",
			"source core/session/conn.go", "source plugins/streams/replication/transport/endpoint.go",
			"source plugins/jetstream/jetstream.go", "source plugins/jetstream/stream.go",
			"source plugins/jetstream/internal/consumer/relay.go", "source plugins/system/cluster.go",
			"source plugins/system/system.go",
		},
	}
	underPlannedChanges = scenario{
		test: "TestPlannedChanges", simulate: simulatePlannedChanges,
		covers: []string{
			"kind KindLeaf", "kind forLeaf", "kind forLeaderQueue",
			"source core/mesh/peer/leaf.go", "source plugins/system/hold.go",
		},
	}
	nearLimits = scenario{
		test: "TestNearLimits", simulate: simulateNearLimits,
		covers: []string{
			"source plugins/jetstream/internal/mirror/release.go",
			"source plugins/jetstream/internal/snapshot/send.go", "source plugins/jetstream/internal/snapshot/receive.go",
		},
	}
)

// runIfChild runs the seed that a parent has asked for, if any, and then ends the process.
func (s scenario) runIfChild(t *testing.T) {
	seed, err := strconv.ParseUint(os.Getenv(seedVariable), 10, 64)
	if err != nil {
		return
	}
	for m := range strings.Lines(os.Getenv(mistakesVariable)) {
		mistake.Plant(mistake.Mistake(strings.TrimSpace(m)))
	}
	var advanced atomic.Bool
	run := vnet.Test
	if simkit.Replaying() {
		run = vnet.Replay
	} else {
		go watchClock(&advanced)
	}
	run(t, func(t *testing.T) {
		go func() {
			for range time.Tick(poll / 10) {
				advanced.Store(true)
			}
		}()
		s.simulate(t, vnet.Current(), seed)
		if t.Failed() {
			os.Exit(1)
		}
		fmt.Println(passedLine)
		os.Exit(0)
	})
}

// watchClock ends the process if virtual time stands still, because a goroutine spins or waits for a mutex, or if the
// run does not end.
func watchClock(advanced *atomic.Bool) {
	for range runLimit / stallLimit {
		vnet.SleepOwnTime(stallLimit, nil)
		moved := advanced.Swap(false)
		if !moved {
			crash(`virtual time stands still; look for a goroutine of the bubble that is not "durable"`)
		}
	}
	crash(fmt.Sprint("the run has not ended after ", runLimit))
}

// crash ends the process with the stacks of all goroutines.
func crash(reason string) {
	debug.SetTraceback("all")
	panic(reason)
}

// result is the outcome of one seed.
type result struct {
	output   string
	failure  string // empty if the seed has passed
	events   []string
	meetings []meeting
}

func (s scenario) runSeed(t *testing.T, seed uint64, mistakes ...mistake.Mistake) result {
	dir, err := os.MkdirTemp("", "seed")
	must(err)
	defer os.RemoveAll(dir)
	var planted strings.Builder
	for _, m := range mistakes {
		fmt.Fprintln(&planted, m)
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+s.test+"$")
	child.Env = append(os.Environ(), fmt.Sprint(seedVariable, "=", seed), mistakesVariable+"="+planted.String(),
		"TMPDIR="+dir, "GOMAXPROCS=1", "GOGC=400")
	output, err := child.CombinedOutput()
	r := parseResult(string(output))
	if r.failure == "" && (err != nil || !strings.Contains(r.output, passedLine)) {
		r.failure = fmt.Sprintf("the run ended without a verdict: %v\n%s", err, output[max(0, len(output)-4000):])
	}
	return r
}

func parseResult(output string) result {
	r, rest := result{output: output}, output
	for r.failure == "" && rest != "" {
		var line string
		line, rest, _ = strings.Cut(rest, "\n")
		switch {
		case strings.HasPrefix(line, eventPrefix):
			r.events = append(r.events, line[len(eventPrefix):])
		case strings.HasPrefix(line, meetingPrefix):
			operation, fault, _ := strings.Cut(line[len(meetingPrefix):], "\t")
			r.meetings = append(r.meetings, meeting{operation, fault})
		case strings.HasPrefix(line, violationPrefix):
			r.failure = line[len(violationPrefix):]
		case strings.HasPrefix(line, "panic: "), strings.HasPrefix(line, "fatal error: "):
			r.failure = fmt.Sprintf("%s\n%.3000s", line, rest)
		}
	}
	return r
}

// report fails the test with the seed's short history.
func (r result) report(t *testing.T, seed uint64) {
	t.Errorf("seed %d: %s\n%s", seed, r.failure, strings.Join(r.events[max(0, len(r.events)-shortHistory):], "\n"))
	if dir := os.Getenv(historiesVariable); dir != "" {
		must(os.MkdirAll(dir, 0o750))
		must(os.WriteFile(filepath.Join(dir, fmt.Sprint(seed, ".txt")), []byte(r.output), 0o600))
	}
}

// meetingTable shows in how many seeds each operation has met each fault.
func meetingTable(counts map[meeting]int) string {
	rows, columns := make(map[string]bool), make(map[string]bool)
	for _, a := range slices.Concat(faults, finales) {
		rows[a.name] = true
	}
	for _, a := range operations {
		columns[a.name] = true
	}
	for m := range counts {
		columns[m.operation] = true
	}
	var text strings.Builder
	table, heads := tabwriter.NewWriter(&text, 0, 0, 2, ' ', tabwriter.AlignRight), slices.Sorted(maps.Keys(columns))
	fmt.Fprintf(table, "\t%s\t\n", strings.Join(heads, "\t"))
	for _, fault := range slices.Sorted(maps.Keys(rows)) {
		fmt.Fprintf(table, "%s\t", fault)
		for _, operation := range heads {
			fmt.Fprintf(table, "%d\t", counts[meeting{operation, fault}])
		}
		fmt.Fprintln(table)
	}
	must(table.Flush())
	return text.String()
}
