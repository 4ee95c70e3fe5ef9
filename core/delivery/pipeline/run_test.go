package pipeline_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// answering is a transformer that answers message by message, and keeps what it was shown.
type answering struct {
	answer func(m transform.Message, a *transform.Answer) error
	shown  []string      // batches
	hold   chan struct{} // waited for, unless nil; then ended is closed behind the answer
	ended  chan struct{}
}

func (f *answering) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	var batch []string
	for _, m := range b.Messages {
		batch = append(batch, string(m.Subject)+"="+string(m.Payload))
	}
	if f.hold != nil {
		<-f.hold
		defer close(f.ended)
	} else {
		f.shown = append(f.shown, fmt.Sprintf("%s%s %s", b.Account, b.Subscriber, strings.Join(batch, ",")))
	}
	for _, m := range b.Messages {
		if err := f.answer(m, a); err != nil {
			return err
		}
	}
	return nil
}

func (*answering) Close(context.Context) error { return nil }

// owner is an owner of messages that lets transformers wait unless it has a refusal.
type owner struct {
	refusal  error
	reported []string
	waited   int64
	most     int64
	ctx      context.Context
}

func (o *owner) MaxPayload() int64 { return o.most }
func (o *owner) Wait(bytes int64) (context.Context, func(), error) {
	o.waited += bytes
	return o.ctx, func() { o.waited -= bytes }, o.refusal
}
func (o *owner) Report(stage string, err error) {
	o.reported = append(o.reported, stage+": "+err.Error())
}

func stage(name, prefix string, answer func(m transform.Message, a *transform.Answer) error) (pipeline.Stage, *answering) {
	f := &answering{answer: answer}
	return pipeline.Stage{
		Name: name, Hook: transform.OnDeliver, Transformer: f, Reads: transform.Subject | transform.Payload, Failure: transform.Rejected,
		Concerns: func(_ string, _ auth.ConnectionType, subject []byte) bool {
			return strings.HasPrefix(string(subject), prefix)
		},
	}, f
}

func subjects(names ...string) (changes []transform.Change) {
	for _, name := range names {
		changes = append(changes, transform.Change{}.WithSubject([]byte(name)))
	}
	return changes
}

// along sends messages, written as subject=payload, along the way and tells what came of
// each.
func along(t *testing.T, o *owner, stages []pipeline.Stage, messages ...string) []string {
	t.Helper()
	row := pipeline.New(stages, func() {})
	p := pipeline.NewRun(pipeline.NewChain(row, pipeline.HookPoint{Hook: transform.OnDeliver, Account: "A"}), o)
	defer p.Release()
	for i, text := range messages {
		subject, payload, _ := strings.Cut(text, "=")
		if n := p.Add(transform.Message{Subject: []byte(subject), Payload: []byte(payload)}, 0, 0, pipeline.MaxOutputs); n != i {
			t.Fatalf("message %d has the number %d", i, n)
		}
	}
	p.Execute(t.Context())
	var came []string
	for i := range messages {
		var texts []string
		for _, c := range p.Outputs(i) {
			texts = append(texts, fmt.Sprintf("%s=%s", c.Subject, c.Payload))
		}
		if r, refused := p.Rejection(i); refused {
			texts = append(texts, r.By+" rejected: "+r.Reason)
		}
		came = append(came, strings.Join(texts, ","))
	}
	return came
}

func TestPassage(t *testing.T) {
	double, doubling := stage("double", "a", func(m transform.Message, a *transform.Answer) error {
		switch string(m.Payload) {
		case "drop":
			a.Drop()
		case "reject":
			a.Reject("why")
		case "fail":
			return errors.New("on purpose")
		case "keep":
			a.Keep()
		default:
			a.Replace(subjects("b", "c")...)
		}
		return nil
	})
	large, _ := stage("large", "b", func(_ transform.Message, a *transform.Answer) error {
		a.Replace(transform.Change{}.WithPayload(make([]byte, 100)))
		return nil
	})
	o := &owner{most: 50}
	got := along(t, o, []pipeline.Stage{double, large}, "a=1", "x=2", "a=drop", "a=reject", "a=keep", "a=fail", "a=3")
	want := []string{
		"large rejected: no answer: a message of the transform exceeds max_payload", "x=2", "", "double rejected: why",
		"a=keep", "double rejected: no answer", "double rejected: no answer",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%q, want\n%q", got, want)
	}
	if len(doubling.shown) != 1 || doubling.shown[0] != " a=1,a=drop,a=reject,a=keep,a=fail,a=3" {
		t.Errorf("shown %q", doubling.shown)
	}
	if len(o.reported) != 1 || o.reported[0] != "large: a message of 100 bytes exceeds the maximum payload" {
		t.Errorf("reported %q", o.reported)
	}
}

