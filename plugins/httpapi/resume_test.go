package httpapi_test

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

// asEventSource has the headers of a browser's first request.
var asEventSource = []string{"Accept", "text/event-stream", "Cache-Control", "no-cache"}

// puller may create consumers and pull, but not read a stream's info.
const puller = `{ user: puller, password: secret, permissions: { publish: "$JS.API.CONSUMER.>" } }`

func (s *site) createStream(config jetstream.StreamConfig) (jetstream.JetStream, jetstream.Stream) {
	s.t.Helper()
	js := s.jetStream()
	config.Name = "ORDERS"
	config.Subjects = []string{"orders.>"}
	stream, err := js.CreateStream(s.t.Context(), config)
	s.check(err)
	return js, stream
}

// numbers returns the payloads from first to last.
func numbers(first, last int) (payloads []string) {
	for n := first; n <= last; n++ {
		payloads = append(payloads, strconv.Itoa(n))
	}
	return payloads
}

func (e *events) expectPosition(after uint64) {
	e.t.Helper()
	if ev := e.next(); ev.name != "position" || ev.After != after || ev.id != fmt.Sprint(after) {
		e.t.Fatalf("got %+v, want the position %d", ev, after)
	}
}

func (e *events) expectGap(after, next uint64) {
	e.t.Helper()
	if ev := e.next(); ev.name != "gap" || ev.After != after || ev.Next != next || ev.id != fmt.Sprint(next-1) {
		e.t.Fatalf("got %+v, want a gap between %d and %d", ev, after, next)
	}
}

// startCluster starts three servers. The server at index i has the tag ni. config may have a store in "store".
func startCluster(t *testing.T, config string) (sites []*site, configs []string) {
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	for i, route := range routes {
		configs = append(configs, config+fmt.Sprintf(`
			server_name: n%d
			server_tags: [n%[1]d]
			cluster { name: C, listen: %q, routes: ["nats://%s"], authorization { timeout: 30 } }`,
			i, route, strings.Join(routes, `", "nats://`)))
		sites = append(sites, start(t, configs[i]))
	}
	return sites, configs
}

// createStreamOn creates ORDERS with one replica on a server, as soon as the cluster has formed.
func (s *site) createStreamOn(tag string, metadata map[string]string) (jetstream.JetStream, jetstream.StreamConfig) {
	s.t.Helper()
	js := s.jetStream()
	config := jetstream.StreamConfig{
		Name: "ORDERS", Subjects: []string{"orders.>"}, Metadata: metadata,
		Placement: &jetstream.Placement{Tags: []string{tag}},
	}
	poll.Until(s.t, func() error {
		_, err := js.CreateStream(s.t.Context(), config)
		return err
	})
	return js, config
}

func TestAfterNowBeginsWithThePositionToResumeFrom(t *testing.T) {
	t.Parallel()
	s := start(t, app(puller))
	js := s.withData()
	s.events("app", ordersPath+"?after=now").expectPosition(0)
	s.store(js, "orders.a", "1")
	s.store(js, "orders.b", "2")
	all, some := s.events("app", ordersPath+"?after=now"), s.events("puller", ordersPath+"?after=now&subject=orders.a")
	s.store(js, "orders.a", "3")
	for _, reader := range []*events{all, some} {
		reader.expectPosition(2)
		reader.expect("3", "3")
	}
	s.events("app", ordersPath+"?after=now", "Last-Event-ID", "2").expect("3", "3")
	s.do("app", "GET "+ordersPath+"?after=soon", "").expect(400, "now")
	s.do("app", "GET "+ordersPath, "", "Last-Event-ID", "now").expect(400, "sequence")
}

func TestPolyfillResumesWithAParameter(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	s.store(s.withData(), "orders.a", numbers(1, 4)...)
	s.events("app", ordersPath+"?lastEventId=2").expect("3", "3")
	s.events("app", ordersPath+"?after=now&lastEventId=2").expect("3", "3")
	s.events("app", ordersPath+"?lastEventId=2", "Last-Event-ID", "3").expect("4", "4")
	s.events("app", ordersPath+"?after=1&lastEventId=").expect("2", "2")
	s.do("app", "GET "+ordersPath+"?lastEventId=x", "").expect(400, "sequence")
}

func TestEventSourceIsToldToBeginAgainInAShorterStream(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	s.withData()
	e := s.events("app", ordersPath+"?lastEventId=5", "Accept", "text/event-stream").next()
	if e.name != "problem" || e.Status != 409 || e.id != "0" {
		t.Errorf("got %+v", e)
	}
}

