package transforms

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/auth"
	sdk "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// plain is a driver whose transformer is a function of one message.
type plain struct {
	description transform.Description
	answer      func(transform.Message, *transform.Answer)
}

func newPlain(name string, reads transform.Parts, answer func(transform.Message, *transform.Answer)) *plain {
	return &plain{answer: answer, description: transform.Description{
		Name: name, Hooks: transform.OnPublish | transform.OnDeliver, Options: option.NewTable(),
		Reads: reads, Writes: transform.Subject,
	}}
}

func (p *plain) Describe() transform.Description { return p.description }
func (p *plain) Close(context.Context) error     { return nil }

func (p *plain) Open(context.Context, *option.Settings, sdk.Host) (transform.Transformer, error) {
	return p, nil
}

func (p *plain) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	for _, m := range b.Messages {
		p.answer(m, a)
	}
	return nil
}

// prefixer puts "old." before subjects, and depends only on them.
func prefixer() *plain {
	p := newPlain("prefixer", transform.Subject, func(m transform.Message, a *transform.Answer) {
		a.Replace(transform.Change{}.WithSubject(append([]byte("old."), m.Subject...)))
	})
	p.description.Dependence = transform.OnSubject
	return p
}

// shadow prepares transforms, and starts a shadow run of the first.
func (s *setting) shadow(transforms ...string) *Shadow {
	s.t.Helper()
	change, err := s.transforms.Prepare(s.t.Context(), nil, options(s.t, configuration(transforms...)))
	if err != nil {
		s.t.Fatal(err)
	}
	run, err := s.transforms.StartShadow(s.t.Context(), change, "t1")
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		run.Stop()
		change.Abort()
	})
	return run
}

// finish stops a run once it has compared what is queued.
func finish(t *testing.T, run *Shadow) *observe.ShadowReport {
	t.Helper()
	await(t, "an empty queue", func() bool { return run.queuedBytes.Load() == 0 })
	return run.Stop()
}

func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("still waiting for %s", what)
		}
	}
}

func expectCounts(t *testing.T, r *observe.ShadowReport, want string) {
	t.Helper()
	got := fmt.Sprintf("%d equal, %d different, %d rejected, %d failed", r.Equal, r.Different, r.Rejected, r.Failed)
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestShadowComparesVersionsAndLeavesTrafficAlone(t *testing.T) {
	t.Parallel()
	old := newPlain("old", transform.Subject, func(m transform.Message, a *transform.Answer) {
		if m.Payload != nil {
			t.Error("the installed version got a part that it does not read")
		}
		a.Replace(transform.Change{}.WithSubject([]byte("out.1")))
	})
	s := newSetting(t, old, newFake("fake"))
	s.use(`driver: old, on: publish, subjects: "in.>", emit: ">"`)
	run := s.shadow(`driver: fake, on: publish, subjects: "in.>", emit: "out.>", rejects_to: bad,
		rejects_payload: original`)
	nc, _ := s.client()
	all := natsgo.Subscribe(t, nc, ">")
	payloads := []string{"to out.1", "to out.2", "drop", "reject no", "fail", "panic", "to elsewhere", "to out.1"}
	for _, payload := range payloads {
		natsgo.Publish(t, nc, "in.a", payload)
	}
	for _, payload := range payloads {
		natsgo.Expect(t, all, "out.1", payload)
	}
	report := finish(t, run)
	natsgo.Publish(t, nc, "last", "no copy of the rejected message comes first")
	natsgo.Expect(t, all, "last", "no copy of the rejected message comes first")
	expectCounts(t, report, "2 equal, 2 different, 1 rejected, 3 failed")
	err := report.Check(0)
	if err == nil || !strings.Contains(err.Error(), "3 of 8 messages in the shadow run: on purpose") {
		t.Errorf("threshold 0: %v", err)
	}
	if err := report.Check(0.375); err != nil {
		t.Errorf("at the threshold: %v", err)
	}
	var text strings.Builder
	report.Print(&text)
	for _, want := range []string{
		"  in   in.a to out.2\n  old  out.1 to out.2\n  new  out.2 to out.2\n", "  new  rejected: no\n", "emit list",
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("no %q in\n%s", want, &text)
		}
	}
	if report.Old.Messages != 8 || report.New.Messages != 8 {
		t.Errorf("costs: %+v and %+v", report.Old.Messages, report.New.Messages)
	}
	if u := s.transforms.Usage()[0]; u.Verdicts != (observe.Verdicts{Replaced: 8}) || u.Failures+u.Quarantined > 0 {
		t.Errorf("the shadow run shows in the statistics: %+v", u)
	}
}

