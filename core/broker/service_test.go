package broker_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/trellismq/trellis/core/broker"
)

// A service answers requests like a client would.
func TestServiceAnswers(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	var s *broker.Service
	s, err := b.NewService(broker.ServiceOptions{Name: "echo", Handle: func(m *broker.Message) {
		if err := s.Publish(m.Account, string(m.Reply), "", m.Header(), m.Body()); err != nil {
			t.Error(err)
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Subscribe("", "svc.>", "workers"); err != nil {
		t.Fatal(err)
	}
	p := plugIn(t, b, 1)
	p.say("SUB inbox.* 1\r\n")
	for i := range 500 {
		p.say("HPUB svc.a inbox.%d 18 22\r\nNATS/1.0\r\nA: B\r\n\r\n%04d\r\n", i, i)
	}
	got := p.wait(t, "500 answers", func(b []byte) bool {
		return bytes.Count(b, []byte("HMSG inbox.")) == 500 && bytes.HasSuffix(b, []byte("0499\r\n"))
	})
	for i := range 500 {
		if !bytes.Contains(got, fmt.Appendf(nil, "HMSG inbox.%d 1 18 22\r\nNATS/1.0\r\nA: B\r\n\r\n%04d\r\n", i, i)) {
			t.Fatalf("answer %d is missing", i)
		}
	}
}

func TestNonBlockingServiceHandlesMessagesInOrderOnThePublishersGoroutine(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	var got []string // without a lock, so that the race detector notices another goroutine
	s, err := b.NewService(broker.ServiceOptions{NonBlocking: true, Handle: func(m *broker.Message) {
		got = append(got, string(m.Body()))
	}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Subscribe("", "svc", ""); err != nil {
		t.Fatal(err)
	}
	var want []string
	var batch []broker.Outgoing
	for i, size := range []int{1, 100 << 10, 10, 300 << 10, 1} {
		body := bytes.Repeat([]byte{'a' + byte(i)}, size)
		want = append(want, string(body))
		batch = append(batch, broker.Outgoing{Subject: []byte("svc"), Body: body})
	}
	publisher, err := b.NewService(broker.ServiceOptions{Handle: func(*broker.Message) {}})
	if err != nil {
		t.Fatal(err)
	}
	if err := publisher.Send("", batch); err != nil || !slices.Equal(got, want) {
		t.Errorf("%d of %d messages were handled when Send returned, or they differ: %v", len(got), len(want), err)
	}
}

// A service that stops reading holds nobody up: publishers go on, others get
// their messages, and requests it cannot take are refused.
func TestServiceThatStopsReading(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	stop := make(chan struct{})
	s, err := b.NewService(broker.ServiceOptions{MaxPending: 64 << 10, Handle: func(*broker.Message) { <-stop }})
	if err != nil {
		t.Fatal(err)
	}
	defer close(stop)
	if err := s.Subscribe("", "svc", ""); err != nil {
		t.Fatal(err)
	}
	other := plugIn(t, b, 2)
	other.say("SUB svc 1\r\n")
	other.barrier(t, 1)
	p := plugIn(t, b, 3)
	p.say("SUB inbox 1\r\n")
	const n = 200
	body := bytes.Repeat([]byte("x"), 4000)
	for range n {
		p.say("PUB svc inbox %d\r\n%s\r\n", len(body), body)
	}
	p.barrier(t, 1)
	other.wait(t, "every message", func(b []byte) bool { return bytes.Count(b, []byte("MSG svc 1 inbox 4000\r\n")) == n })
	if s.Refused() == 0 {
		t.Error("the full inbox refused nothing")
	}
	p.wait(t, "the refusals", func(b []byte) bool {
		return bytes.Count(b, []byte("NATS/1.0 503 Service Overloaded")) == int(s.Refused())
	})
}

// A service can listen in all accounts, before and after they are there, but for some of the subjects.
func TestServiceListensEverywhere(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	var s *broker.Service
	s, err := b.NewService(broker.ServiceOptions{Name: "api", Handle: func(m *broker.Message) {
		if err := s.Publish(m.Account, string(m.Reply), "", nil, fmt.Appendf(nil, "%s %d", m.Account, m.Tag)); err != nil {
			t.Error(err)
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.SubscribeEverywhere(7, "api.>", "api.get.*"); err != nil {
		t.Fatal(err)
	}
	p := plugIn(t, b, 1)
	p.say("SUB inbox.* 1\r\nPUB api.x inbox.a 0\r\n\r\nPUB api.get.x.y inbox.b 0\r\n\r\n")
	p.wait(t, "the answers", func(b []byte) bool {
		return bytes.Contains(b, []byte("MSG inbox.a 1 4\r\n$G 7\r\n")) && bytes.Contains(b, []byte("MSG inbox.b 1 4\r\n$G 7\r\n"))
	})
	p.say("PUB api.get.x inbox.c 0\r\n\r\n")
	p.wait(t, "that nobody is there", func(b []byte) bool { return bytes.Contains(b, []byte("HMSG inbox.c 1 41 41\r\nNATS/1.0 503\r\n")) })
	s.Close()
	if b.Interested("", "api.x") {
		t.Error("somebody listens to a service that is closed")
	}
}

// What a client asks for alone is tried on the goroutine that serves it, so that the answer is there when its batch
// ends. Everything else is handled on the service's own.
func TestServiceTries(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	var s *broker.Service
	handled := make(chan string, 8)
	answer := func(m *broker.Message) {
		if err := s.Publish(m.Account, string(m.Reply), "", nil, m.Body()); err != nil {
			t.Error(err)
		}
	}
	s, err := b.NewService(broker.ServiceOptions{
		Handle: func(m *broker.Message) { answer(m); handled <- string(m.Body()) },
		Try: func(m *broker.Message) bool {
			if string(m.Body()) == "later" {
				return false
			}
			answer(m)
			return true
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Subscribe("", "svc", ""); err != nil {
		t.Fatal(err)
	}
	out := new(sink)
	c, err := b.Attach(broker.Conn{Transport: out})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Finish(nil)
	feed(t, c, []byte("CONNECT {\"verbose\":false}\r\nSUB inbox 1\r\n"))
	before := out.bytes
	feed(t, c, []byte("PUB svc inbox 3\r\nnow\r\n"))
	if got, want := out.bytes-before, len("MSG inbox 1 3\r\nnow\r\n"); got != want {
		t.Errorf("%d bytes had come when the batch ended, want %d", got, want)
	}
	feed(t, c, []byte("PUB svc inbox 5\r\nlater\r\n"))
	if got := <-handled; got != "later" {
		t.Errorf("handled %q", got)
	}
	feed(t, c, []byte("PUB svc inbox 1\r\na\r\nPUB svc inbox 1\r\nb\r\n"))
	if one, two := <-handled, <-handled; one != "a" || two != "b" {
		t.Errorf("handled %q and %q", one, two)
	}
	other, err := b.NewService(broker.ServiceOptions{Handle: func(*broker.Message) {}})
	if err != nil {
		t.Fatal(err)
	}
	if err := other.Publish("", "svc", "nobody", nil, []byte("c")); err != nil {
		t.Fatal(err)
	}
	if got := <-handled; got != "c" {
		t.Errorf("handled %q", got)
	}
}
