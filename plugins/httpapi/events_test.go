package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
)

const ordersPath = "/v1/streams/ORDERS/events"

func (s *site) store(js jetstream.JetStream, subject string, payloads ...string) {
	s.t.Helper()
	for _, payload := range payloads {
		_, err := js.PublishAsync(subject, []byte(payload))
		s.check(err)
	}
	natsgo.Await(s.t, "the acknowledgements", js.PublishAsyncComplete())
}

func TestEventsKeepTheirBytes(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	js := s.withData()
	live, stored := s.events("app", "/v1/subscribe/orders.*"), s.events("app", ordersPath)
	payloads := []string{"", "a\r\n\ndata: forged\r", binary, "\ufeff\u2028<&>\x00", strings.Repeat("x", 1<<20)}
	s.store(js, "orders.a", payloads...)
	for i, payload := range payloads {
		live.expect("", payload)
		stored.expect(strconv.Itoa(i+1), payload)
	}
	s.check(js.Conn().PublishMsg(&nats.Msg{Subject: "orders.b", Reply: "back", Header: nats.Header{"id": {"1", "2"}}}))
	if e := live.expect("", ""); e.Subject != "orders.b" || e.Reply != "back" || len(e.Headers["id"]) != 2 {
		t.Errorf("got %+v", e)
	}
}

func TestStreamResumesAfterTheLastEventID(t *testing.T) {
	t.Parallel()
	s := start(t, app(`{ user: eu, password: secret, permissions: {
		publish: ["$JS.API.CONSUMER.CREATE.ORDERS.*.orders.eu", "$JS.API.CONSUMER.MSG.NEXT.ORDERS.*"] } }`))
	js := s.withData()
	var payloads []string
	for i := range 700 {
		payloads = append(payloads, strconv.Itoa(i+1))
	}
	s.store(js, "orders.us", payloads...)
	s.store(js, "orders.eu", "701")
	resumed := s.events("app", ordersPath+"?after=1", "Last-Event-ID", "100")
	for _, n := range payloads[100:] {
		resumed.expect(n, n)
	}
	s.events("app", ordersPath+"?after=699").expect("700", "700")
	s.events("eu", ordersPath+"?subject=orders.eu").expect("701", "701")
	s.do("eu", "GET "+ordersPath, "").expect(403, "CONSUMER.CREATE")
	s.do("app", "GET "+ordersPath, "", "Last-Event-ID", "-1").expect(400, "sequence")
	s.do("app", "GET /v1/streams/absent/events", "").expect(404, "stream not found")
	s.do("app", "GET /v1/streams/a.b/events", "").expect(400, "invalid")
}

func TestStreamReaderReplacesItsConsumerAndLeavesNoneBehind(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	js := s.withData()
	ctx := context.Background()
	stream, err := js.Stream(ctx, "ORDERS")
	s.check(err)
	reader := s.events("app", ordersPath)
	s.store(js, "orders.a", "1")
	reader.expect("1", "1")
	s.check(stream.DeleteConsumer(ctx, <-stream.ConsumerNames(ctx).Name()))
	s.store(js, "orders.a", "2")
	reader.expect("2", "2")
	reader.body.Close()
	s.awaitConnections(0)
	poll.Until(t, func() error {
		info, err := stream.Info(ctx)
		if err == nil && info.State.Consumers > 0 {
			return fmt.Errorf("%d consumers are left", info.State.Consumers)
		}
		return err
	})
	reader = s.events("app", ordersPath+"?after=2")
	s.check(js.DeleteStream(ctx, "ORDERS"))
	reader.expectEnd(404)
}

func TestOnlyTheLastPartOfASplitDeliveryHasTheID(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	s.Write("split.js", `export default (m) => m.text().split(" ").filter((text) => text).map((text) => ({ text }));`)
	s.reload(app("") + `transforms: [{ name: split, script: "split.js", on: deliver, subjects: "orders.>",
		timeout: "30s" }]`)
	s.store(s.withData(), "orders.a", "a b c", " ", "d")
	reader := s.events("app", ordersPath)
	reader.expect("", "a")
	reader.expect("", "b")
	reader.expect("1", "c")
	reader.expect("3", "d")
}

