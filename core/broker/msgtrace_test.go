package broker_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/sdk/transform"
)

// reports collects the events of traced messages.
type reports struct {
	mu     sync.Mutex
	events []string
}

// traceTo has b's events collected.
func traceTo(b *broker.Broker) *reports {
	r := &reports{}
	b.TraceTo(r.add)
	return r
}

func (r *reports) add(t *broker.Trace) {
	document, err := json.Marshal(t)
	var e struct{ Events []map[string]any }
	if err == nil {
		err = json.Unmarshal(document, &e)
	}
	line := fmt.Sprint(t.Account, " ", t.Destination)
	if err != nil {
		line = err.Error()
	}
	for _, step := range e.Events {
		line += fmt.Sprint(" ", step["type"])
		for _, member := range []string{"transform", "verdict", "subj", "sub", "to", "error"} {
			if step[member] != nil {
				line += fmt.Sprint(":", step[member])
			}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, line)
}

// expect compares all that was collected so far.
func (r *reports) expect(t *testing.T, want ...string) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.events, want) {
		t.Errorf("traced\n%s\nwant\n%s", strings.Join(r.events, "\n"), strings.Join(want, "\n"))
	}
	r.events = nil
}

// hpub is an HPUB with one header.
func hpub(subject, name, value, body string) string {
	block := "NATS/1.0\r\n" + name + ": " + value + "\r\n\r\n"
	return fmt.Sprintf("HPUB %s %d %d\r\n%s%s\r\n", subject, len(block), len(block)+len(body), block, body)
}

// A broker that nobody asked for traces does not look for them.
func TestTraceNeedsReporter(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := plugIn(t, b, 1)
	p.say("%s", hpub("foo", "Nats-Trace-Dest", "not..valid", "")+hpub("foo", "Nats-Trace-Dest", "t", ""))
	p.barrier(t, 1)
	r := traceTo(b)
	p.say("%s", hpub("foo", "Nats-Trace-Dest", "t", ""))
	p.barrier(t, 2)
	r.expect(t, "$G t in:foo")
	b.TraceTo(nil)
	p.say("%s", hpub("foo", "Nats-Trace-Dest", "t", ""))
	p.barrier(t, 3)
	r.expect(t)
}

// What transformers make of messages is what is traced.
func TestTraceBehindTransform(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := traceTo(b)
	b.SetTransforms([]passage.Stage{stage("in.", &transformer{answer: moving})}, func() {})
	p := plugIn(t, b, 1)
	p.say("SUB moved.in.* 1\r\n%s%s%s", hpub("in.a", "Nats-Trace-Dest", "t", "1"), hpub("in.a", "Nats-Trace-Dest", "t", "7"), hpub("in.a", "Nats-Trace-Dest", "t", "8"))
	p.barrier(t, 1)
	r.expect(t, "$G t in:in.a eg:test:replaced:in.a:moved.in.a sm:moved.in.a eg:moved.in.*",
		"$G t in:in.a eg:test:dropped:in.a", "$G t in:in.a eg:test:unchanged:in.a")
}

type headerStripper struct{ transform.Transformer }

func (headerStripper) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	for range b.Messages {
		a.Replace(transform.Change{}.WithHeader(nil))
	}
	return nil
}

func TestTraceOnlyMessageIsNotDeliveredWhenATransformRemovesItsHeaders(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := traceTo(b)
	b.SetTransforms([]passage.Stage{stage("in.", headerStripper{})}, func() {})
	got := hear(t, b, "SUB in.* 1\r\n"+hpub("in.a", "Nats-Trace-Dest", "t\r\nNats-Trace-Only: 1", "1")+
		hpub("in.b", "Nats-Trace-Dest", "t", "2"))
	if want := "MSG in.b 1 1\r\n2\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	r.expect(t, "$G t in:in.a eg:test:replaced:in.a eg:in.*", "$G t in:in.b eg:test:replaced:in.b")
}