func TestShadowSeesWhatEitherVersionSelects(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		installed []string
		want      string
	}{
		"first deployment": {nil, "0 equal, 2 different, 0 rejected, 0 failed"},
		"other subjects": {
			[]string{`driver: fake, config: { stamp: old }, on: publish, subjects: [a, b], emit: ">"`},
			"1 equal, 2 different, 0 rejected, 0 failed",
		},
		"results cached by subject": {
			[]string{`driver: prefixer, on: publish, subjects: [a, b], emit: ">"`},
			"1 equal, 2 different, 0 rejected, 0 failed",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSetting(t, newFake("fake"), prefixer())
			s.use(test.installed...)
			run := s.shadow(`driver: fake, config: { stamp: old }, on: publish, subjects: [b, c], emit: ">"`)
			nc, _ := s.client()
			all := natsgo.Subscribe(t, nc, ">")
			for _, subject := range []string{"a", "b", "c", "d"} {
				natsgo.Publish(t, nc, subject, "x")
				if test.installed != nil && subject < "c" {
					subject = "old." + subject
				}
				natsgo.Expect(t, all, subject, "x")
			}
			expectCounts(t, finish(t, run), test.want)
		})
	}
}

func TestShadowFailsOutputAboveMaxPayload(t *testing.T) {
	t.Parallel()
	bloating := newPlain("bloating", transform.Payload, func(_ transform.Message, a *transform.Answer) {
		a.Replace(transform.Change{}.WithPayload(make([]byte, 2<<20)))
	})
	bloating.description.Writes = transform.Payload
	s := newSetting(t, bloating)
	s.use()
	run := s.shadow(`driver: bloating, on: publish, subjects: a`)
	nc, _ := s.client()
	natsgo.Publish(t, nc, "a", "x")
	natsgo.Flush(t, nc)
	if err := finish(t, run).Check(0); err == nil || !strings.Contains(err.Error(), "exceeds max_payload") {
		t.Errorf("error: %v", err)
	}
}

func TestStuckShadowSkipsMessagesInsteadOfDelayingThem(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	s := newSetting(t, newPlain("stuck", transform.Payload, func(_ transform.Message, a *transform.Answer) {
		<-release
		a.Keep()
	}))
	s.use()
	run := s.shadow(`driver: stuck, on: publish, subjects: a`)
	nc, _ := s.client()
	all := natsgo.Subscribe(t, nc, "a")
	const messages = 40
	payload := strings.Repeat("x", 512<<10)
	for range messages {
		natsgo.Publish(t, nc, "a", payload)
		natsgo.Expect(t, all, "a", payload)
	}
	if queued := run.queuedBytes.Load(); queued > shadowQueueBytes+1<<20 {
		t.Errorf("%d bytes are queued", queued)
	}
	close(release)
	if report := finish(t, run); report.Skipped == 0 || report.Equal+report.Skipped != messages {
		t.Errorf("%d equal and %d skipped", report.Equal, report.Skipped)
	}
}

