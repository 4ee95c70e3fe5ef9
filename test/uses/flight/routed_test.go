//go:build integration

package flight

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
)

// These tests hold one message in a transform, and check the work that shares its route.

// startRouted returns a site whose transform waits for as long as a test likes, and a publisher behind its route.
func startRouted(t *testing.T) (*site, *nats.Conn) {
	c := cell{runtime: compiledIn, path: path{"deliver", subscribers}, routed: true}
	v, _ := c.versions()
	s := start(t, c, v)
	return s, s.bystanderAt(s.entry.URL(), "ann")
}

func TestRouteServesOthersWhileAMessageWaitsForATransform(t *testing.T) {
	t.Parallel()
	s, publisher := startRouted(t)
	reader := s.bystander("amy")
	received := make(chan *nats.Msg, 10)
	for _, subject := range []string{"call.>", "news"} {
		_, err := reader.ChanSubscribe(subject, received)
		must(t, err)
	}
	natsgo.Flush(t, reader)
	news := natsgo.Subscribe(t, s.bystander("ann"), "news")
	s.awaitInterest("call.>", "news")
	first := s.service.addGate()
	defer first.release()
	natsgo.Publish(t, publisher, "call.ask", "svc.0")
	natsgo.Publish(t, publisher, "news", "1")
	natsgo.Await(t, "the first request", first.asked)
	natsgo.Expect(t, news, "news", "1")

	// A new subscriber gets the later message at once, and so must not get the earlier one after it.
	newcomer := natsgo.Subscribe(t, s.bystander("ann"), "news")
	natsgo.Publish(t, publisher, "news", "2")
	natsgo.Expect(t, newcomer, "news", "2")
	first.release()
	for _, want := range []string{"asked.0", "1", "2"} {
		if m := natsgo.Await(t, want, received); string(m.Data) != want {
			t.Fatalf("got %q, want %q", m.Data, want)
		}
	}
	natsgo.Publish(t, publisher, "news", "3")
	natsgo.Expect(t, newcomer, "news", "3")
	natsgo.Expect(t, news, "news", "2")
}

// queueJobs leaves 50 jobs waiting behind the route, for a group with one worker. The returned function removes that
// worker, and lets the jobs go on.
func (s *site) queueJobs(publisher *nats.Conn) (drain func()) {
	t, leaving := s.t, s.bystander("amy")
	gone, err := leaving.QueueSubscribeSync("call.ask", "workers")
	must(t, err)
	natsgo.Flush(t, leaving)
	ticks := natsgo.Subscribe(t, s.bystander("ann"), end.subject)
	s.awaitInterest("call.ask", end.subject)
	first := s.service.addGate()
	t.Cleanup(first.release)
	natsgo.Publish(t, publisher, "call.ask", "svc.0")
	natsgo.Await(t, "the first request", first.asked)
	for n := 1; n < 50; n++ {
		natsgo.Publish(t, publisher, "call.ask", s.message(n, "").payload)
	}
	natsgo.Publish(t, publisher, end.subject, end.payload)
	natsgo.Expect(t, ticks, end.subject, end.payload)
	return func() {
		must(t, gone.Unsubscribe())
		natsgo.Flush(t, leaving)
		first.release()
	}
}

func TestJobsThatWaitBehindARouteGoToTheWorkersThatRemain(t *testing.T) {
	t.Parallel()
	s, publisher := startRouted(t)
	drain := s.queueJobs(publisher)
	staying := s.bystander("ann")
	jobs, err := staying.QueueSubscribeSync("call.ask", "workers")
	must(t, err)
	natsgo.Flush(t, staying)
	drain()
	expectAsked(t, payloadsOf(jobs), 0, 50)
}

func TestJobsThatWaitBehindARouteGoToAnotherServerIfTheLastWorkerLeaves(t *testing.T) {
	t.Parallel()
	s, publisher := startRouted(t)
	drain := s.queueJobs(publisher)
	jobs, err := publisher.QueueSubscribeSync("call.ask", "workers")
	must(t, err)
	s.AwaitInterest("A", "call.ask", 1)
	drain()
	for n := range 50 { // the publisher's server has no transform
		natsgo.Expect(t, jobs, "call.ask", s.message(n, "").payload)
	}
}

