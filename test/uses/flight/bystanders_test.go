//go:build integration

package flight

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// These tests hold one message in a transform, and check the work that shares its stream.

var fetchCell = cell{runtime: compiledIn, path: path{"deliver", fetch}}

// startWithStream returns a site for a cell, and a stream that has its burst.
func startWithStream(t *testing.T, c cell, config jetstream.StreamConfig) (*site, jetstream.JetStream) {
	v, _ := c.versions()
	s := start(t, c, v)
	js, err := jetstream.New(s.bystander("ann"), jetstream.WithDefaultTimeout(testcluster.Patience))
	must(t, err)
	config.Name = "CALLS"
	config.Storage = jetstream.MemoryStorage
	if config.Subjects == nil {
		config.Subjects = []string{"call.>"}
	}
	_, err = js.CreateStream(t.Context(), config)
	must(t, err)
	return s, js
}

func (s *site) store(js jetstream.JetStream, subject string, from, to int) {
	for n := from; n < to; n++ {
		_, err := js.Publish(s.t.Context(), subject, []byte(s.message(n, "").payload))
		must(s.t, err)
	}
}

// expectAsked checks that the next messages are the transform's results for the numbers from one up to another.
func expectAsked(t *testing.T, next receiver, from, to int) {
	t.Helper()
	for n := from; n < to; n++ {
		payload, err := next()
		if want := fmt.Sprint("asked.", n); err != nil || payload != want {
			t.Fatalf("got %q and %v, want %q", payload, err, want)
		}
	}
}

func payloadsOf(sub *nats.Subscription) receiver {
	return func() (string, error) {
		m, err := sub.NextMsg(testcluster.Patience)
		if err != nil {
			return "", err
		}
		return string(m.Data), nil
	}
}

func (s *site) fetch(js jetstream.JetStream, config jetstream.ConsumerConfig, n int) <-chan jetstream.Msg {
	consumer, err := js.CreateConsumer(s.t.Context(), "CALLS", config)
	must(s.t, err)
	batch, err := consumer.Fetch(n, jetstream.FetchMaxWait(4*testcluster.Patience))
	must(s.t, err)
	return batch.Messages()
}

func TestStreamServesOthersWhileAFetchWaitsForATransform(t *testing.T) {
	t.Parallel()
	s, js := startWithStream(t, fetchCell, jetstream.StreamConfig{})
	s.store(js, "call.ask", 0, 1)
	first := s.service.addGate()
	defer first.release()
	slow := s.fetch(js, jetstream.ConsumerConfig{FilterSubject: "call.ask"}, 1)
	natsgo.Await(t, "the first request", first.asked)

	s.store(js, "call.other", 1, 2)
	if m := <-s.fetch(js, jetstream.ConsumerConfig{FilterSubject: "call.other"}, 1); m == nil {
		t.Error("the other consumer has got nothing")
	}
	first.release()
	if m := <-slow; m == nil || string(m.Data()) != "asked.0" {
		t.Errorf("got %v", m)
	}
}

func TestAckWaitDoesNotEndWhileAMessageIsInATransform(t *testing.T) {
	t.Parallel()
	c := fetchCell
	c.publisher = pinged // for the manual clock
	s, js := startWithStream(t, c, jetstream.StreamConfig{})
	exhausted := natsgo.Subscribe(t, s.bystander("amy"), "$JS.EVENT.ADVISORY.CONSUMER.MAX_DELIVERIES.>")
	s.store(js, "call.ask", 0, 1)
	first := s.service.addGate()
	defer first.release()
	const ackWait = 8 * time.Second
	consumer, err := js.CreateConsumer(t.Context(), "CALLS",
		jetstream.ConsumerConfig{Durable: "reader", AckWait: ackWait, MaxDeliver: 1})
	must(t, err)
	batch, err := consumer.Fetch(1, jetstream.FetchMaxWait(time.Hour), jetstream.FetchHeartbeat(20*time.Minute))
	must(t, err)
	natsgo.Await(t, "the first request", first.asked)
	for range 3 * 16 {
		s.clock.Elapse(ackWait / 16)
		s.store(js, "call.other", 0, 1) // so that the stream has seen the time
	}
	first.release()
	must(t, (<-batch.Messages()).DoubleAck(t.Context()))
	natsgo.Flush(t, s.bystanders[len(s.bystanders)-1])
	if n, _, _ := exhausted.Pending(); n > 0 {
		t.Error("the message has used up its deliveries")
	}
}

var republishing = jetstream.StreamConfig{
	Subjects: []string{"raw.>"}, RePublish: &jetstream.RePublish{Source: "raw.>", Destination: "call.>"},
}

func TestPublisherKeepsThePaceOfItsRepublishedMessages(t *testing.T) {
	t.Parallel()
	c := fetchCell
	c.delay = slow
	s, js := startWithStream(t, c, republishing)
	next := s.subscribe("amy")
	s.store(js, "raw.ask", 0, 50)
	if s.service.callsFor(s.message(25, "").payload) == 0 {
		t.Error("the publisher is far ahead of the transform")
	}
	expectAsked(t, next, 0, 50)
}

