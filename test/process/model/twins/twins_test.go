//go:build integration

package twins

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/test/kit/histories"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestMain(m *testing.M) {
	if os.Getenv(proto.Handshake.MagicCookieKey) != "" {
		plugin.Serve(plugin.Drivers{Storage: fallibleDriver{}})
	}
	os.Exit(server.Main(m))
}

func TestDisturbedServerGivesTheResultsOfItsCalmTwin(t *testing.T) { runHistories(t, 1, false) }

func TestDisturbedClusterGivesTheResultsOfItsCalmTwin(t *testing.T) { runHistories(t, 3, false) }

func TestServerWithOutagesGivesTheResultsOfItsCalmTwin(t *testing.T) { runHistories(t, 1, true) }

func TestClusterWithOutagesGivesTheResultsOfItsCalmTwin(t *testing.T) {
	testsize.ExtendedOnly(t)
	runHistories(t, 3, true)
}

// seeds returns those of a search, or else two fixed ones.
func seeds() []uint64 {
	if os.Getenv("TRELLIS_SIMULATION_FIRST_SEED") != "" {
		return simkit.Seeds(1)
	}
	return []uint64{123, 64230001}
}

func runHistories(t *testing.T, servers int, hasOutages bool) {
	t.Parallel()
	for _, seed := range seeds() {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			r := &twinRun{t: t, ledger: newLedger()}
			t.Cleanup(r.report)
			r.twins = [2]*twin{startTwin(t, calm, 1, false), startTwin(t, disturbed, servers, hasOutages)}
			options := histories.Options{
				Seed: seed, Steps: testsize.Pick(60, 150), Clustered: servers > 1, Outages: hasOutages,
			}
			for _, step := range histories.Generate(options) {
				r.take(step)
			}
			r.finish()
		})
	}
}

// twinRun takes each step of a history on both twins, and compares them.
type twinRun struct {
	t      *testing.T
	twins  [2]*twin // the calm one first
	ledger *ledger
	rested view     // of the calm twin, after the last step
	told   []string // the steps so far
}

func (r *twinRun) take(step histories.Step) {
	r.told = append(r.told, describe(step))
	step.Action = r.resolve(step.Action)
	want := r.twins[0].take(step)
	got := r.twins[1].take(step)
	if _, isPurge := step.Action.(histories.Purge); isPurge && isOutage(step.Disturbance) {
		got.other = want.other // the attempt in doubt may have removed the messages
	}
	if err := difference("the responses", want.lines(), got.lines()); err != nil {
		r.t.Fatal(err)
	}
	r.ledger.record(step, want, r.rested)
	r.awaitRest()
}

// awaitRest waits until both twins have done all that the ledger expects, and show the same. A look costs much, so the
// pauses grow longer than those of package poll.
func (r *twinRun) awaitRest() {
	start := time.Now()
	for err := r.checkRest(); err != nil; err = r.checkRest() {
		if time.Since(start) > natsgo.Patience {
			r.t.Fatal(err)
		}
		time.Sleep(time.Since(start) / 4)
	}
	r.ledger.settle(r.rested)
}

func (r *twinRun) checkRest() (err error) {
	var views [2]view
	for i, tw := range r.twins {
		if views[i], err = tw.look(); err != nil {
			return fmt.Errorf("%s twin: %w", tw.temper, err)
		}
	}
	r.ledger.forgiveRemoved(views)
	for i, tw := range r.twins {
		if err := r.ledger.check(views[i]); err != nil {
			return fmt.Errorf("%s twin: %w", tw.temper, err)
		}
	}
	r.rested = views[0]
	return r.ledger.compare(views)
}

// finish reads all messages again, and checks that nothing is owed.
func (r *twinRun) finish() {
	r.told = append(r.told, "the end")
	for _, tw := range r.twins {
		clear(tw.messages)
	}
	r.awaitRest()
	if err := r.ledger.checkNothingOwed(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *twinRun) report() {
	if !r.t.Failed() {
		return
	}
	r.t.Logf("the history:\n%s", strings.Join(r.told, "\n"))
	for _, tw := range r.twins {
		if tw != nil {
			r.t.Logf("warnings of the %s twin:\n%s", tw.temper, tw.warnings())
		}
	}
}

// difference returns an error with the first lines that only one twin has.
func difference(what string, calmLines, disturbedLines []string) error {
	if slices.Equal(calmLines, disturbedLines) {
		return nil
	}
	if slices.Equal(slices.Sorted(slices.Values(calmLines)), slices.Sorted(slices.Values(disturbedLines))) {
		first := 0
		for calmLines[first] == disturbedLines[first] {
			first++
		}
		return fmt.Errorf("%s have another order\nnext on the calm twin: %s\nnext on the disturbed twin: %s",
			what, calmLines[first], disturbedLines[first])
	}
	only := func(these, others []string) string {
		counts := make(map[string]int)
		for _, line := range others {
			counts[line]++
		}
		var lines []string
		for _, line := range these {
			counts[line]--
			if counts[line] < 0 {
				lines = append(lines, line)
			}
		}
		return fmt.Sprintf("%d of %d\n  %s", len(lines), len(these), strings.Join(lines[:min(len(lines), 4)], "\n  "))
	}
	return fmt.Errorf("%s differ\nonly on the calm twin: %s\nonly on the disturbed twin: %s",
		what, only(calmLines, disturbedLines), only(disturbedLines, calmLines))
}

// describe returns a step as a line of the report.
func describe(step histories.Step) string {
	var text string
	switch a := step.Action.(type) {
	case nil:
	case histories.Publish:
		text = fmt.Sprintf("Publish %s, %s: %d messages from %s",
			a.Stream, a.Mode, len(a.Messages), idOf(a.Messages[0]))
		for _, m := range a.Messages[:min(len(a.Messages), 13)] {
			text += fmt.Sprint(" ", m.Subject)
			if len(m.Header) > 2 && a.Mode != histories.AtomicBatch || m.Size == histories.Large {
				text += fmt.Sprint(m.Header, m.Size)
			}
		}
	case histories.EditStream:
		text = fmt.Sprintf("EditStream, %d changes: %s", len(a.Configs), encode(a.Configs[len(a.Configs)-1]))
	case histories.EditConsumer:
		text = fmt.Sprintf("EditConsumer %s, %d changes: %s",
			a.Stream, len(a.Configs), encode(a.Configs[len(a.Configs)-1]))
	default:
		text = strings.TrimPrefix(fmt.Sprintf("%T %s", a, encode(a)), "histories.")
	}
	if p := step.Traffic; p != nil {
		text += fmt.Sprintf(" WITH traffic to %s from %s", p.Stream, idOf(p.Messages[0]))
	}
	if d := step.Disturbance; d != nil {
		text += fmt.Sprintf(" WITH %s of %s", d.Kind, d.Stream)
	}
	return text
}
