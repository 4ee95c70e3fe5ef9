package webhooks_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestOpenRequestsAreFinishedAndAcknowledged(t *testing.T) {
	const other = `{ name: other, stream: S, consumer: c, url: "http://127.0.0.1:1", secrets: "` + secret + `" }`
	for name, interrupt := range map[string]func(*site){
		"reload without the endpoint": func(s *site) { s.reload(endpoints(other)) },
		"reload without the module":   func(s *site) { s.reload("") },
		"lame duck mode":              func(s *site) { s.last().Node().LameDuck() },
		"shutdown":                    func(s *site) { s.last().Stop() },
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				r := newReceiver(t).start(func(http.ResponseWriter, request) { time.Sleep(24 * time.Second) })
				config := endpoints(r.endpoint("billing", `concurrency: 2, timeout: "25s"`))
				s := startSite(t, 1, config)
				s.createConsumer("billing", 1)
				s.publish("a", "b", "c")
				r.await(2)
				s.js.Conn().Close()
				s.sys.Close()
				interrupt(s)
				time.Sleep(25 * time.Second)
				if got := len(r.all()); got != 2 {
					t.Errorf("got %d requests, want only the 2 open ones", got)
				}
				s.last().Stop()
				s.last().Settings.Config = s.config(s.last(), config)
				s.last().Start()
				s.connect()
				time.Sleep(24 * time.Second)
				s.expectDeliveries("billing", 3)
				s.awaitDeadLetters(0)
			})
		})
	}
}

// startWithHungRequest returns a site that has posted a message, for which the receiver takes five minutes.
func startWithHungRequest(t *testing.T) *site {
	r := newReceiver(t).start(func(_ http.ResponseWriter, got request) {
		wait.Sleep(got.Context(), 5*time.Minute)
	})
	s := startSite(t, 1, endpoints(r.endpoint("billing", `timeout: "10m"`)))
	s.createConsumer("billing", 1)
	s.publish("a")
	r.await(1)
	return s
}

func TestHungRequestDelaysNeitherTheLameDuckNoticeNorItsEnd(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithHungRequest(t)
		notified := make(chan struct{}, 1)
		onNotice := nats.LameDuckModeHandler(func(*nats.Conn) { notified <- struct{}{} })
		s.last().Connect(nats.UserInfo("app", "app"), onNotice)
		var lameDuck sync.WaitGroup
		lameDuck.Go(s.last().Node().LameDuck)
		vnet.ExpectDuration(t, 0, time.Second, func() { <-notified })
		vnet.ExpectDuration(t, 0, 2*time.Minute+time.Second, lameDuck.Wait)
		s.last().Stop()
		s.last().Start()
		s.connect()
		s.expectDeliveries("billing", 1)
	})
}

func TestSecondSignalEndsOpenRequests(t *testing.T) {
	for _, isLameDuck := range []bool{false, true} {
		t.Run(fmt.Sprint("lame duck ", isLameDuck), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startWithHungRequest(t)
				var lameDuck sync.WaitGroup
				defer lameDuck.Wait()
				if isLameDuck {
					lameDuck.Go(s.last().Node().LameDuck)
					s.last().Log.Await("Entering lame duck mode")
				}
				vnet.ExpectDuration(t, time.Second, 2*time.Second, func() { s.last().StopShortened(time.Second) })
			})
		})
	}
}

func TestLongTimeoutPostponesTheDeadlineOfAShutdown(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startWithHungRequest(t)
		stopping := s.last().Node()
		vnet.ExpectDuration(t, 4*time.Minute, 6*time.Minute, s.last().Stop)
		check(t, stopping.Failure())
		s.last().Start()
		s.connect()
		s.expectDeliveries("billing", 1)
	})
}

func TestShutdownDuringAnOutageIsQuickAndLosesNothing(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t)
		s := startSite(t, 1, endpoints(r.endpoint("billing", "")))
		s.createConsumer("billing", 1)
		s.publish("a", "b")
		s.awaitDoctor("is down")
		vnet.ExpectDuration(t, 0, time.Second, s.last().Stop)
		r.start(accept)
		s.last().Start()
		s.connect()
		s.awaitDone("billing")
		r.await(2)
		s.awaitDeadLetters(0)
	})
}

func TestRollingRestartsDuringAnOutageUseUpNoDeliveries(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t)
		s := startSite(t, 3, endpoints(r.endpoint("billing", "concurrency: 2")))
		s.createConsumer("billing", 1)
		const keys = 4
		for i := range 2 * keys {
			s.publish(fmt.Sprint(i%keys, i/keys))
		}
		s.js.Conn().Close()
		s.sys.Close()
		for _, isLameDuck := range []bool{false, true} {
			for _, server := range s.Servers {
				time.Sleep(10 * time.Second)
				if isLameDuck {
					server.Node().LameDuck()
				}
				server.Stop()
				server.Start()
			}
		}
		time.Sleep(10 * time.Second)
		r.start(accept)
		s.connect()
		s.awaitDone("billing")
		s.awaitDeadLetters(0)
		next := make(map[string]int)
		for _, got := range r.await(2 * keys) {
			key, number, _ := strings.Cut(got.body, " ")
			if number != fmt.Sprint(next[key]) {
				t.Errorf("got %q, want number %d of that key", got.body, next[key])
			}
			next[key]++
		}
	})
}

