package httpapi_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

const (
	binary   = "\xff\x00a\r\n\r\nb\n"
	rejector = `transforms: [{ name: guard, driver: rule, on: publish, subjects: "*.checked",
		config: { rules: [{ when: 'json.total < 0', reject: "negative total" }] } }]` + "\n"
)

func TestPublishKeepsThePayloadAndOnlyTheMarkedHeaders(t *testing.T) {
	t.Parallel()
	s := start(t, app(`{ user: sensor, password: secret, permissions: { publish: "in.>", subscribe: { deny: ">" } } }`))
	nc := s.nats("app")
	sub := natsgo.Subscribe(t, nc, "in.>")
	natsgo.Flush(t, nc)
	s.do("sensor", "POST /v1/publish/in.a//b%3F", binary, "Content-Type", "image/png", "Cookie", "private",
		"nats-header-region", "eu", "Nats-Header-Region", "us", "Nats-Header-Nats-TTL", "5s", "Nats-Msg-Id", "x",
	).expect(202, "")
	m := natsgo.Expect(t, sub, "in.a//b?", binary)
	want := nats.Header{"Content-Type": {"image/png"}, "Region": {"eu", "us"}, "Nats-TTL": {"5s"}}
	if !reflect.DeepEqual(m.Header, want) {
		t.Errorf("headers %v, want %v", m.Header, want)
	}
	s.do("sensor", "POST /v1/publish/out.a", "").expect(403, "Permissions Violation for Publish")
	s.do("sensor", "POST /v1/request/in.a", "").expect(403, "Permissions Violation for Subscription")
	s.do("sensor", "POST /v1/publish/in.last", "").expect(202, "")
	natsgo.Expect(t, sub, "in.last", "")
}

func TestConcurrentRequestsOfOneLoginGetTheirOwnOutcomes(t *testing.T) {
	t.Parallel()
	s := start(t, rejector+app(""))
	s.withData()
	var all sync.WaitGroup
	for worker := range 8 {
		all.Go(func() {
			route, accepted := "publish", 202
			if worker%2 == 0 {
				route, accepted = "store", 200
			}
			for i := range 30 {
				total := (worker+i)%3 - 1
				r := s.do("app", "POST /v1/"+route+"/orders.checked", fmt.Sprintf(`{"total":%d}`, total))
				rejected := r.StatusCode == 403 && strings.Contains(r.body, "negative total")
				if rejected != (total < 0) || (!rejected && r.StatusCode != accepted) {
					t.Errorf("%s of the total %d: %d %s", route, total, r.StatusCode, r.body)
				}
			}
		})
	}
	all.Wait()
	s.awaitConnections(1)
}

func TestRequestReturnsTheResponseOrWhyThereIsNone(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	nc := s.nats("app")
	_, err := nc.Subscribe("echo", func(m *nats.Msg) { m.RespondMsg(&nats.Msg{Data: m.Data, Header: m.Header}) })
	s.check(err)
	natsgo.Subscribe(t, nc, "silent")
	natsgo.Flush(t, nc)
	for sent, served := range map[string]string{
		"application/json": "application/json", "text/plain; charset=latin1": "text/plain; charset=latin1",
		"text/html": "application/octet-stream", "image/svg+xml": "application/octet-stream",
		"text/plain, text/html": "application/octet-stream", "": "application/octet-stream",
	} {
		r := s.do("app", "POST /v1/request/echo", binary, "Content-Type", sent, "Nats-Header-Id", "7").expect(200, "")
		h := r.Header
		if r.body != binary || h.Get("Content-Type") != served || h.Get("Nats-Header-Id") != "7" {
			t.Errorf("%q: body %q, headers %v", sent, r.body, h)
		}
	}
	s.do("app", "POST /v1/request/absent", "").expect(503, "no responders")
	s.do("app", "POST /v1/request/silent?timeout=20ms", "").expect(504, "no response")
	s.do("app", "POST /v1/request/echo?timeout=soon", "").expect(400, "timeout")
	s.do("app", "POST /v1/store/echo", "{}").expect(502, "not JetStream")
}

func TestStoreAcknowledgesEachIdempotencyKeyOnce(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	js := s.withData()
	s.do("app", "POST /v1/store/orders.new", "a", "Idempotency-Key", "1").expect(200, `"seq":1`)
	s.do("app", "POST /v1/store/orders.new", "a", "Idempotency-Key", "1").expect(200, `"duplicate":true`)
	s.do("app", "POST /v1/store/orders.new", "b", "Nats-Header-Nats-Expected-Last-Sequence", "5").expect(412, "10071")
	s.do("app", "POST /v1/store/nowhere", "").expect(503, "no stream")
	_, err := js.CreateStream(context.Background(), jetstream.StreamConfig{
		Name: "small", MaxMsgSize: 3, MaxMsgs: 1, Discard: jetstream.DiscardNew,
	})
	s.check(err)
	s.do("app", "POST /v1/store/small", "long").expect(413, "10054")
	s.do("app", "POST /v1/store/small", "a").expect(200, `"stream":"small"`)
	s.do("app", "POST /v1/store/small", "b").expect(503, "maximum messages")
}

