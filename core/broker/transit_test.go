package broker_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// transformer is a transformer of a test: a function that answers one message.
type transformer struct {
	answer func(m transform.Message, a *transform.Answer) error
	// hold, when set, is waited for before any answer, begun told before that.
	hold  chan struct{}
	begun chan int
	asked atomic.Int64 // messages
	calls sync.WaitGroup
}

func (f *transformer) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	f.calls.Add(1)
	defer f.calls.Done()
	f.asked.Add(int64(len(b.Messages)))
	if f.begun != nil {
		f.begun <- len(b.Messages)
	}
	if f.hold != nil {
		<-f.hold
	}
	for _, m := range b.Messages {
		if err := f.answer(m, a); err != nil {
			return err
		}
	}
	return nil
}

func (*transformer) Close(context.Context) error { return nil }

// stage is a stage of messages on subjects that begin with prefix.
func stage(prefix string, t transform.Transformer) passage.Stage {
	return passage.Stage{
		Name: "test", Hook: transform.OnPublish, Transformer: t, Reads: transform.Subject | transform.Reply | transform.Header | transform.Payload,
		Failure: transform.Rejected,
		Concerns: func(_ string, _ auth.ConnectionType, subject []byte) bool {
			return bytes.HasPrefix(subject, []byte(prefix))
		},
	}
}

func to(subject string) transform.Change { return transform.Change{}.WithSubject([]byte(subject)) }

// moving puts messages somewhere else, but for those that end in 7, which it drops,
// and in 8, which stay.
func moving(m transform.Message, a *transform.Answer) error {
	switch {
	case bytes.HasSuffix(m.Payload, []byte("7")):
		a.Drop()
	case bytes.HasSuffix(m.Payload, []byte("8")):
		a.Keep()
	default:
		a.Replace(to("moved." + string(m.Subject)))
	}
	return nil
}

// hear returns what a client that says lines is told, up to a PONG.
func hear(t *testing.T, b *broker.Broker, lines string) string {
	t.Helper()
	p := plugIn(t, b, 1)
	p.say("%s", lines+"PING\r\n")
	got := p.wait(t, "PONG", func(b []byte) bool { return bytes.HasSuffix(b, []byte("PONG\r\n")) })
	_, after, _ := strings.Cut(string(got), "\r\n") // INFO
	return strings.TrimSuffix(after, "PONG\r\n")
}