func TestTapSamplesAtItsRateAndEndsWithoutPolls(t *testing.T) {
	t.Parallel()
	s := newSetting(t, newFake("fake"), prefixer())
	s.use(`driver: fake, config: { stamp: new }, on: publish, subjects: a, emit: ">"`,
		`driver: prefixer, on: publish, subjects: b, emit: ">"`)
	nc, _ := s.client()
	poll := func(name string, rate int) []observe.Sample {
		samples, found, err := s.transforms.Tap(observe.Request{Name: name, Tap: "id", Rate: rate})
		if err != nil || !found {
			t.Fatalf("found: %t, error: %v", found, err)
		}
		return samples
	}
	var cached []observe.Sample
	await(t, "a sample of a cached result", func() bool {
		natsgo.Publish(t, nc, "b", "y")
		cached = poll("t2", 0)
		return len(cached) > 0
	})
	if got := cached[0].Result.Outputs; len(got) != 1 || got[0].String() != "old.b y" {
		t.Errorf("outputs: %v", got)
	}

	began := time.Now()
	var samples []observe.Sample
	await(t, "samples", func() bool {
		for range 200 {
			natsgo.Publish(t, nc, "a", "x")
		}
		natsgo.Flush(t, nc)
		samples = poll("t1", 3)
		return len(samples) > 0
	})
	if most := 3 * (1 + time.Since(began).Seconds()); float64(len(samples)) > most {
		t.Errorf("%d samples, want at most %.1f", len(samples), most)
	}
	if got := samples[0]; got.Input.String() != "a x" || got.Result.Outputs[0].String() != "new.a x" {
		t.Errorf("sample: %+v", got)
	}
	await(t, "the taps to end", func() bool {
		s.transforms.mu.Lock()
		defer s.transforms.mu.Unlock()
		return len(s.transforms.watchers) == 0
	})
}

func TestTenantSeesOnlySamplesThatItCouldSubscribeTo(t *testing.T) {
	t.Parallel()
	sample := func(in, out string) *observe.Sample {
		return &observe.Sample{
			Input: observe.Message{Subject: in}, Result: observe.Result{Outputs: []observe.Message{{Subject: out}}},
		}
	}
	visible := VisibleTo(&auth.Permissions{Subscribe: auth.Subjects{Deny: []string{"secret.>"}}})
	for subjects, want := range map[[2]string]bool{
		{"a", "b"}: true, {"secret.a", "b"}: false, {"a", "secret.b"}: false, {"$MQTT.msgs.secret.a", "b"}: false,
	} {
		if got := visible(sample(subjects[0], subjects[1])); got != want {
			t.Errorf("%v: visible is %t", subjects, got)
		}
	}
	if VisibleTo(&auth.Permissions{Subscribe: auth.Subjects{Allow: []string{"a"}}})(sample("a", "b")) {
		t.Error("a subject outside the allow list is visible")
	}
}

func TestShadowShowsPublicationsAndSendsNone(t *testing.T) {
	t.Parallel()
	s := newSetting(t, newPlain("audit", transform.Subject, func(m transform.Message, a *transform.Answer) {
		a.Publish(a.Answered(), transform.Publication{Subject: []byte("audit"), Payload: m.Subject, Retain: true})
		a.Keep()
	}))
	s.use()
	run := s.shadow(`driver: audit, on: publish, subjects: "in.>", grants { publish: audit }`)
	nc, _ := s.client()
	all := natsgo.Subscribe(t, nc, ">")
	natsgo.Publish(t, nc, "in.a", "x")
	natsgo.Expect(t, all, "in.a", "x")
	report := finish(t, run)
	s.transforms.Flush(t.Context())
	natsgo.Publish(t, nc, "last", "")
	natsgo.Expect(t, all, "last", "")
	expectCounts(t, report, "0 equal, 1 different, 0 rejected, 0 failed")
	var text strings.Builder
	report.Print(&text)
	if want := "  new  publishes audit in.a (retained)\n"; !strings.Contains(text.String(), want) {
		t.Errorf("no %q in\n%s", want, &text)
	}
}