func TestBurstReachesAReaderThatPauses(t *testing.T) {
	t.Parallel()
	s := start(t, `write_deadline: "60s"`+"\n"+app(""))
	reader, nc := s.events("app", "/v1/subscribe/a"), s.nats("app")
	padding := strings.Repeat("x", 8<<10)
	for i := range 1500 {
		natsgo.Publish(t, nc, "a", strconv.Itoa(i)+padding)
	}
	natsgo.Flush(t, nc)
	for i := range 1500 {
		reader.expect("", strconv.Itoa(i)+padding)
	}
}

func TestReaderThatStopsIsEndedAlone(t *testing.T) {
	t.Parallel()
	s := start(t, "max_pending: 2MB\n"+app(""))
	reader, nc := s.events("app", "/v1/subscribe/a"), s.nats("app")
	poll.Until(t, func() error {
		for range 4 {
			natsgo.Publish(t, nc, "a", strings.Repeat("x", 1<<20))
		}
		natsgo.Flush(t, nc)
		if !strings.Contains(s.Stderr(), "Slow Consumer Detected") {
			return fmt.Errorf("no slow consumer was detected")
		}
		return nil
	})
	s.do("app", publishLine, "").expect(202, "")
	if _, err := io.Copy(io.Discard, reader.lines); err != nil && err != io.ErrUnexpectedEOF {
		t.Errorf("the response has not ended: %v", err)
	}
	s.awaitConnections(1)
}

func TestPositionInAnEarlierStreamOfTheSameNameIsRefused(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	js := s.withData()
	s.store(js, "orders.a", "old")
	s.do("app", "GET "+ordersPath, "", "Last-Event-ID", "2").expect(409, "from the beginning")
	reader := s.events("app", ordersPath)
	reader.expect("1", "old")
	s.check(js.DeleteStream(context.Background(), "ORDERS"))
	s.store(s.withData(), "orders.a", "one", "two")
	e := reader.next()
	missedTheNewStream := e.Status == 404 // on a busy machine
	if e.name != "problem" || (!missedTheNewStream && (e.Status != 409 || e.id != "0")) {
		t.Errorf("got %+v", e)
	}
}

func TestStreamWithAShortLimitOfInactivityIsRead(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	js := s.jetStream()
	_, err := js.CreateStream(context.Background(), jetstream.StreamConfig{
		Name: "S", ConsumerLimits: jetstream.StreamConsumerLimits{InactiveThreshold: 30 * time.Second},
	})
	s.check(err)
	s.store(js, "S", "one")
	s.events("app", "/v1/streams/S/events").expect("1", "one")
}

func TestMessageThatAMaskFailsOnEndsTheEventsWithAProblem(t *testing.T) {
	t.Parallel()
	s := start(t, app("")+`transforms: [{ name: mask, driver: rule, on: deliver, subjects: "orders.>",
		config: { rules: [{ payload: 'json.without("card")' }] } }]`)
	s.store(s.withData(), "orders.a", "{}", "no JSON", "{}")
	reader := s.events("app", ordersPath)
	reader.expect("1", "{}")
	reader.expectEnd(502)
}

func TestSubscriberJoinsAQueueGroup(t *testing.T) {
	t.Parallel()
	s := start(t, app(`{ user: worker, password: secret, permissions: { subscribe: "a workers" } }`))
	s.do("worker", "GET /v1/subscribe/a?queue=other", "").expect(403, "queue")
	worker := s.events("worker", "/v1/subscribe/a?queue=workers")
	s.do("app", publishLine, "job").expect(202, "")
	worker.expect("", "job")
}

func TestLeafNodeReachesTheDomainOfItsHub(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	hub := start(t, strings.Replace(app(""), "store_dir: store", "store_dir: store, domain: hub", 1)+
		fmt.Sprintf("leafnodes { listen: %q, authorization { timeout: 30 } }", address))
	hub.withData()
	leaf := start(t, fmt.Sprintf(`leafnodes { remotes: [{ url: "nats://app:secret@%s" }] }`, address))
	poll.Until(t, func() error { return expectStatus(leaf.do("", "PUT /v1/kv/b/k?domain=hub", "v").Response, 200) })
	leaf.do("", "GET /v1/kv/b/k?domain=hub", "").expect(200, "v")
	if e := leaf.events("", "/v1/streams/KV_b/events?domain=hub").next(); e.Data != "v" {
		t.Errorf("got %+v", e)
	}
}
