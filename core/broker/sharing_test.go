package broker_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/wire"
)

// Many who ask one service at a time get their own answers, whoever writes them.
func TestManyAskOne(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	service := natsgo.Connect(t, b.URL())
	if _, err := service.Subscribe("echo", func(m *nats.Msg) {
		if err := m.Respond(m.Data); err != nil {
			t.Error(err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	natsgo.Flush(t, service)
	askForEchoes(t, b)
}

// So they do from a service that answers on the goroutines of clients.
func TestManyAskOneWhoTries(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	var s *broker.Service
	echo := func(m *broker.Message) {
		if err := s.Answer(m, []broker.Outgoing{{Subject: m.Reply, Body: m.Body()}}); err != nil {
			t.Error(err)
		}
	}
	s, err := b.NewService(broker.ServiceOptions{Handle: echo, Try: func(m *broker.Message) bool { echo(m); return true }})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Subscribe("", "echo", ""); err != nil {
		t.Fatal(err)
	}
	askForEchoes(t, b)
}

func askForEchoes(t *testing.T, b *broker.Broker) {
	const clients, requests = 24, 150
	var all sync.WaitGroup
	for i := range clients {
		nc := natsgo.Connect(t, b.URL())
		all.Go(func() {
			for j := range requests {
				want := strings.Repeat(fmt.Sprint(i, ".", j, " "), 1+j%40*i)
				if answer, err := nc.Request("echo", []byte(want), 20*time.Second); err != nil {
					t.Errorf("request %d of client %d: %v", j, i, err)
					return
				} else if string(answer.Data) != want {
					t.Errorf("got %q, want %q", answer.Data, want)
				}
			}
		})
	}
	all.Wait()
}

// Messages of a publisher keep their order while its connection changes between sharing a goroutine and having its own.
func TestOrderOfPublishersWhoComeInBursts(t *testing.T) {
	t.Parallel()
	const publishers, each = 12, 40
	bursts := testsize.ForRace(60, 10)
	b := brokertest.Start(t, broker.Options{})
	receiver := natsgo.Connect(t, b.URL())
	got := make(chan *nats.Msg, publishers*bursts*each)
	if _, err := receiver.ChanSubscribe("from.*", got); err != nil {
		t.Fatal(err)
	}
	natsgo.Flush(t, receiver)
	var all sync.WaitGroup
	for i := range publishers {
		nc := natsgo.Connect(t, b.URL())
		all.Go(func() {
			for n := range bursts * each {
				err := nc.Publish(fmt.Sprint("from.", i), fmt.Append(nil, n))
				if n%each < each/2 {
					err = errors.Join(err, nc.Flush())
				} else {
					err = errors.Join(err, nc.Publish("nobody", make([]byte, 17<<10)))
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	next := make(map[string]int)
	for range cap(got) {
		m := natsgo.Await(t, "the next message", got)
		if want := fmt.Sprint(next[m.Subject]); string(m.Data) != want {
			t.Fatalf("%s: message %s came in the place of %s", m.Subject, m.Data, want)
		}
		next[m.Subject]++
	}
}

// What comes together with the end of a connection is taken, and the end is noticed.
func TestLastBytesComeWithTheEnd(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	receiver := wire.Ready(t, b.Addr().String())
	receiver.Send("SUB last 1\r\n")
	receiver.Sync()
	for i := range 200 {
		c := wire.Ready(t, b.Addr().String())
		text := fmt.Sprint(i)
		c.Send(wire.Pub("last", text))
		c.Close()
		receiver.Expect(wire.Msg("last", "1", text))
	}
	eventually(t, "only the receiver is left", func() bool { return b.Connections() == 1 })
}