// What transformers answer, alone and one after the other, for each kind of dependence.
func TestTransforms(t *testing.T) {
	t.Parallel()
	prefixed := func(prefix string) *transformer {
		return &transformer{answer: func(m transform.Message, a *transform.Answer) error {
			a.Replace(to(prefix + string(m.Subject)))
			return nil
		}}
	}
	verdict := func(answer func(a *transform.Answer)) *transformer {
		return &transformer{answer: func(_ transform.Message, a *transform.Answer) error { answer(a); return nil }}
	}
	splitting := &transformer{answer: func(m transform.Message, a *transform.Answer) error {
		var changes []transform.Change
		for part := range bytes.SplitSeq(m.Payload, []byte("|")) {
			changes = append(changes, transform.Change{}.WithPayload(part))
		}
		a.Replace(changes...)
		return nil
	}}
	failing := &transformer{answer: func(m transform.Message, a *transform.Answer) error {
		if bytes.Equal(m.Payload, []byte("bad")) {
			return errors.New("on purpose")
		}
		a.Replace(to("ok"))
		return nil
	}}
	bySubject := func(s passage.Stage) passage.Stage {
		s.Dependence, s.Reads = transform.OnSubject, transform.Subject
		return s
	}
	slow := func(s passage.Stage) passage.Stage { s.Timeout = patience; return s }
	failure := func(s passage.Stage, v transform.Verdict) passage.Stage { s.Failure = v; return s }
	rejects := stage("in", verdict(func(a *transform.Answer) { a.Reject("it's\r\nwrong") }))
	const rejected = "-ERR 'Permissions Violation for Publish to \"in\": rejected by test: it`s  wrong'\r\n"
	for name, test := range map[string]struct {
		stages []passage.Stage
		say    string
		want   string
	}{
		"replaced":       {[]passage.Stage{stage("in", prefixed("a."))}, "SUB a.in 1\r\nPUB in 1\r\nx\r\nPUB other 1\r\ny\r\n", "MSG a.in 1 1\r\nx\r\n"},
		"not concerned":  {[]passage.Stage{stage("out", prefixed("a."))}, "SUB in 1\r\nPUB in 1\r\nx\r\n", "MSG in 1 1\r\nx\r\n"},
		"one by one":     {[]passage.Stage{stage("in", prefixed("a.")), stage("a.", prefixed("b."))}, "SUB b.a.in 1\r\nPUB in 1\r\nx\r\n", "MSG b.a.in 1 1\r\nx\r\n"},
		"never back":     {[]passage.Stage{stage("a.", prefixed("b.")), stage("in", prefixed("a."))}, "SUB a.in 1\r\nPUB in 1\r\nx\r\n", "MSG a.in 1 1\r\nx\r\n"},
		"by subject":     {[]passage.Stage{bySubject(stage("in", prefixed("a.")))}, "SUB a.in 1\r\nPUB in 1\r\nx\r\nPUB in 1\r\ny\r\n", "MSG a.in 1 1\r\nx\r\nMSG a.in 1 1\r\ny\r\n"},
		"subject, then":  {[]passage.Stage{bySubject(stage("in", prefixed("a."))), stage("a.", prefixed("b."))}, "SUB b.a.in 1\r\nPUB in 1\r\nx\r\n", "MSG b.a.in 1 1\r\nx\r\n"},
		"then, subject":  {[]passage.Stage{stage("in", prefixed("a.")), bySubject(stage("a.", prefixed("b.")))}, "SUB b.a.in 1\r\nPUB in 1\r\nx\r\n", "MSG b.a.in 1 1\r\nx\r\n"},
		"both subject":   {[]passage.Stage{bySubject(stage("in", prefixed("a."))), bySubject(stage("a.", prefixed("b.")))}, "SUB b.a.in 1\r\nPUB in 1\r\nx\r\n", "MSG b.a.in 1 1\r\nx\r\n"},
		"keeps, subject": {[]passage.Stage{bySubject(stage("in", verdict(func(a *transform.Answer) { a.Keep() }))), stage("in", prefixed("b."))}, "SUB b.in 1\r\nPUB in 1\r\nx\r\n", "MSG b.in 1 1\r\nx\r\n"},
		"waits, both":    {[]passage.Stage{slow(stage("in", prefixed("a."))), slow(stage("a.", prefixed("b.")))}, "SUB b.a.in 1\r\nSUB x 2\r\nPUB in 1\r\nx\r\nPUB x 1\r\ny\r\n", "MSG b.a.in 1 1\r\nx\r\nMSG x 2 1\r\ny\r\n"},
		"several": {[]passage.Stage{stage("in", splitting)}, "SUB in 1\r\nPUB in 5\r\nx|y|z\r\nPUB in 0\r\n\r\n",
			"MSG in 1 1\r\nx\r\nMSG in 1 1\r\ny\r\nMSG in 1 1\r\nz\r\nMSG in 1 0\r\n\r\n"},
		"several, between others": {[]passage.Stage{stage("in", splitting)}, "SUB in 1\r\nPUB in 1\r\na\r\nPUB in 3\r\nb|c\r\nPUB in 1\r\nd\r\nPUB in 3\r\ne|f\r\nPUB in 1\r\ng\r\n",
			"MSG in 1 1\r\na\r\nMSG in 1 1\r\nb\r\nMSG in 1 1\r\nc\r\nMSG in 1 1\r\nd\r\nMSG in 1 1\r\ne\r\nMSG in 1 1\r\nf\r\nMSG in 1 1\r\ng\r\n"},
		"several, by subject": {[]passage.Stage{bySubject(stage("in", verdict(func(a *transform.Answer) { a.Replace(to("a"), to("b")) })))},
			"SUB * 1\r\nPUB in 1\r\nx\r\nPUB c 1\r\ny\r\n", "MSG a 1 1\r\nx\r\nMSG b 1 1\r\nx\r\nMSG c 1 1\r\ny\r\n"},
		"reply": {[]passage.Stage{stage("in", verdict(func(a *transform.Answer) { a.Replace(transform.Change{}.WithReply([]byte("r"))) }))}, "SUB in 1\r\nPUB in q 1\r\nx\r\n", "MSG in 1 r 1\r\nx\r\n"},
		"header": {[]passage.Stage{stage("in", verdict(func(a *transform.Answer) {
			a.Replace(transform.Change{}.WithHeader([]byte("NATS/1.0\r\nA: b\r\n\r\n")))
		}))}, "SUB in 1\r\nPUB in 1\r\nx\r\n", "HMSG in 1 18 19\r\nNATS/1.0\r\nA: b\r\n\r\nx\r\n"},
		"dropped":             {[]passage.Stage{stage("in", verdict((*transform.Answer).Drop))}, "SUB in 1\r\nPUB in 1\r\nx\r\n", ""},
		"dropped, by subject": {[]passage.Stage{bySubject(stage("in", verdict((*transform.Answer).Drop)))}, "SUB in 1\r\nPUB in 1\r\nx\r\n", ""},
		"rejected":            {[]passage.Stage{rejects}, "SUB in 1\r\nPUB in 1\r\nx\r\n", rejected},
		"rejected, subject":   {[]passage.Stage{bySubject(rejects)}, "SUB in 1\r\nPUB in 1\r\nx\r\n", rejected},
		"fails, the rest": {[]passage.Stage{stage("in", failing)}, "SUB ok 1\r\nPUB in 1\r\nx\r\nPUB in 3\r\nbad\r\nPUB in 1\r\ny\r\n",
			"MSG ok 1 1\r\nx\r\n" + strings.Repeat("-ERR 'Permissions Violation for Publish to \"in\": rejected by test: no answer'\r\n", 2)},
		"fails, dropped": {[]passage.Stage{failure(stage("in", failing), transform.Dropped)}, "SUB in 1\r\nPUB in 3\r\nbad\r\n", ""},
		"fails, passes":  {[]passage.Stage{failure(stage("in", failing), transform.Unchanged)}, "SUB in 1\r\nPUB in 3\r\nbad\r\n", "MSG in 1 3\r\nbad\r\n"},
		"fails, subject": {[]passage.Stage{bySubject(failure(stage("in", verdict(func(*transform.Answer) {})), transform.Unchanged))}, "SUB in 1\r\nPUB in 1\r\nx\r\n", "MSG in 1 1\r\nx\r\n"},
		"too many": {[]passage.Stage{failure(stage("in", verdict(func(a *transform.Answer) { a.Replace(make([]transform.Change, 2000)...) })), transform.Unchanged)},
			"SUB in 1\r\nPUB in 1\r\nx\r\n", "MSG in 1 1\r\nx\r\n"},
		"no responders": {[]passage.Stage{stage("in", prefixed("a."))}, "CONNECT {\"headers\":true,\"no_responders\":true,\"verbose\":false}\r\nSUB r 1\r\nPUB in r 0\r\n\r\n",
			"HMSG r 1 36 36\r\nNATS/1.0 503\r\nNats-Subject: a.in\r\n\r\n\r\n"},
		"verbose": {[]passage.Stage{rejects, stage("out", prefixed("a."))}, "CONNECT {\"verbose\":true}\r\nPUB out 0\r\n\r\nPUB in 0\r\n\r\nPUB x 0\r\n\r\n",
			"+OK\r\n+OK\r\n" + rejected + "+OK\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t)
			b.SetTransforms(test.stages, func() {})
			if got := hear(t, b, test.say); got != test.want {
				t.Errorf("got  %q\nwant %q", got, test.want)
			}
		})
	}
}