// On its whole way a message becomes at most so many.
func TestMostMade(t *testing.T) {
	var stages []pipeline.Stage
	for range 3 {
		s, _ := stage("many", "", func(_ transform.Message, a *transform.Answer) error {
			a.Replace(make([]transform.Change, 32)...)
			return nil
		})
		s.Failure = transform.Unchanged
		stages = append(stages, s)
	}
	o := &owner{most: -1}
	if n := strings.Count(along(t, o, stages, "x=")[0], "x="); n != pipeline.MaxOutputs {
		t.Errorf("became %d messages", n)
	}
	if len(o.reported) == 0 {
		t.Error("not reported")
	}
}

// What depends on the subject is asked once for each, and settled before any message.
func TestResolve(t *testing.T) {
	rename, renaming := stage("rename", "a", func(_ transform.Message, a *transform.Answer) error { a.Replace(subjects("b")...); return nil })
	rename.Dependence = transform.OnSubject
	look, _ := stage("look", "b.x", func(_ transform.Message, a *transform.Answer) error { a.Keep(); return nil })
	fail, failing := stage("fail", "f", func(transform.Message, *transform.Answer) error { return errors.New("on purpose") })
	fail.Dependence = transform.OnSubject
	w := pipeline.NewChain(pipeline.New([]pipeline.Stage{rename, look, fail}, func() {}), pipeline.HookPoint{Hook: transform.OnDeliver})
	for _, test := range []struct {
		subject, name string
		from          int
		done          bool
	}{{"a", "b", 3, true}, {"a", "b", 3, true}, {"c", "c", 3, true}, {"b.x", "b.x", 1, false}, {"f", "f", 2, false}, {"f", "f", 2, false}} {
		from, name, done := w.Resolve(t.Context(), []byte(test.subject))
		if from != test.from || string(name) != test.name || done != test.done {
			t.Errorf("%s: %d, %s, %t", test.subject, from, name, done)
		}
	}
	if len(renaming.shown) != 1 || len(failing.shown) != 2 {
		t.Errorf("asked %d and %d times; an error is not remembered", len(renaming.shown), len(failing.shown))
	}
}

// A transformer that is waited for is given up at the end of its time, of the owner's
// patience, and not waited for at all when the owner refuses.
func TestWaits(t *testing.T) {
	gone, leave := context.WithCancel(t.Context())
	leave()
	for name, test := range map[string]struct {
		owner    owner
		timeout  time.Duration
		reported string
		reason   string
	}{
		"late":    {owner{ctx: t.Context()}, time.Millisecond, "[slow: no answer in time]", "timeout"},
		"gone":    {owner{ctx: gone}, time.Hour, "[]", "timeout"},
		"refused": {owner{ctx: t.Context(), refusal: errors.New("full")}, time.Hour, "[slow: full]", "no answer"},
	} {
		t.Run(name, func(t *testing.T) {
			s, f := stage("slow", "", func(_ transform.Message, a *transform.Answer) error { a.Drop(); return nil })
			s.Timeout, f.hold, f.ended = test.timeout, make(chan struct{}), make(chan struct{})
			test.owner.most = -1
			got := along(t, &test.owner, []pipeline.Stage{s}, "a=1")
			close(f.hold)
			if test.owner.refusal == nil {
				<-f.ended
			}
			if got[0] != "slow rejected: "+test.reason || fmt.Sprint(test.owner.reported) != test.reported {
				t.Errorf("got %q, reported %q", got, test.owner.reported)
			}
			if test.owner.refusal == nil && test.owner.waited != 0 {
				t.Errorf("%d bytes still wait", test.owner.waited)
			}
		})
	}
}

// A row is released once, when nobody holds it.
func TestRow(t *testing.T) {
	released := 0
	r := pipeline.New(nil, func() { released++ })
	if !r.Acquire() {
		t.Fatal("released from the beginning")
	}
	r.Release()
	if released != 0 {
		t.Error("released while in force")
	}
	r.Release()
	if released != 1 || r.Acquire() {
		t.Errorf("released %d times", released)
	}
}
