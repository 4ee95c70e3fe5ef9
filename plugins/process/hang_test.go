package process

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/transform"
)

// remoteTransformer is a transformer of a fleet. Each call has a second.
type remoteTransformer struct {
	*transformer
	err error // of the last try
}

func (f *fleet) transformer(h host.Host) *remoteTransformer {
	f.t.Helper()
	opened, err := f.plugin.Transform.Open(f.t.Context(), f.settings("{}"), h)
	must(f.t, err)
	f.t.Cleanup(func() { _ = opened.Close(context.Background()) })
	return &remoteTransformer{transformer: opened.(*transformer)}
}

func batchOf(payloads string) *transform.Batch {
	b := &transform.Batch{Hook: transform.OnPublish}
	for payload := range strings.FieldsSeq(payloads) {
		b.Messages = append(b.Messages, transform.Message{Payload: []byte("<<" + payload + ">>")})
	}
	return b
}

// results describes an answer: "dropped", the reason of a temporary failure, or "none" for each message that it has.
func results(answer *transform.Answer) string {
	var texts []string
	for i := range answer.Answered() {
		switch r := answer.Result(i, 0); {
		case r.Verdict == transform.Dropped:
			texts = append(texts, "dropped")
		case r.Temporary():
			texts = append(texts, string(r.Reason()))
		default:
			texts = append(texts, "none")
		}
	}
	return strings.Join(texts, " ")
}

func (r *remoteTransformer) try(payloads string) string {
	var answer transform.Answer
	r.err = r.TransformWithin(context.Background(), time.Second, batchOf(payloads), &answer)
	return results(&answer)
}

// withEffects is a host that grants a service which must not be called twice for a message.
type withEffects struct{ host.Host }

func (withEffects) GrantsEffects() bool { return true }

func TestFailureOfAMessageCostsNoOtherAndRepeatsNoEffect(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		payloads      string
		effects       bool
		results, sent string
		err           string
		restarts      int
	}{
		{"slow ok", false, "dropped dropped", "[slow ok]", "", 0},
		{"late", false, "", "[late]", "too late", 0},
		{"ok fails", false, "", "[ok fails]", "cannot parse", 0},
		{"dies1", false, "dropped", "[dies1 dies1]", "", 1},
		{"dies", false, "process exited", "[dies dies]", crashed, 2},
		{"dies", true, "process exited", "[dies]", crashed, 1},
		{"ok dies", false, "", "[ok dies]", crashed, 1},
		{"hangs1", false, "dropped", "[hangs1 hangs1]", "", 1},
		{"hangs", true, "timeout", "[hangs]", "stuck", 1},
		{"ok hangs", true, "", "[ok hangs]", "stuck", 1},
		{"ok hangs ok", false, "dropped timeout dropped", "[ok hangs ok hangs ok]", "stuck", 2},
		{"hangs1 dies fails late", false, "dropped process exited none timeout", "[hangs1 hangs1 dies fails late]",
			"late", 2},
		{"hangs hangs hangs ok", false, "timeout timeout timeout", "[hangs hangs hangs hangs]", "stuck", 4},
		{"reset1 ok", false, "dropped dropped", "[reset1 reset1 ok]", "", 0},
		{"reset", true, "", "[reset]", "RST_STREAM", 0},
		{"reset", false, "", "[" + strings.Repeat("reset ", maxLaneRepeats) + "reset]", "RST_STREAM", 0},
	} {
		subtest(t, test.payloads, func(t *testing.T) {
			f := newFleet(t, usual)
			var h host.Host = f.host
			if test.effects {
				h = withEffects{h}
			}
			transformer := f.transformer(h)
			want(t, "results", transformer.try(test.payloads), test.results)
			wantError(t, transformer.err, test.err)
			want(t, "sent", f.seen("message"), test.sent)
			elapse(time.Second)
			want(t, "restarts", f.plugin.Status().Restarts, test.restarts)
			want(t, "results of the next batch", transformer.try("ok"), "dropped")
		})
	}
}