// An answer that depends on the subject is asked for once for each, and again when it
// was no answer, or holds once.
func TestAnswersAreRemembered(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		answer     func(a *transform.Answer)
		dependence transform.Dependence
		asked      int64 // for three messages
	}{
		"replaced": {func(a *transform.Answer) { a.Replace(to("x")) }, transform.OnSubject, 1},
		"rejected": {func(a *transform.Answer) { a.Reject("no") }, transform.OnSubject, 1},
		"failed":   {func(*transform.Answer) {}, transform.OnSubject, 3},
		"weighted": {func(a *transform.Answer) { a.Share(1); a.Drop(); a.Keep() }, transform.OnSubjectAndRandom, 1},
		"once":     {func(a *transform.Answer) { a.Once(); a.Drop() }, transform.OnSubjectAndRandom, 4},
		"message":  {func(a *transform.Answer) { a.Drop() }, transform.OnMessage, 3},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t)
			f := &transformer{answer: func(_ transform.Message, a *transform.Answer) error { test.answer(a); return nil }}
			s := stage("in", f)
			s.Dependence = test.dependence
			b.SetTransforms([]passage.Stage{s}, func() {})
			hear(t, b, strings.Repeat("PUB in 0\r\n\r\n", 3))
			if n := f.asked.Load(); n != test.asked {
				t.Errorf("asked %d times, want %d", n, test.asked)
			}
		})
	}
}