func TestCrowdBehindARouteGetsEachMessageOnceAndInOrder(t *testing.T) {
	t.Parallel()
	const publishers, each, readers, workers = 200, 5, 100, 50
	s, _ := startRouted(t)
	var subs []*nats.Subscription
	for range readers {
		subs = append(subs, natsgo.Subscribe(t, s.bystander("amy"), "call.ask"))
	}
	jobs := make(chan *nats.Msg, 2*publishers*each)
	join := func() *nats.Subscription {
		nc := s.bystander("amy")
		sub, err := nc.ChanQueueSubscribe("call.*", "workers", jobs)
		must(t, err)
		natsgo.Flush(t, nc)
		return sub
	}
	var team []*nats.Subscription
	for range workers {
		team = append(team, join())
	}
	natsgo.Subscribe(t, s.bystander("ann"), end.subject) // its interest follows that of the crowd
	s.awaitInterest(end.subject)
	first := s.service.addGate()
	defer first.release()
	for p := range publishers {
		nc := s.bystanderAt(s.entry.URL(), "ann")
		for n := range each {
			must(t, nc.Publish("call.ask", []byte(s.message(p*each+n, "").payload)))
		}
		natsgo.Flush(t, nc)
		nc.Close()
	}
	first.release()
	for _, worker := range team { // a deployment replaces every worker meanwhile
		join()
		must(t, worker.Drain())
	}

	for _, sub := range subs {
		next, count := payloadsOf(sub), make([]int, publishers)
		for range publishers * each {
			payload, err := next()
			must(t, err)
			n, err := strconv.Atoi(strings.TrimPrefix(payload, "asked."))
			if err != nil || n%each != count[n/each] {
				t.Fatalf("%q is untransformed, repeated or out of order", payload)
			}
			count[n/each]++
		}
	}
	done := make(map[string]bool)
	for range publishers * each {
		job := string(natsgo.Await(t, "the next job", jobs).Data)
		if done[job] || !strings.HasPrefix(job, "asked.") {
			t.Fatalf("job %q is untransformed or repeated", job)
		}
		done[job] = true
	}
}

func TestRouteBringsTheResponsesForAFullDeferredQueue(t *testing.T) {
	t.Parallel()
	s, publisher := startRouted(t)
	calls := natsgo.Subscribe(t, s.bystander("amy"), "call.>")
	must(t, calls.SetPendingLimits(-1, -1))
	s.awaitInterest("call.>")
	first := s.service.addGate()
	defer first.release()
	const burst = 30 // of 1 MB each, from as many clients, so that no pause can stop them
	for n := range burst {
		m := nats.NewMsg("call.ask")
		m.Data = []byte(s.message(0, "").payload)
		m.Header.Set("Padding", strings.Repeat("x", 1_000_000))
		if n > 0 {
			publisher = s.bystanderAt(s.entry.URL(), "ann")
		}
		must(t, publisher.PublishMsg(m))
	}
	poll.Until(t, func() error {
		if a, _ := s.Node().Broker().InspectAccount("A"); a.Received.Messages < burst {
			return fmt.Errorf("%d messages have arrived", a.Received.Messages)
		}
		return nil
	})
	first.release()
	for range burst {
		expectAsked(t, payloadsOf(calls), 0, 1)
	}
}

func TestFloodBehindAWaitingMessageArrivesWhole(t *testing.T) {
	t.Parallel()
	s, publisher := startRouted(t)
	reader := s.bystander("amy")
	calls := natsgo.Subscribe(t, reader, "call.>")
	must(t, calls.SetPendingLimits(-1, -1))
	s.awaitInterest("call.>")
	first := s.service.addGate()
	defer first.release()
	natsgo.Publish(t, publisher, "call.ask", "svc.0")
	natsgo.Await(t, "the first request", first.asked)
	const flood = 400 // 40 MB, which is more than may wait on the reader's server
	padding := strings.Repeat(" ", 100_000)
	published := make(chan error, 1)
	go func() {
		for n := range flood {
			if err := publisher.Publish("call.other", fmt.Append(nil, n, padding)); err != nil {
				published <- err
				return
			}
		}
		published <- nil
	}()
	poll.Until(t, func() error {
		if a, _ := s.Node().Broker().InspectAccount("A"); a.Received.Bytes < 4<<20 {
			return fmt.Errorf("%d bytes have arrived", a.Received.Bytes)
		}
		return nil
	})
	first.release()
	next := payloadsOf(calls)
	expectAsked(t, next, 0, 1)
	var got, want []string
	for n := range flood {
		payload, err := next()
		must(t, err)
		got = append(got, strings.TrimSpace(payload))
		want = append(want, fmt.Sprint(n))
	}
	must(t, <-published)
	if !slices.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}