func TestBatchBesideAHangingOneIsRepeated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		transformer := f.transformer(f.host)
		hanging := make(chan string)
		go func() { hanging <- (&remoteTransformer{transformer: transformer.transformer}).try("hangs") }()
		elapse(1900 * time.Millisecond)
		want(t, "results of the innocent batch", transformer.try("slow1 ok"), "dropped dropped")
		must(t, transformer.err)
		want(t, "results of the cause", <-hanging, "timeout")
	})
}

func TestMessagesCannotStopAPluginForGood(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		transformer := f.transformer(withEffects{f.host})
		for range defaultTiming.starts + 2 {
			want(t, "results", transformer.try("hangs"), "timeout")
		}
	})
}

func TestTransformWithoutATimeoutRepeatsOnlyASingleMessageWithoutEffects(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		plain, effects := f.transformer(f.host), f.transformer(withEffects{f.host})
		want(t, "sources", plain.Sources(), "[a.>]")
		want(t, "waits", f.plugin.Transform.Describe().Capabilities&transform.Waits != 0, true)
		run := func(r *remoteTransformer, payloads string) error {
			return r.Transform(t.Context(), batchOf(payloads), new(transform.Answer))
		}
		must(t, run(plain, "dies1"))
		wantError(t, run(plain, "ok dies"), crashed)
		elapse(time.Second) // both sessions notice the crash
		wantError(t, run(effects, "dies"), crashed)
		elapse(time.Second)
		wantError(t, run(plain, "fails"), "cannot parse")
		want(t, "sent", f.seen("message"), "[dies1 dies1 ok dies dies fails]")

		elapse(time.Second)
		must(t, plain.Outage())
		f.crash(true)
		for _, d := range []time.Duration{0, 3 * time.Minute} {
			elapse(d)
			wantError(t, plain.Outage(), "not running")
			plain.try("ok")
			want(t, "unavailable", errors.Is(plain.err, transform.ErrUnavailable), true)
		}
		want(t, "unavailable", errors.Is(run(plain, "ok"), transform.ErrUnavailable), true)
	})
}

func TestSeveralBatchesShareARequestOnlyWhileThatIsSafe(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		f.batches = true
		transformer := f.transformer(f.host)
		handled := func(payloads ...string) int {
			var batches []*transform.Batch
			var answers []*transform.Answer
			for _, text := range payloads {
				batches, answers = append(batches, batchOf(text)), append(answers, new(transform.Answer))
			}
			n, err := transformer.TransformBatches(t.Context(), time.Second, batches, answers)
			must(t, err)
			return n
		}
		want(t, "alone and together", []int{handled("ok"), handled("ok", "ok ok", "ok")}, "[1 3]")
		want(t, "after a reset", handled("ok", "reset1"), 1)
		f.edit(func() { f.batches = false })
		f.crash(false)
		elapse(0)
		want(t, "after a downgrade", handled("ok", "ok"), 1)
	})
}

func TestIdleLanesAreClosedAndSlowCallsAreNudged(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		kind  func(*instance)
		lanes int
	}{"with a kit": {usual, 2 * lanes}, "without": {old, lanes}} {
		subtest(t, name, func(t *testing.T) {
			f := newFleet(t, test.kind)
			transformer := f.transformer(withEffects{f.host})
			for range 2 {
				for range 2 * lanes {
					want(t, "results", transformer.try("ok"), "dropped")
				}
				elapse(keepaliveInterval)
			}
			want(t, "lanes", len(f.seen("lane")), test.lanes)
			want(t, "health checks", len(f.seen("health")), 4)
			f.seen("keepalive")
			want(t, "results", transformer.try("slow"), "dropped") // it takes half a second
			elapse(2 * time.Second)
			want(t, "nudges", len(f.seen("health")), 3)
			want(t, "early keepalives", len(f.seen("keepalive")), test.lanes/lanes-1)

			var answer transform.Answer
			must(t, transformer.TransformWithin(t.Context(), 3*keepaliveInterval, batchOf("slow"), &answer))
			want(t, "results of a call that outlasts the idle time", results(&answer), "dropped")
		})
	}
}