func TestBadRequestsNameTheirCauseAndKeepTheLogin(t *testing.T) {
	t.Parallel()
	s := start(t, "max_payload: 1000\n"+app(""))
	for line, want := range map[string]struct {
		status int
		text   string
	}{
		"POST /v1/publish/":                             {400, "invalid"},
		"POST /v1/publish/a..b":                         {400, "invalid"},
		"POST /v1/publish/a%20b":                        {400, "invalid"},
		"POST /v1/publish/a%0D%0APUB":                   {400, "invalid"},
		"POST /v1/publish/a.*":                          {400, "wildcard"},
		"POST /v1/publish/a?x=%zz":                      {400, "query"},
		"POST /v1/request/a?inbox_prefix=a%20b":         {400, "invalid"},
		"POST /v1/publish/" + strings.Repeat("a", 5000): {414, "max_control_line"},
		"GET /v1/publish/a":                             {405, "POST"},
		"POST /v2/publish/a":                            {404, "no such route"},
		"GET /v1/kv/b":                                  {400, "key"},
		"GET /v1/kv/a.b/k":                              {400, "bucket"},
		"GET /v1/kv/absent/k":                           {404, "no bucket"},
	} {
		s.do("app", line, "").expect(want.status, want.text)
	}
	s.do("app", "POST /v1/publish/a", strings.Repeat("x", 1001)).expect(413, "1000 bytes")
	s.do("app", "POST /v1/publish/a", strings.Repeat("x", 999), "Content-Type", "a/b").expect(413, "1000 bytes")
	s.do("app", "POST /v1/publish/a", strings.Repeat("x", 1000)).expect(202, "")
	s.do("", "GET /v1/openapi.json", "").expect(200, `"openapi"`)
	if _, total := s.connections(); total != 1 {
		t.Errorf("%d logins, want 1", total)
	}
}

// send writes the start of a request, and returns the response that comes without the rest.
func (s *site) send(text string) response {
	s.t.Helper()
	conn, err := net.Dial("tcp", s.address)
	s.check(err)
	defer conn.Close()
	s.check(conn.SetDeadline(time.Now().Add(natsgo.Patience)))
	_, err = io.WriteString(conn, "POST /v1/publish/a HTTP/1.1\r\nHost: h\r\n"+text)
	s.check(err)
	r, err := http.ReadResponse(bufio.NewReader(conn), s.newRequest("", "POST /v1/publish/a", ""))
	s.check(err)
	return s.read(r)
}

func TestOversizedAndStalledBodiesAreNotAwaited(t *testing.T) {
	t.Parallel()
	s := start(t, "max_payload: 10")
	s.send("Content-Length: 1000000000\r\n\r\n").expect(413, "max_payload")
	s.send("Transfer-Encoding: chunked\r\n\r\nff\r\n"+strings.Repeat("x", 20)).expect(413, "max_payload")
	s.send("Content-Length: 5\r\n\r\nab").expect(408, "bytes a second")
}

func TestKeysFollowTheirPreconditions(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	js := s.withData()
	_, err := js.CreateStream(context.Background(), jetstream.StreamConfig{
		Name: "KV_indirect", Subjects: []string{"$KV.indirect.>"}, MaxMsgsPerSubject: 1,
	})
	s.check(err)
	for _, key := range []string{"/v1/kv/b/ui//dark.mode", "/v1/kv/indirect/k"} {
		s.do("app", "GET "+key, "").expect(404, "no key")
		s.do("app", "PUT "+key, "x", "If-Match", "*").expect(412, "")
		s.do("app", "PUT "+key, "x", "If-Match", `"0"`).expect(412, "")
		s.do("app", "PUT "+key, "<script>", "If-None-Match", "*", "Content-Type", "text/html").expect(200, `"revision":1`)
		s.do("app", "PUT "+key, "x", "If-None-Match", "*").expect(412, "")
		h := s.do("app", "GET "+key, "").expect(200, "<script>").Header
		if h.Get("ETag") != `"1"` || h.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s has the headers %v", key, h)
		}
		s.do("app", "GET "+key, "", "If-None-Match", `"1"`).expect(304, "")
		s.do("app", "PUT "+key, binary, "If-Match", `"1"`).expect(200, `"revision":2`)
		s.do("app", "PUT "+key, "x", "If-Match", `"1"`).expect(412, "")
		s.do("app", "GET "+key, "", "If-Match", `"1"`).expect(412, "")
		s.do("app", "GET "+key, "").expect(200, binary)
		s.do("app", "PUT "+key, "", "If-Match", `"9", "2"`).expect(200, `"revision":3`)
		s.do("app", "DELETE "+key, "", "If-Match", `"2"`).expect(412, "")
		s.do("app", "DELETE "+key, "", "If-Match", "*").expect(204, "")
		s.do("app", "GET "+key, "").expect(404, "no key")
		s.do("app", "PUT "+key, "again", "If-None-Match", "*").expect(200, `"revision":5`)
	}
	s.check(js.DeleteKeyValue(context.Background(), "b"))
	s.do("app", "GET /v1/kv/b/k", "").expect(404, "no bucket")
}