func TestUncountedNakTakesBackOneDeliveryEvenIfItIsRepeated(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startSite(t, 1, "")
		s.createConsumer("billing", 2)
		s.publish("a")
		consumer, err := s.js.Consumer(t.Context(), "ORDERS", "billing")
		check(t, err)
		next := func(want uint64) jetstream.Msg {
			t.Helper()
			m, err := consumer.Next()
			check(t, err)
			stored, err := m.Metadata()
			check(t, err)
			if stored.NumDelivered != want {
				t.Fatalf("got delivery %d, want %d", stored.NumDelivered, want)
			}
			return m
		}
		answer := func(m jetstream.Msg, body string) {
			t.Helper()
			_, err := s.js.Conn().Request(m.Reply(), []byte(body), time.Minute)
			check(t, err)
		}
		first := next(1)
		answer(first, "-NAK uncounted")
		second := next(1)
		answer(first, "-NAK uncounted")
		if _, err := consumer.Next(jetstream.FetchMaxWait(time.Second)); err == nil {
			t.Fatal("the repeated nak has taken the message from its next worker")
		}
		answer(second, "-NAK")
		answer(next(2), "-NAK uncounted")
		answer(next(2), "-NAK")
		s.awaitDeadLetters(1)
	})
}

// killLeader kills the server that leads the stream ORDERS, and moves the clients to another one.
func (s *site) killLeader() {
	stream, err := s.js.Stream(s.t.Context(), "ORDERS")
	check(s.t, err)
	var leader *testcluster.Server
	for _, server := range s.Servers {
		if server.Name == stream.CachedInfo().Cluster.Leader {
			leader = server
		} else {
			s.connectTo(server)
		}
	}
	leader.Kill()
}

func TestMessagesArriveInOrderPerKeyWhileAServerIsKilled(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const keys = 100
		messages := testsize.ForRace(testsize.PickExtended(t, 1000, 10_000), 1000)
		var received atomic.Int32
		underWay := make(chan struct{})
		r := newReceiver(t).start(func(http.ResponseWriter, request) {
			if int(received.Add(1)) == messages/4 {
				close(underWay)
			}
			time.Sleep(10 * time.Millisecond)
		})
		s := startSite(t, 3, endpoints(r.endpoint("billing", `timeout: "2s", retry: "1s"`)))
		for i := range messages {
			_, err := s.js.PublishAsync(fmt.Sprint("orders.", i%keys), fmt.Append(nil, i/keys))
			check(t, err)
			if i%1000 == 999 {
				<-s.js.PublishAsyncComplete()
			}
		}
		s.create(jetstream.ConsumerConfig{
			Durable: "billing", AckWait: 5 * time.Second, Metadata: map[string]string{"trellis.order_by": "subject"},
		})
		select {
		case <-underWay:
		case <-time.After(time.Minute):
			t.Fatalf("only %d messages have arrived", received.Load())
		}
		s.killLeader()
		if int(received.Load()) >= messages {
			t.Fatal("the kill came too late")
		}
		time.Sleep(15 * time.Second)
		s.awaitDone("billing")

		ids, next := make(map[string]string), make(map[string]int) // by message, and by key
		for _, got := range r.all() {
			key := got.Header.Get("Nats-Subject")
			message := key + " " + got.body
			if ids[message] == "" {
				ids[message] = got.id()
				next[key]++
			}
			// Only the latest message of a key may be repeated.
			if got.body != fmt.Sprint(next[key]-1) || got.id() != ids[message] {
				t.Fatalf("got %s with the ID %s, want number %d with %s", message, got.id(), next[key]-1, ids[message])
			}
		}
		distinct := make(map[string]bool)
		for _, id := range ids {
			distinct[id] = true
		}
		if len(ids) != messages || len(distinct) != messages {
			t.Errorf("got %d messages with %d IDs, want %d", len(ids), len(distinct), messages)
		}
		t.Logf("%d repeats", len(r.all())-messages)
	})
}

func TestChangeOfLeaderDuringAnOutageCausesNoDeadLetter(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t)
		s := startSite(t, 3, endpoints(r.endpoint("billing", "concurrency: 2")))
		s.createConsumer("billing", 2)
		const messages = 20
		for i := range messages {
			s.publish(fmt.Sprint(i))
		}
		s.awaitDoctor("is down")
		s.killLeader()
		time.Sleep(100 * time.Second)
		r.start(accept)
		time.Sleep(20 * time.Second)
		s.awaitDone("billing")
		r.await(messages)
		s.awaitDeadLetters(0)
	})
}