func TestEventSourceTriesAgainAtTheLimitOfConsumers(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	s.createStream(jetstream.StreamConfig{MaxConsumers: 1})
	s.events("app", ordersPath)
	s.do("app", "GET "+ordersPath, "").expect(400, "maximum consumers")
	s.events("app", ordersPath, asEventSource...).expectEnd(400)
	s.do("app", "GET /v1/streams/absent/events", "", asEventSource...).expect(404, "")
	s.do("app:wrong", "GET "+ordersPath, "", asEventSource...).expect(401, "")
}

func TestReadersOutlastTheRestartOfTheOnlyReplica(t *testing.T) {
	t.Parallel()
	sites, configs := startCluster(t, app(puller))
	s, holder := sites[0], sites[2]
	js, _ := s.createStreamOn("n2", nil)
	s.store(js, "orders.a", "1")
	open := s.events("app", ordersPath)
	open.expect("1", "1")
	holder.Stop()
	for _, user := range []string{"app", "puller"} {
		poll.Until(t, func() error {
			r := s.do(user, "GET "+ordersPath, "")
			if r.StatusCode != 503 && r.StatusCode != 504 {
				t.Fatalf("%s got %d %s", user, r.StatusCode, r.body)
			}
			if !strings.Contains(r.body, "offline") {
				return fmt.Errorf("got %s", r.body)
			}
			return nil
		})
		s.events(user, ordersPath, asEventSource...).expectEnd(503)
	}
	server.Start(t, server.Options{Dir: holder.Path(""), Config: holder.config(configs[2], "")})
	poll.Until(t, func() error {
		_, err := js.Publish(t.Context(), "orders.a", []byte("2"), jetstream.WithMsgID("2"))
		return err
	})
	open.expect("2", "2")
}

// publishRaw publishes a header block that no client library would write.
func (s *site) publishRaw(subject, block, payload string) {
	s.t.Helper()
	conn, err := net.Dial("tcp", s.Addr())
	s.check(err)
	defer conn.Close()
	_, err = fmt.Fprintf(conn, `CONNECT {"user":"app","pass":"secret","headers":true,"verbose":false}`+
		"\r\nHPUB %s %d %d\r\n%s%s\r\nPING\r\n", subject, len(block), len(block)+len(payload), block, payload)
	s.check(err)
	for lines, line := bufio.NewReader(conn), ""; line != "PONG\r\n"; {
		line, err = lines.ReadString('\n')
		s.check(err)
	}
}

func TestMalformedHeadersEndNothing(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	js := s.withData()
	live, stored := s.events("app", "/v1/subscribe/orders.*"), s.events("app", ordersPath)
	const withoutColon = "NATS/1.0\r\nbroken\r\nId: 7\r\n\r\n"
	blocks := []string{withoutColon, "NATS/1.0 5\r\nId: 7\r\n\r\n", "HTTP/1.1\r\nId: 7\r\n\r\n", "NATS/1.0\r\nId: 7"}
	for i, block := range blocks {
		s.publishRaw("orders.a", block, "x")
		for _, e := range []event{live.expect("", "x"), stored.expect(strconv.Itoa(i+1), "x")} {
			if len(e.Headers) != 1 || e.Headers.Get("Id") != "7" {
				t.Errorf("%q gives %+v", block, e)
			}
		}
	}

	s.publishRaw("$KV.b.k", withoutColon, "value")
	poll.Until(t, func() error { return expectStatus(s.do("app", "GET /v1/kv/b/k", "").Response, 200) })
	_, err := js.Conn().Subscribe("ask", func(m *nats.Msg) { s.publishRaw(m.Reply, withoutColon, "answer") })
	s.check(err)
	s.check(js.Conn().Flush())
	s.do("app", "POST /v1/request/ask", "").expect(200, "answer")
}

func TestStreamIsReadWithinTheLimitsOfConsumers(t *testing.T) {
	t.Parallel()
	limits := "store_dir: store, limits { max_request_batch: 100, max_ack_pending: 10 }"
	config := strings.Replace(app(puller), "store_dir: store", limits, 1)
	s := start(t, strings.Replace(config, "jetstream: enabled", "jetstream { max_memory: 0, max_file: 10MB }", 1))
	js, _ := s.createStream(jetstream.StreamConfig{ConsumerLimits: jetstream.StreamConsumerLimits{MaxAckPending: 5}})
	s.store(js, "orders.a", numbers(1, 350)...)
	for _, user := range []string{"app", "puller"} {
		reader := s.events(user, ordersPath)
		for _, n := range numbers(1, 350) {
			reader.expect(n, n)
		}
	}
}

