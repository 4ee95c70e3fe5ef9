package broker_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/internal/base/fastpath"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/wire"
)

// startInTurns starts a service for the subject "svc" that runs in the turns of its senders.
func startInTurns(t *testing.T, b *broker.Broker, handle func(s contract.Service, m *broker.Message)) {
	t.Helper()
	var s *broker.Service
	s, err := b.NewService(broker.ServiceOptions{Handle: func(m *broker.Message) { handle(contract.ServiceOf(s), m) }})
	if err != nil {
		t.Fatal(err)
	}
	contract.ServiceOf(s).RunInTurns()
	if err := s.Subscribe("", "svc", ""); err != nil {
		t.Fatal(err)
	}
}

// A service blocks in its sender's turn. That sender and all others go on, however their connections are served.
func TestBlockedTurnHoldsUpNoClient(t *testing.T) {
	t.Parallel()
	traffic := map[string]func(c *wire.Conn){
		"light": func(*wire.Conn) {},
		"alone and busy": func(c *wire.Conn) {
			for range 100 {
				c.Sync()
			}
		},
		"after a flood": func(c *wire.Conn) {
			c.Send(strings.Repeat(wire.Pub("none", "text"), 1<<14))
			c.Sync()
		},
	}
	announcements := map[string]func(contract.Service){
		"unannounced": func(contract.Service) {},
		"left":        func(s contract.Service) { s.Turn().Leave() },
		"ended":       func(s contract.Service) { s.Turn().End() },
	}
	for kind, prepare := range traffic {
		for wait, announce := range announcements {
			t.Run(kind+", "+wait, func(t *testing.T) {
				t.Parallel()
				b := brokertest.Start(t, broker.Options{Clock: clocktest.New()})
				began, goOn := make(chan string), make(chan struct{})
				startInTurns(t, b, func(s contract.Service, m *broker.Message) {
					announce(s)
					began <- string(m.Payload)
					<-goOn
				})
				addr := b.Addr().String()
				c, other := wire.Ready(t, addr), wire.Ready(t, addr)
				expect := func(want string) {
					if got := natsgo.Await(t, "the service", began); got != want {
						t.Fatalf("got %q, want %q", got, want)
					}
				}
				for i := range 3 {
					prepare(c)
					c.Send(wire.Pub("svc", strconv.Itoa(i)))
					expect(strconv.Itoa(i))
					c.Send(wire.Pub("svc", "meanwhile"))
					c.Sync()
					other.Sync()
					wire.Ready(t, addr).Close()
					goOn <- struct{}{}
					expect("meanwhile")
					goOn <- struct{}{}
				}
			})
		}
	}
}

func TestBrokerClosesWhileATurnIsBlocked(t *testing.T) {
	t.Parallel()
	began, goOn := make(chan struct{}), make(chan struct{})
	defer close(goOn)
	b := brokertest.Start(t, broker.Options{})
	startInTurns(t, b, func(contract.Service, *broker.Message) {
		close(began)
		<-goOn
	})
	c := wire.Ready(t, b.Addr().String())
	c.Send(wire.Pub("svc", ""))
	<-began
	b.Shutdown()
	c.ExpectClosed()
}

func TestServiceThatKeepsBlockingGetsNoTurnsForAWhile(t *testing.T) {
	t.Parallel()
	if !fastpath.Enabled("run-to-completion") {
		t.Skip("the fast path is disabled")
	}
	manual := clocktest.New()
	b := brokertest.Start(t, broker.Options{Clock: manual})
	inTurn, goOn := make(chan bool), make(chan struct{})
	startInTurns(t, b, func(s contract.Service, _ *broker.Message) {
		s.Turn().AtEnd(func() {}) // so that even the turn of a goroutine without a connection holds something
		inTurn <- s.Turn() != nil
		for s.Turn() != nil && !s.Turn().Overdue() {
			<-time.After(time.Millisecond)
		}
		<-goOn
	})
	c := wire.Ready(t, b.Addr().String())
	send := func() bool {
		c.Send(wire.Pub("svc", ""))
		got := natsgo.Await(t, "the service", inTurn)
		goOn <- struct{}{}
		return got
	}
	if first, second, third := send(), send(), send(); !first || !second || third {
		t.Errorf("in a turn: %v, %v, %v; want only the first two", first, second, third)
	}
	manual.Advance(time.Second)
	for deadline := time.Now().Add(natsgo.Patience); !send(); {
		if time.Now().After(deadline) {
			t.Fatal("the service gets no turn again")
		}
	}
}

// Many clients send numbered requests of all sizes, alone and in bursts, and get all responses in order.
func TestTurnsKeepTheOrderOfEachSender(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	var handled int
	startInTurns(t, b, func(s contract.Service, m *broker.Message) {
		handled++
		switch handled % 97 {
		case 0:
			s.Turn().Leave()
		case 50:
			s.Turn().End()
		}
		if err := s.SendIn(s.Turn(), "", []broker.Outgoing{{Subject: m.Reply, Body: m.Body()}}); err != nil {
			t.Error(err)
		}
	})
	for client := range 12 {
		t.Run(strconv.Itoa(client), func(t *testing.T) {
			t.Parallel()
			c, inbox := natsgo.Connect(t, b.URL()), nats.NewInbox()
			responses, err := c.SubscribeSync(inbox)
			if err != nil {
				t.Fatal(err)
			}
			random := rand.New(rand.NewPCG(uint64(client), 0))
			for round := range 60 {
				var sent []string
				for i := range 1 + random.IntN(2)*random.IntN(40) {
					sent = append(sent, fmt.Sprint(round, ".", i, strings.Repeat("x", 1<<random.IntN(18))))
					if err := c.PublishRequest("svc", inbox, []byte(sent[i])); err != nil {
						t.Fatal(err)
					}
				}
				for _, want := range sent {
					m, err := responses.NextMsg(natsgo.Patience)
					if err != nil || string(m.Data) != want {
						t.Fatalf("waiting for %.10q: got another message, or the error %v", want, err)
					}
				}
			}
		})
	}
}

func TestSmallWritesOfATurnShareOneWrite(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	out := new(writeLog)
	c, err := b.Attach(broker.Conn{Transport: out})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Finish(nil)
	feed(t, c, []byte("CONNECT {\"verbose\":false}\r\nSUB * 1\r\n"))
	s, err := b.NewService(broker.ServiceOptions{Handle: func(*broker.Message) {}})
	if err != nil {
		t.Fatal(err)
	}
	out.writes = nil
	synctest.Test(t, func(t *testing.T) { // in which the watchdog's time stands still
		turn := new(runqueue.Watchdog).Begin()
		for _, subject := range []string{"ack", "delivery"} {
			if err := contract.ServiceOf(s).SendIn(turn, "", []broker.Outgoing{{Subject: []byte(subject)}}); err != nil {
				t.Fatal(err)
			}
		}
		turn.Run(runqueue.Duty{})
	})
	want := []string{"MSG ack 1 0\r\n\r\nMSG delivery 1 0\r\n\r\n"}
	if fastpath.Enabled("write-coalescing") && !slices.Equal(out.writes, want) {
		t.Errorf("writes %q, want %q", out.writes, want)
	}
}

// writeLog is a transport that keeps each write.
type writeLog struct{ writes []string }

func (l *writeLog) TryWrite(bufs [][]byte) (int, error) { return l.Write(bufs) }
func (l *writeLog) Interrupt()                          {}

func (l *writeLog) Write(bufs [][]byte) (int, error) {
	all := bytes.Join(bufs, nil)
	l.writes = append(l.writes, string(all))
	return len(all), nil
}