// Each message draws an alternative, by its share.
func TestShares(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	f := &transformer{answer: func(_ transform.Message, a *transform.Answer) error {
		a.Share(transform.Whole / 2)
		a.Replace(to("a"))
		a.Share(transform.Whole / 4)
		a.Once()
		a.Replace(to("b"))
		a.Drop()
		return nil
	}}
	s := stage("in", f)
	s.Dependence = transform.OnSubjectAndRandom
	b.SetTransforms([]passage.Stage{s}, func() {})
	const n = 4000
	got := hear(t, b, "SUB * 1\r\n"+strings.Repeat("PUB in 0\r\n\r\n", n))
	for subject, share := range map[string]float64{"a": 0.5, "b": 0.25, "in": 0} {
		if had := float64(strings.Count(got, "MSG "+subject+" ")) / n; had < share-0.06 || had > share+0.06 {
			t.Errorf("%s had %.3f of the messages, want %.3f", subject, had, share)
		}
	}
}

// Messages of one read are shown together, up to 256, and what comes between them ends
// the batch.
func TestBatches(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	f := &transformer{answer: moving, begun: make(chan int, 100)}
	b.SetTransforms([]passage.Stage{stage("in", f)}, func() {})
	pub := "PUB in 1\r\nx\r\n"
	hear(t, b, strings.Repeat(pub, 3)+"PUB other 0\r\n\r\n"+strings.Repeat(pub, 300)+"SUB x 9\r\n"+pub)
	var sizes []int
	for len(f.begun) > 0 {
		sizes = append(sizes, <-f.begun)
	}
	if got := fmt.Sprint(sizes); got != "[3 256 44 1]" {
		t.Errorf("batches of %s", got)
	}
}

// A message keeps its place and its permission: what a client may not publish is
// shown to nobody, and the answers come in order.
func TestPermissionComesFirst(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	f := &transformer{answer: moving}
	b.SetTransforms([]passage.Stage{stage("", f)}, func() {})
	got := hear(t, b, "SUB moved.in 1\r\nPUB in 1\r\nx\r\nPUB _GR_.x 1\r\ny\r\nPUB in 1\r\nz\r\n")
	want := "MSG moved.in 1 1\r\nx\r\n-ERR 'Permissions Violation for Publish to \"_GR_.x\"'\r\nMSG moved.in 1 1\r\nz\r\n"
	if got != want || f.asked.Load() != 2 {
		t.Errorf("%d messages shown, got %q", f.asked.Load(), got)
	}
}

// Transformers that take their time keep the order of each source, and the PONG behind
// the messages it follows.
func TestTransformKeepsOrder(t *testing.T) {
	t.Parallel()
	for name, timeout := range map[string]time.Duration{"in place": 0, "waited for": patience} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t)
			s := stage("in.", &transformer{answer: moving})
			s.Timeout = timeout
			b.SetTransforms([]passage.Stage{s}, func() {})
			const sources, each = 4, 120
			var group sync.WaitGroup
			for i := range sources {
				p := plugIn(t, b, uint64(i))
				p.say("SUB moved.in.%d 1\r\nSUB in.%d 2\r\nSUB plain.%d 3\r\n", i, i, i)
				group.Go(func() { keepsOrder(t, p, i, each) })
			}
			group.Wait()
		})
	}
}