func TestMirrorOfABucketIsReadAndWrittenLikeTheBucket(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	mirror := jetstream.KeyValueConfig{Bucket: "copy", Mirror: &jetstream.StreamSource{Name: "b"}}
	_, err := s.withData().CreateKeyValue(context.Background(), mirror)
	s.check(err)
	s.do("app", "PUT /v1/kv/copy/k", "value").expect(200, "")
	s.events("app", "/v1/streams/KV_copy/events").expect("1", "value")
	s.do("app", "GET /v1/kv/copy/k", "").expect(200, "value")
}

func TestOtherOriginsAreRefusedUnlessListed(t *testing.T) {
	t.Parallel()
	const listed = "https://app.example.com"
	s := startWith(t, "", `allowed_origins: ["HTTPS://App.example.com:443/"]`)
	for _, header := range [][]string{
		{"Origin", "https://other.example.com"}, {"Origin", "null"}, {"Origin", listed + ".other.example"},
		{"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"},
	} {
		s.do("", "POST /v1/publish/a", "", header...).expect(403, "origin")
		s.do("", "GET /v1/subscribe/a", "", header...).expect(403, "origin")
	}
	s.do("", "POST /v1/publish/a", "", "Origin", "http://"+s.address).expect(202, "")
	for line, status := range map[string]int{"POST /v1/publish/a": 202, "OPTIONS /v1/kv/b/k": 204} {
		r := s.do("", line, "", "Origin", listed, "Sec-Fetch-Site", "cross-site").expect(status, "")
		if r.Header.Get("Access-Control-Allow-Origin") != listed {
			t.Errorf("%s: headers %v", line, r.Header)
		}
	}
	s.reload("")
	s.do("", "POST /v1/publish/a", "", "Origin", listed).expect(403, "allowed_origins")
	if line := fmt.Sprint(s.Reload(s.config("", `allowed_origins: "*"`))); !strings.Contains(line, "not an origin") {
		t.Errorf("a wildcard: %s", line)
	}
}

func TestConcurrentWritesOfAnExistingKeyAllMatch(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	s.withData()
	s.do("app", "PUT /v1/kv/b/k", "").expect(200, "")
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 10 {
				if r := s.do("app", "PUT /v1/kv/b/k", "", "If-Match", "*"); r.StatusCode != 200 {
					t.Error(r.body)
				}
			}
		})
	}
	all.Wait()
}

func TestReloadChangesTheHostOfTheSamePort(t *testing.T) {
	t.Parallel()
	s := start(t, "")
	for host, want := range map[string]string{"localhost": "Reloaded", "192.0.2.1": "cannot listen"} {
		config := strings.Replace(s.config("", ""), s.address, strings.Replace(s.address, "127.0.0.1", host, 1), 1)
		if line := fmt.Sprint(s.Reload(config)); !strings.Contains(line, want) {
			t.Errorf("%s: %s", host, line)
		}
		s.http.CloseIdleConnections()
		s.do("", publishLine, "").expect(202, "")
	}
}

func TestShutdownAnswersAWaitingRequest(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	nc := s.nats("app")
	silent := natsgo.Subscribe(t, nc, "silent")
	natsgo.Flush(t, nc)
	answer := make(chan *http.Response, 1)
	go func() {
		r, _ := s.http.Do(s.newRequest("app", "POST /v1/request/silent", ""))
		answer <- r
	}()
	natsgo.Expect(t, silent, "silent", "")
	s.Stop()
	r := natsgo.Await(t, "the response", answer)
	if r == nil {
		t.Fatal("the connection was closed without a response")
	}
	s.read(r).expect(503, "shutting down")
}
