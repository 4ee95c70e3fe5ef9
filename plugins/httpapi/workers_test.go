package httpapi_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
)

const pullLine = "POST /v1/request/$JS.API.CONSUMER.MSG.NEXT.ORDERS.C"

func (s *site) withConsumer() (jetstream.JetStream, jetstream.Consumer) {
	js := s.withData()
	consumer, err := js.CreateConsumer(context.Background(), "ORDERS", jetstream.ConsumerConfig{Durable: "C"})
	s.check(err)
	return js, consumer
}

func TestConcurrentPullsGetOneJobEachAndCanAcknowledgeIt(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	js, consumer := s.withConsumer()
	s.do("app", pullLine+"?timeout=50ms", "").expect(504, "")
	if r := s.do("app", pullLine, `{"no_wait":true}`).expect(200, ""); r.Header.Get("Nats-Header-Status") != "404" {
		t.Errorf("an empty consumer gives %v", r.Header)
	}
	s.do("app", pullLine, `{"batch":2}`).expect(400, "batch must be 1")
	s.do("app", pullLine, "2\n").expect(400, "batch must be 1")

	const jobs = 20
	var done sync.Map
	var workers sync.WaitGroup
	for range jobs {
		workers.Go(func() {
			r := s.do("app", pullLine, "")
			if r.StatusCode != 200 || r.Header.Get("Nats-Subject") != "orders."+r.body {
				t.Errorf("got %d %q with %v", r.StatusCode, r.body, r.Header)
				return
			}
			if _, twice := done.LoadOrStore(r.body, true); twice {
				t.Errorf("job %s came twice", r.body)
			}
			if ack := s.do("app", "POST /v1/request/"+r.Header.Get("Nats-Reply"), "+ACK"); ack.StatusCode != 200 {
				t.Error(ack.body)
			}
		})
	}
	for i := range jobs {
		s.store(js, "orders."+strconv.Itoa(i), strconv.Itoa(i))
	}
	workers.Wait()
	info, err := consumer.Info(context.Background())
	if err != nil || info.AckFloor.Stream != jobs || info.Delivered.Consumer != jobs {
		t.Errorf("the consumer has %+v, %v", info, err)
	}
}

func TestPullWaitsThroughItsHeartbeats(t *testing.T) {
	t.Parallel()
	s := start(t, strings.Replace(app(""), "jetstream: enabled",
		`jetstream: enabled, mappings { next: "$JS.API.CONSUMER.MSG.NEXT.ORDERS.C" }`, 1))
	js, _ := s.withConsumer()
	const pull = `{"expires":1000000000,"idle_heartbeat":100000000}`
	for _, line := range []string{pullLine, "POST /v1/request/next"} {
		if r := s.do("app", line, pull).expect(200, ""); r.Header.Get("Nats-Header-Status") != "408" {
			t.Errorf("%s ends before it expires, with %v", line, r.Header)
		}
	}
	lookalike := nats.Header{"Status": {"100"}, "Description": {"Idle Heartbeat"}}
	_, err := js.PublishMsg(t.Context(), &nats.Msg{Subject: "orders.new", Header: lookalike})
	s.check(err)
	if r := s.do("app", pullLine, "").expect(200, ""); r.Header.Get("Nats-Subject") != "orders.new" {
		t.Errorf("a job with the headers of a heartbeat gives %v", r.Header)
	}
}

func TestPullUnderAnotherNameGetsItsJob(t *testing.T) {
	t.Parallel()
	s := start(t, strings.Replace(app(""), "jetstream: enabled",
		`jetstream: enabled, mappings { next: "$JS.API.CONSUMER.MSG.NEXT.ORDERS.C" }`, 1))
	js, _ := s.withConsumer()
	s.do("app", "POST /v1/request/next?timeout=50ms", "").expect(504, "")
	s.do("app", publishLine, "").expect(202, "") // the server has then seen that nobody waits
	for _, job := range []string{"first", "second"} {
		s.store(js, "orders.new", job)
		s.do("app", "POST /v1/request/next", "").expect(200, job)
	}
}

func TestPullAtTheLimitOfSubscriptionsUsesUpNoJob(t *testing.T) {
	t.Parallel()
	s := start(t, "max_subscriptions: 1\n"+app(""))
	s.withConsumer()
	s.do("app", "POST /v1/store/orders.new", "job").expect(200, "")
	s.do("app", pullLine, "").expect(503, "maximum subscriptions")
	s.awaitConnections(0)
	s.do("app", pullLine, "").expect(200, "job")
}

const responder = `{ user: service, password: secret, permissions: { subscribe: ask, allow_responses: true } }
	{ user: other, password: secret, permissions: { subscribe: ask, allow_responses: true } }`

func TestServiceMayRespondOnceToWhatItsEventStreamHasReceived(t *testing.T) {
	t.Parallel()
	const cluster = `cluster { name: c, listen: %q, routes: ["nats://%s"], authorization { timeout: 30 } }
		authorization { timeout: 30, users: [{ user: app, password: secret }, %s] }`
	first, second := freeport.Addr(t), freeport.Addr(t)
	s := start(t, fmt.Sprintf(cluster, first, first, responder))
	nc := start(t, fmt.Sprintf(cluster, second, first, responder)).nats("app")
	responses := natsgo.Subscribe(t, nc, "answer")
	requests := s.events("service", "/v1/subscribe/ask?queue=services")
	local := s.nats("app")
	_, err := local.Subscribe("ready", func(m *nats.Msg) { m.Respond(nil) })
	s.check(err)
	poll.Until(t, func() error { // interest passes a route in order
		_, err := nc.Request("ready", nil, natsgo.Patience)
		return err
	})
	s.check(nc.PublishRequest("ask", "answer", []byte("question")))
	line := "POST /v1/publish/" + requests.expect("", "question").Reply
	s.do("other", line, "").expect(403, "Permissions")
	s.do("service", "POST /v1/publish/elsewhere", "").expect(403, "Permissions")
	s.do("service", line, "42").expect(202, "")
	natsgo.Expect(t, responses, "answer", "42")
	s.do("service", line, "again").expect(403, "Permissions")
}

func TestServiceMayRespondWhileRequestsQueueUp(t *testing.T) {
	t.Parallel()
	s := start(t, `write_deadline: "5m"`+"\n"+app(responder))
	nc := s.nats("app")
	requests := s.events("service", "/v1/subscribe/ask")
	responses := natsgo.Subscribe(t, nc, "answer.*")
	question := strings.Repeat("?", 100<<10)
	for i := range 200 { // more than the sockets hold
		s.check(nc.PublishRequest("ask", "answer."+strconv.Itoa(i), []byte(question)))
	}
	natsgo.Flush(t, nc)
	s.do("service", "POST /v1/publish/"+requests.expect("", question).Reply, "42").expect(202, "")
	natsgo.Expect(t, responses, "answer.0", "42")
}