func keepsOrder(t *testing.T, p *plug, i, each int) {
	for n := range each {
		if n%9 == 3 {
			p.say("PUB plain.%d 4\r\n%04d\r\n", i, n)
		} else {
			p.say("PUB in.%d 4\r\n%04d\r\nPUB in.%d 5\r\n%04d+\r\n", i, n, i, n)
		}
		if n%10 == 0 {
			p.say("PING\r\n")
		}
	}
	p.say("PING\r\n")
	got := p.wait(t, "the last PONG", func(b []byte) bool { return bytes.Count(b, []byte("PONG\r\n")) == each/10+1 })
	if want := movedStream(i, each); !bytes.HasSuffix(got, want) {
		t.Errorf("source %d: got %q, want %q", i, tail(got, 300), tail(want, 300))
	}
}

// movedStream is what a source gets of its own messages.
func movedStream(i, each int) []byte {
	var want []byte
	for n := range each {
		body := fmt.Sprintf("%04d", n)
		switch {
		case n%9 == 3:
			want = fmt.Appendf(want, "MSG plain.%d 3 4\r\n%s\r\n", i, body)
		case n%10 == 7:
		case n%10 == 8:
			want = fmt.Appendf(want, "MSG in.%d 2 4\r\n%s\r\n", i, body)
		default:
			want = fmt.Appendf(want, "MSG moved.in.%d 1 4\r\n%s\r\n", i, body)
		}
		if n%9 != 3 {
			want = fmt.Appendf(want, "MSG moved.in.%d 1 5\r\n%s+\r\n", i, body)
		}
		if n%10 == 0 {
			want = append(want, "PONG\r\n"...)
		}
	}
	return append(want, "PONG\r\n"...)
}

// A connection that waits for a transformer can be closed, kicked and shut down.
func TestCloseWhileParked(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*broker.Broker, *plug){
		"close":    func(_ *broker.Broker, p *plug) { p.client.Close(broker.ClientClosed) },
		"kick":     func(_ *broker.Broker, p *plug) { p.client.Close(broker.Kicked) },
		"shutdown": func(b *broker.Broker, _ *plug) { b.Shutdown() },
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t)
			f := &transformer{answer: moving, hold: make(chan struct{}), begun: make(chan int, 10)}
			s := stage("in.", f)
			s.Timeout = time.Hour
			b.SetTransforms([]passage.Stage{s}, func() {})
			other := plugIn(t, b, 8)
			other.say("SUB in.* 1\r\nSUB moved.> 1\r\n")
			other.barrier(t, 1)
			p := plugIn(t, b, 9)
			p.say("PUB in.1 4\r\n0001\r\nPING\r\n")
			<-f.begun
			end(b, p)
			select {
			case <-p.over:
			case <-time.After(patience):
				t.Fatal("the connection still waits for its transformer")
			}
			close(f.hold)
			f.calls.Wait()
			if name != "shutdown" {
				other.barrier(t, 2)
			}
			if got := other.wait(t, "", func([]byte) bool { return true }); bytes.Contains(got, []byte("0001")) {
				t.Error("a message of a closed connection was delivered")
			}
		})
	}
}

// A transformer that never answers costs its messages, by its failure rule, and no more.
func TestTransformDeadline(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	f := &transformer{answer: moving, hold: make(chan struct{}), begun: make(chan int, 1)}
	defer func() { <-f.begun; close(f.hold); f.calls.Wait() }()
	s := stage("in.", f)
	s.Timeout = 20 * time.Millisecond
	b.SetTransforms([]passage.Stage{s}, func() {})
	got := hear(t, b, "SUB > 1\r\nPUB in.1 2\r\nhi\r\nPUB out 2\r\nho\r\n")
	want := "-ERR 'Permissions Violation for Publish to \"in.1\": rejected by test: timeout'\r\nMSG out 1 2\r\nho\r\n"
	if got != want {
		t.Errorf("got %q", got)
	}
}