func TestTraceShowsBlockingTransformsInOrderWithOtherMessages(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := traceTo(b)
	slow := stage("in.", &transformer{answer: moving})
	slow.Timeout = time.Minute
	last := stage("moved.", &transformer{answer: func(transform.Message, *transform.Answer) error { return nil }})
	last.Name = "last"
	last.Hook = transform.OnDeliver
	last.Failure = transform.Unchanged
	b.SetTransforms([]passage.Stage{slow, last}, func() {})
	got := hear(t, b, "SUB moved.> 1\r\nPUB in.a 1\r\n1\r\n"+
		hpub("in.b", "Nats-Trace-Dest", "t\r\nNats-Trace-Only: 1", "2")+"PUB in.c 1\r\n3\r\n")
	if want := "MSG moved.in.a 1 1\r\n1\r\nMSG moved.in.c 1 1\r\n3\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	r.expect(t, "$G t in:in.b eg:test:replaced:in.b:moved.in.b sm:moved.in.b eg:last:failed eg:moved.>")
}

// A subscription that has had its messages is out of the trace, too, as is what is a
// part of the broker, which gets messages that are traced instead of delivered.
func TestTracedReceivers(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := traceTo(b)
	got := make(chan string, 10)
	s, err := b.NewService(broker.ServiceOptions{Name: "inside", Handle: func(m *broker.Message) { got <- string(m.Body()) }})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Subscribe("", "foo", ""); err != nil {
		t.Fatal(err)
	}
	p := plugIn(t, b, 1)
	p.say("SUB foo 1\r\nUNSUB 1 1\r\n%s%s", hpub("foo", "Nats-Trace-Dest", "t", "1"), hpub("foo", "Nats-Trace-Dest", "t\r\nNats-Trace-Only: 1", "2"))
	p.barrier(t, 1)
	r.expect(t, "$G t in:foo eg:foo", "$G t in:foo")
	for _, want := range []string{"1", "2"} {
		if body := <-got; body != want {
			t.Errorf("the service got %q, want %q", body, want)
		}
	}
}

// traceable is a broker that traces, with an account that has a destination.
func traceable(t testing.TB) *broker.Broker {
	t.Helper()
	accounts := account.NewSet()
	change, err := accounts.Prepare(account.Definitions{Accounts: []account.Definition{
		{Name: account.Default, Limits: account.Unlimited(), Trace: &account.Trace{Destination: "t", Sampling: 100}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	change.Commit()
	b, err := broker.New(broker.Options{DontListen: true, Accounts: accounts})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Shutdown)
	b.TraceTo(func(*broker.Trace) {})
	return b
}

var untraced = delivery{
	name: "headers", subscribe: []string{"SUB foo.bar 1\r\n"},
	publish: hpub("foo.bar", "Content-Type", "application/json\r\nNats-Msg-Id: 0123456789", "0123456789abcdef"),
}

// Looking for headers that ask for a trace costs no memory.
func TestUntracedAllocatesNothing(t *testing.T) {
	if raceEnabled {
		t.Skip("pools forget at random under the race detector")
	}
	batch := untraced.open(t, traceable(t))
	for range 100 {
		batch() // caches and pools fill
	}
	if n := testing.AllocsPerRun(200, batch) / perBatch; n >= 0.01 {
		t.Errorf("%v allocations per message", n)
	}
}

func BenchmarkUntraced(b *testing.B) {
	off, on := newBroker(b), newBroker(b)
	on.TraceTo(func(*broker.Trace) {})
	for _, c := range []struct {
		name   string
		broker *broker.Broker
	}{{"without tracing", off}, {"with tracing", on}, {"in an account with a destination", traceable(b)}} {
		b.Run(c.name, func(b *testing.B) {
			batch := untraced.open(b, c.broker)
			b.ReportAllocs()
			for i := 0; i < b.N; i += perBatch {
				batch()
			}
		})
	}
}