func TestRepublishedMessagesThatWaitFinishInTheirConfiguration(t *testing.T) {
	t.Parallel()
	s, js := startWithStream(t, fetchCell, republishing)
	next := s.subscribe("amy")
	first := s.service.addGate()
	defer first.release()
	s.store(js, "raw.ask", 0, 2) // the stream does not wait for ever
	s.store(js, "raw.end", 2, 3) // so that the second has been republished
	moved, _ := s.versions()
	moved.hook = "ingest"
	s.apply(moved)
	first.release()
	expectAsked(t, next, 0, 2)
	if payload, err := next(); payload != "svc.2" {
		t.Errorf("got %q and %v", payload, err)
	}
}

func TestConsumerWhoseServiceHangsLeavesItsTurnsToOthers(t *testing.T) {
	t.Parallel()
	c := fetchCell
	c.bad = hangs
	s, js := startWithStream(t, c, jetstream.StreamConfig{})
	for n := range 100 {
		_, err := js.Publish(t.Context(), "call.ask", []byte(c.message(n, hangs).payload))
		must(t, err)
	}
	s.store(js, "call.ask", 0, 100)
	hung := s.service.addGate()
	hung.release()
	s.fetch(js, jetstream.ConsumerConfig{}, 100)
	natsgo.Await(t, "the first request", hung.asked)
	healthy := jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: 101}
	received := 0
	for range s.fetch(js, healthy, 100) {
		received++
	}
	// The pages of the hung consumer have one message, and then four. Its next page begins after three timeouts.
	if timeouts := s.service.callsFor(c.message(5, hangs).payload); received != 100 || timeouts > 0 {
		t.Errorf("got %d messages, after three timeouts of the other consumer: %t", received, timeouts > 0)
	}
}

func TestDeliveryWhoseClientHasGivenUpDoesNotCount(t *testing.T) {
	t.Parallel()
	s, js := startWithStream(t, fetchCell, jetstream.StreamConfig{})
	s.store(js, "call.ask", 0, 1)
	config := jetstream.ConsumerConfig{Durable: "reader", MaxDeliver: 1, AckWait: time.Hour}
	_, err := js.CreateConsumer(t.Context(), "CALLS", config)
	must(t, err)
	first := s.service.addGate()
	defer first.release()
	nc := s.bystander("amy")
	inbox := natsgo.Subscribe(t, nc, nats.NewInbox())
	must(t, nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.CALLS.reader", inbox.Subject, nil))
	natsgo.Await(t, "the first request", first.asked)
	must(t, inbox.Unsubscribe())
	natsgo.Flush(t, nc)
	first.release()
	if m := <-s.fetch(js, config, 1); m == nil || string(m.Data()) != "asked.0" {
		t.Errorf("got %v", m)
	}
}

func TestLaterAcknowledgementDoesNotCoverADeliveryThatWasReturned(t *testing.T) {
	t.Parallel()
	s, js := startWithStream(t, fetchCell, jetstream.StreamConfig{})
	s.store(js, "call.other", 0, 2)
	config := jetstream.ConsumerConfig{Durable: "reader", AckPolicy: jetstream.AckAllPolicy, AckWait: time.Hour}
	messages := s.fetch(js, config, 2)
	first, second := <-messages, <-messages
	_, err := js.Conn().Request(first.Reply(), []byte("-NAK uncounted"), testcluster.Patience) // as the client's server
	must(t, err)
	must(t, second.DoubleAck(t.Context()))
	if m := <-s.fetch(js, config, 1); m == nil || string(m.Data()) != "svc.0" {
		t.Errorf("got %v", m)
	}
}

func TestPageIsShortAtTheStartOfASlowPartOfItsStream(t *testing.T) {
	t.Parallel()
	s, js := startWithStream(t, fetchCell, jetstream.StreamConfig{})
	s.store(js, "call.other", 0, 50)
	s.store(js, "call.ask", 0, 100)
	first := s.service.addGate()
	defer first.release()
	messages := s.fetch(js, jetstream.ConsumerConfig{Durable: "reader"}, 150)
	natsgo.Await(t, "the first request", first.asked)
	stream, err := js.Stream(t.Context(), "CALLS")
	must(t, err)
	must(t, stream.Purge(t.Context())) // of all that the consumer has not read yet
	s.store(js, end.subject, 0, 1)
	first.release()
	slowOnes := 0
	for m := range messages {
		if m.Subject() == end.subject {
			break
		}
		if m.Subject() == "call.ask" {
			slowOnes++
		}
	}
	if slowOnes != 1 {
		t.Errorf("the page had %d messages for the slow transform", slowOnes)
	}
}

func TestSlowBatchOfDirectGetsArrivesWhole(t *testing.T) {
	t.Parallel()
	c := fetchCell
	c.burst = 200
	c.delay = slow
	s, js := startWithStream(t, c, jetstream.StreamConfig{AllowDirect: true})
	s.store(js, "call.ask", 0, c.burst)
	nc := s.bystander("amy")
	responses := natsgo.Subscribe(t, nc, nats.NewInbox())
	must(t, nc.PublishRequest("$JS.API.DIRECT.GET.CALLS", responses.Subject, []byte(`{"seq":1,"batch":200}`)))
	expectAsked(t, payloadsOf(responses), 0, c.burst)
}
