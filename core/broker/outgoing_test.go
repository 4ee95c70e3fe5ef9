package broker_test

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/test/kit/wire"
)

// collector is a service that keeps what it is told.
type collector struct {
	service *broker.Service
	mu      sync.Mutex
	got     []string
	drained int
	signal  chan struct{}
}

func newCollector(t *testing.T, b *broker.Broker) *collector {
	t.Helper()
	c := &collector{signal: make(chan struct{}, 1)}
	s, err := b.NewService(broker.ServiceOptions{
		Name: "collector",
		Handle: func(m *broker.Message) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.got = append(c.got, fmt.Sprintf("%d %d %s %s %s", m.Tag, m.Connection, m.Subject, m.Reply, m.Payload))
		},
		Drained: func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.drained = len(c.got)
			select {
			case c.signal <- struct{}{}:
			default:
			}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	c.service = s
	t.Cleanup(s.Close)
	return c
}

// wait returns the messages once Drained has come behind n of them.
func (c *collector) wait(t *testing.T, n int) []string {
	t.Helper()
	for {
		c.mu.Lock()
		got, drained := c.got, c.drained
		c.mu.Unlock()
		if drained >= n {
			return got
		}
		select {
		case <-c.signal:
		case <-t.Context().Done():
			t.Fatalf("got %q and was drained behind %d", got, drained)
		}
	}
}

func TestServiceKnowsWhatAMessageIsFor(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	c := newCollector(t, b)
	for tag, subject := range []string{"none", "orders.*", "acks.>"} {
		if err := c.service.SubscribeTagged(uint32(tag), "", subject, ""); err != nil {
			t.Fatal(err)
		}
	}
	p := plugIn(t, b, 1)
	p.say("PUB acks.1.2 back 1\r\na\r\nPUB orders.7 2\r\nbb\r\nPUB none 0\r\n\r\n")
	got := c.wait(t, 3)
	for i, want := range []string{"2 %s acks.1.2 back a", "1 %s orders.7  bb", "0 %s none  "} {
		number := strings.Fields(got[i])[1]
		if number == "0" {
			t.Errorf("nothing says which connection published %q", got[i])
		}
		if got[i] != fmt.Sprintf(want, number) {
			t.Errorf("message %d is %q, want %q", i, got[i], want)
		}
	}
}

// What is sent to somebody's inbox arrives under the subject that it was published on,
// whoever gets it and however large it is.
func TestSendToAnotherSubject(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	sender, receiver := newCollector(t, b), newCollector(t, b)
	if err := receiver.service.SubscribeTagged(5, "", "deliver.here", ""); err != nil {
		t.Fatal(err)
	}
	p := plugIn(t, b, 1)
	p.say("SUB deliver.* 1\r\nSUB deliver.here group 2\r\nSUB large 3\r\nUNSUB 3 1\r\n")
	p.barrier(t, 1)
	large := bytes.Repeat([]byte("x"), 300<<10)
	batch := []broker.Outgoing{
		{To: []byte("deliver.here"), Subject: []byte("orders.eu.1"), Reply: []byte("ack.1"), Header: []byte("NATS/1.0\r\nA: B\r\n\r\n"), Body: []byte("one")},
		{To: []byte("nobody"), Subject: []byte("orders.eu.2")},
		{Subject: []byte("deliver.plain"), Body: []byte("two")},
		{To: []byte("large"), Subject: []byte("orders.large"), Body: large},
		{To: []byte("large"), Subject: []byte("orders.late"), Body: large},
	}
	if err := sender.service.Send("", batch); err != nil {
		t.Fatal(err)
	}
	for i, want := range []bool{true, false, true, true, false} {
		if batch[i].Reached != want {
			t.Errorf("message %d: reached somebody: %v", i, batch[i].Reached)
		}
	}
	got := p.wait(t, "the large message", func(b []byte) bool { return bytes.Contains(b, []byte("x\r\n")) })
	for _, want := range []string{
		"HMSG orders.eu.1 1 ack.1 18 21\r\nNATS/1.0\r\nA: B\r\n\r\none\r\n",
		"HMSG orders.eu.1 2 ack.1 18 21\r\nNATS/1.0\r\nA: B\r\n\r\none\r\n",
		"MSG deliver.plain 1 3\r\ntwo\r\n",
		fmt.Sprintf("MSG orders.large 3 %d\r\n%s\r\n", len(large), large),
	} {
		if !bytes.Contains(got, []byte(want)) {
			t.Errorf("%.60q is missing", want)
		}
	}
	if heard := receiver.wait(t, 1); !strings.HasPrefix(heard[0], "5 0 orders.eu.1 ack.1 NATS/1.0") {
		t.Errorf("the service was told %q", heard[0])
	}
}

func TestListens(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	p := plugIn(t, b, 1)
	p.say("SUB a.b 1\r\nSUB c.* 2\r\nSUB d workers 3\r\n")
	p.barrier(t, 1)
	for _, c := range []struct {
		subject, queue string
		want           bool
	}{{"a.b", "", true}, {"a.b", "workers", false}, {"c.d", "", false}, {"d", "", false}, {"d", "workers", true}, {"d", "others", false}, {"e", "", false}} {
		if got := b.Listens("", c.subject, c.queue); got != c.want {
			t.Errorf("somebody listens on %q in group %q: %v", c.subject, c.queue, got)
		}
	}
}

// What a service sends to many at a time reaches each of them whole and in order, also a
// service among them.
func TestServiceSendsToMany(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	c := newCollector(t, b)
	if err := c.service.Subscribe("", "to.7", ""); err != nil {
		t.Fatal(err)
	}
	var receivers []*wire.Conn
	for i := range 20 {
		r := wire.Ready(t, b.Addr().String())
		r.Send(fmt.Sprintf("SUB to.%d 1\r\n", i))
		r.Sync()
		receivers = append(receivers, r)
	}
	var batch []broker.Outgoing
	for round := range 3 {
		for i := range receivers {
			batch = append(batch, broker.Outgoing{Subject: fmt.Appendf(nil, "to.%d", i), Body: fmt.Appendf(nil, "%d", round)})
		}
	}
	if err := c.service.Send("", batch); err != nil {
		t.Fatal(err)
	}
	for i, r := range receivers {
		subject := fmt.Sprintf("to.%d", i)
		r.Expect(wire.Msg(subject, "1", "0"), wire.Msg(subject, "1", "1"), wire.Msg(subject, "1", "2"))
	}
	if got := c.wait(t, 3); len(got) != 3 {
		t.Errorf("the service got %q", got)
	}
}