func TestPositionBeforeTheOldestMessageGivesAGap(t *testing.T) {
	t.Parallel()
	s := start(t, app(puller))
	js, stream := s.createStream(jetstream.StreamConfig{MaxMsgs: 3})
	s.store(js, "orders.a", numbers(1, 10)...)
	s.check(stream.DeleteMsg(t.Context(), 9))
	for _, user := range []string{"app", "puller"} {
		for query, after := range map[string]uint64{"?after=2": 2, "?after=0": 0, "?after=6&subject=orders.a": 6} {
			reader := s.events(user, ordersPath+query)
			reader.expectGap(after, 8)
			reader.expect("8", "8")
			reader.expect("10", "10")
		}
		s.events(user, ordersPath+"?after=7").expect("8", "8")
		s.events(user, ordersPath+"?after=8").expect("10", "10")
		s.events(user, ordersPath).expect("8", "8")
	}
	s.check(stream.Purge(t.Context()))
	s.events("app", ordersPath+"?after=8").expectGap(8, 11)
}

func TestSequencesBeforeTheFirstOfAStreamAreNoGap(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	js, _ := s.createStream(jetstream.StreamConfig{FirstSeq: 100})
	s.store(js, "orders.a", "first")
	s.events("app", ordersPath+"?after=0").expect("100", "first")
}

func TestReaderThatIsOvertakenGetsAGap(t *testing.T) {
	t.Parallel()
	for _, query := range []string{"", "?subject=orders.a"} {
		t.Run(query, func(t *testing.T) {
			t.Parallel()
			s := start(t, `write_deadline: "60s"`+"\n"+app(""))
			js, stream := s.createStream(jetstream.StreamConfig{})
			const last = 48 // more megabytes than a reader that pauses can have buffered
			for range last {
				s.store(js, "orders.a", strings.Repeat("x", 1<<20-100))
			}
			reader := s.events("app", ordersPath+query)
			e, seen := reader.next(), uint64(0)
			s.check(stream.Purge(t.Context()))
			for ; e.name == ""; e = reader.next() {
				seen++
				if e.Sequence != seen {
					t.Fatalf("got %d, want %d", e.Sequence, seen)
				}
			}
			if e.name != "gap" || e.After != seen || e.Next != last+1 {
				t.Fatalf("got %+v after %d", e, seen)
			}
			s.store(js, "orders.a", "new")
			reader.expect(strconv.Itoa(last+1), "new")
		})
	}
}

func TestReaderThatKeepsUpGetsNoGapFromOtherSubjects(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	js, _ := s.createStream(jetstream.StreamConfig{MaxMsgs: 3})
	reader := s.events("app", ordersPath+"?subject=orders.a")
	for _, id := range []string{"11", "22"} {
		s.store(js, "orders.b", numbers(1, 10)...)
		s.store(js, "orders.a", id)
		reader.expect(id, id)
	}
}

func TestFilteredReaderThatFallsBehindBetweenSingleMessagesGetsAGap(t *testing.T) {
	t.Parallel()
	s := start(t, `write_deadline: "60s", max_payload: 32MB`+"\n"+app(""))
	js, stream := s.createStream(jetstream.StreamConfig{})
	reader := s.events("app", ordersPath+"?subject=orders.a")
	s.store(js, "orders.a", strings.Repeat("x", 24<<20)) // more than a reader that pauses can have buffered
	poll.Until(t, func() error {
		delivered := uint64(0)
		for info := range stream.ListConsumers(t.Context()).Info() {
			delivered = info.Delivered.Stream
		}
		if delivered == 0 {
			return errors.New("the first message is not delivered yet, with nothing pending")
		}
		return nil
	})
	s.store(js, "orders.a", "purged")
	s.store(js, "orders.a", "kept")
	const last = 3
	s.check(stream.Purge(t.Context(), jetstream.WithPurgeKeep(1)))
	for seen := uint64(0); seen < last; {
		switch e := reader.next(); {
		case e.name == "gap" && e.After == seen:
			seen = e.Next - 1
		case e.Sequence == seen+1:
			seen++
		default:
			t.Fatalf("got %q with the sequence %d after %d", e.name, e.Sequence, seen)
		}
	}
}

func TestEventsOfAReplicatedInterestStream(t *testing.T) {
	t.Parallel()
	sites, _ := startCluster(t, app(puller))
	s, js := sites[0], sites[0].jetStream()
	poll.Until(t, func() error {
		_, err := js.CreateStream(t.Context(), jetstream.StreamConfig{
			Name: "ORDERS", Subjects: []string{"orders.>"}, Retention: jetstream.InterestPolicy, Replicas: 3,
		})
		return err
	})
	readers := []*events{s.events("app", ordersPath), sites[1].events("puller", ordersPath)}
	s.store(js, "orders.a", "1")
	for _, reader := range readers {
		reader.expect("1", "1")
	}
}