// A transformer that nobody waits for any more reads what it was shown, whatever has taken
// its place where it was read.
func TestLateTransformerReadsItsOwn(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	read := make(chan string, 1)
	f := &transformer{hold: make(chan struct{}), answer: func(m transform.Message, _ *transform.Answer) error {
		read <- string(m.Subject) + " " + string(m.Payload)
		return nil
	}}
	s := stage("in", f)
	s.Timeout = time.Millisecond
	b.SetTransforms([]passage.Stage{s}, func() {})
	c, err := b.Attach(broker.Conn{Transport: &sink{}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Finish(nil)
	buffer := []byte("CONNECT {}\r\nPUB in 2\r\nhi\r\n")
	if n := feed(t, c, buffer); n != len(buffer) {
		t.Fatalf("%d bytes taken", n)
	}
	clear(buffer)
	close(f.hold)
	if got := <-read; got != "in hi" {
		t.Errorf("read %q", got)
	}
}

// Messages that a mapping gave other subjects each are shown with theirs.
func TestMappedAndTransformed(t *testing.T) {
	t.Parallel()
	d := delivery{mapped: []mapping.Destination{{Subject: "foo.{{random(1000000)}}", Weight: 100}}}
	b := d.broker(t)
	shown := make(map[string]bool)
	b.SetTransforms([]passage.Stage{stage("foo.", &transformer{answer: func(m transform.Message, a *transform.Answer) error {
		shown[string(m.Subject)] = true
		a.Keep()
		return nil
	}})}, func() {})
	const n = 500
	hear(t, b, strings.Repeat("PUB foo 0\r\n\r\n", n))
	if len(shown) < n*9/10 {
		t.Errorf("%d subjects for %d messages", len(shown), n)
	}
}

// A receiver in the broker learns who published, also of a message that was changed.
func TestTransformedComeFromTheirClient(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	b.SetTransforms([]passage.Stage{stage("in", &transformer{answer: func(_ transform.Message, a *transform.Answer) error {
		a.Replace(to("svc").WithPayload([]byte("changed")))
		return nil
	}})}, func() {})
	from := make(chan uint64, 1)
	s, err := b.NewService(broker.ServiceOptions{Handle: func(m *broker.Message) { from <- m.Connection }})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Subscribe("", "svc", ""); err != nil {
		t.Fatal(err)
	}
	p := plugIn(t, b, 1)
	p.say("PUB in 1\r\nx\r\n")
	if id := <-from; id != p.client.ID() {
		t.Errorf("from %d, want %d", id, p.client.ID())
	}
}

// What began in one row ends in it, and the row is released when nothing goes through
// it any more.
func TestRowsChange(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	old := &transformer{answer: moving, hold: make(chan struct{}), begun: make(chan int, 1)}
	first, second := stage("in", old), stage("moved", &transformer{answer: func(_ transform.Message, a *transform.Answer) error {
		a.Replace(to("old"))
		return nil
	}})
	first.Timeout = patience
	released := make(chan struct{})
	b.SetTransforms([]passage.Stage{first, second}, func() { close(released) })
	p := plugIn(t, b, 3)
	p.say("SUB old 1\r\nSUB new 2\r\nPUB in 1\r\nx\r\n")
	<-old.begun
	b.SetTransforms([]passage.Stage{stage("in", &transformer{answer: func(_ transform.Message, a *transform.Answer) error {
		a.Replace(to("new"))
		return nil
	}})}, func() {})
	select {
	case <-released:
		t.Error("released while a message goes through it")
	default:
	}
	p.say("PUB in 1\r\ny\r\n")
	close(old.hold)
	got := p.wait(t, "both", func(b []byte) bool { return bytes.HasSuffix(b, []byte("\r\ny\r\n")) })
	if !bytes.HasSuffix(got, []byte("MSG old 1 1\r\nx\r\nMSG new 2 1\r\ny\r\n")) {
		t.Errorf("got %q", got)
	}
	select {
	case <-released:
	case <-time.After(patience):
		t.Error("never released")
	}
}
