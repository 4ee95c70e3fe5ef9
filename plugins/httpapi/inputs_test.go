package httpapi_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
)

func TestKeyTakesTheHeadersOfAMessage(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	js := s.withData()
	ctx := context.Background()
	locks, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{
		Bucket: "locks", History: 5, LimitMarkerTTL: time.Second,
	})
	s.check(err)
	lock := []string{"If-None-Match", "*", "Nats-Header-Nats-TTL", "1s"}
	s.do("app", "PUT /v1/kv/locks/job", "ann", lock...).expect(200, "")
	poll.Until(t, func() error {
		return expectStatus(s.do("app", "PUT /v1/kv/locks/job", "bob", lock...).Response, 200)
	})
	s.do("app", "PUT /v1/kv/b/job", "ann", lock...).expect(400, "TTL")

	const key, operation = " /v1/kv/locks/k", "Nats-Header-KV-Operation"
	s.do("app", "PUT"+key, "x", operation, "DEL").expect(400, "use DELETE")
	s.do("app", "PUT"+key, "x", "Nats-Header-Nats-Expected-Stream", "other").expect(412, "")
	s.do("app", "PUT"+key, "x", "Nats-Header-Nats-Expected-Stream", "other", "If-Match", "*").expect(400, "combined")
	s.do("app", "PUT"+key, "x").expect(200, "")
	s.do("app", "DELETE"+key, "", operation, "PUT").expect(400, "DEL or PURGE")
	s.do("app", "DELETE"+key, "", operation, "PURGE").expect(204, "")
	history, err := locks.History(ctx, "k")
	if err != nil || len(history) != 1 || history[0].Operation() != jetstream.KeyValuePurge {
		t.Errorf("the history after a purge is %v, %v", history, err)
	}
}

func TestInputsThatCannotBeAppliedAreRefused(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	s.withData()
	const date = "Sun, 06 Nov 1994 08:49:37 GMT"
	writes := []string{"POST /v1/publish/orders.a", "POST /v1/request/orders.a", "POST /v1/store/orders.a"}
	for _, line := range append(writes, "PUT /v1/kv/b/k") {
		r := s.do("app", line, "x", "Content-Encoding", "identity, GZIP").expect(415, "GZIP")
		if r.Header.Get("Accept-Encoding") != "identity" {
			t.Errorf("%s: headers %v", line, r.Header)
		}
		s.do("app", line, "x", "Content-Range", "bytes 5-5/9").expect(400, "Content-Range")
		s.do("app", line, "x", "If-Unmodified-Since", date).expect(400, "If-Unmodified-Since")
		s.do("app", line, "x", "X-HTTP-Method-Override", "DELETE").expect(400, "Override")
		s.do("app", line, "x", "Authorization", "Bearer other").expect(400, "several times")
		s.do("app", line, "x", "Nats-Header-", "x").expect(400, "lacks a name")
		s.do("app", line+"?timeout=soon", "x").expect(400, "timeout")
		s.do("app", line+"?domain=a&domain=b", "x").expect(400, "several times")
		request := s.newRequest("app", line, "x")
		request.ContentLength = -1
		request.Trailer = map[string][]string{"Nats-Header-Sum": {"1"}}
		late, err := s.http.Do(request)
		s.check(err)
		s.read(late).expect(400, "trailers")
	}
	for _, line := range writes {
		s.do("app", line, "x", "If-Match", `"7"`).expect(400, "only keys")
		s.do("app", line, "x", "If-None-Match", "*").expect(400, "only keys")
	}
	s.do("app", "POST /v1/store/orders.a", "", "Idempotency-Key", "1", "Idempotency-Key", "2").expect(400, "several")
	s.do("app", "DELETE /v1/kv/b/k", "", "If-Unmodified-Since", date).expect(400, "If-Unmodified-Since")
	s.do("app", "GET "+ordersPath+"?subject=orders.a&subject=orders.b", "").expect(400, "several times")
	s.do("app", "GET "+ordersPath+"?queue=workers", "").expect(400, "queue")
	s.do("app", "GET "+ordersPath, "", "If-Match", `"1"`).expect(412, "")
	s.do("app", "GET /v1/subscribe/a?after=7", "").expect(400, "after")

	s.do("app", "GET /v1/kv/b/k", "").expect(404, "no key")
	s.do("app", "POST /v1/store/orders.a?x=1&x=2&subject=a&timeout=30s&timeout=30s", "",
		"Content-Encoding", "identity").expect(200, `"seq":1`)
}

func TestEncodedBodyPassesIfItsMessageSaysSo(t *testing.T) {
	t.Parallel()
	s := start(t, app(""))
	nc := s.nats("app")
	_, err := nc.Subscribe("echo", func(m *nats.Msg) { m.RespondMsg(&nats.Msg{Data: m.Data, Header: m.Header}) })
	s.check(err)
	natsgo.Flush(t, nc)
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	io.WriteString(w, "{}")
	s.check(w.Close())
	header := []string{"Content-Type", "application/json", "Content-Encoding", "gzip"}
	s.do("app", "POST /v1/request/echo", packed.String(), header...).expect(415, "gzip")
	header = append(header, "Nats-Header-Content-Encoding", "gzip")
	r := s.do("app", "POST /v1/request/echo", packed.String(), header...)
	if r.body != packed.String() || r.Header.Get("Content-Type") != "application/octet-stream" {
		t.Errorf("got %q with %v", r.body, r.Header)
	}
}

func TestHeadGivesTheHeadersOfGet(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]*site{"HTTP/1": start(t, app(limited)), "HTTP/2": startHTTP2(t, app(limited))} {
		s.withData()
		s.do("app", "PUT /v1/kv/b/k", "value").expect(200, "")
		for _, test := range []struct {
			user, path   string
			status       int
			header, want string
		}{
			{"app", "/v1/kv/b/k", 200, "Content-Length", "5"},
			{"app", "/v1/kv/b/k", 200, "ETag", `"1"`},
			{"app", "/v1/kv/b/absent", 404, "Content-Type", "application/problem+json"},
			{"", "/v1/openapi.json", 200, "Content-Type", "application/json"},
			{"app", "/v1/subscribe/a", 200, "Content-Type", "text/event-stream"},
			{"app", ordersPath, 200, "Content-Type", "text/event-stream"},
			{"limited", "/v1/subscribe/a", 403, "", ""},
			{"app", "/v1/subscribe/a?queue=workers", 405, "Allow", "GET, OPTIONS"},
			{"app", "/v1/publish/a", 405, "Allow", "POST"},
		} {
			r, err := s.http.Do(s.newRequest(test.user, "HEAD "+test.path, ""))
			s.check(err)
			r.Body.Close()
			if r.StatusCode != test.status || r.Header.Get(test.header) != test.want {
				t.Errorf("%s, %s: %d with %v", name, test.path, r.StatusCode, r.Header)
			}
		}
		s.awaitConnections(1)
	}
}

const limited = `{ user: limited, password: secret, permissions: { publish: { deny: ">" }, subscribe: { deny: ">" } } }`

func TestListedHeadersPassInTheSpellingOfTheOption(t *testing.T) {
	t.Parallel()
	s := startWith(t, app(""), `pass_headers: ["ce-*", "X-Hub-*", "X-GitHub-Event", "ce-DataSchema"]
		idempotency_header: [ce-id, X-GitHub-Delivery]`)
	stream, err := s.withData().Stream(context.Background(), "ORDERS")
	s.check(err)
	const line = "POST /v1/store/orders.new"
	s.do("app", line, "", "CE-ID", "7", "Ce-Source", "/shop", "ce-dataschema", "s", "x-hub-signature-256", "sha256=00",
		"x-github-event", "push", "X-GitHub-Event-Other", "no", "Cookie", "private").expect(200, `"seq":1`)
	m, err := stream.GetMsg(context.Background(), 1)
	s.check(err)
	scope, _, _ := strings.Cut(m.Header.Get("Nats-Msg-Id"), " ")
	want := nats.Header{
		"ce-id": {"7"}, "ce-source": {"/shop"}, "ce-DataSchema": {"s"}, "X-Hub-Signature-256": {"sha256=00"},
		"X-GitHub-Event": {"push"}, "Nats-Msg-Id": {scope + " 7"},
	}
	if !reflect.DeepEqual(m.Header, want) {
		t.Errorf("headers %v, want %v", m.Header, want)
	}
	s.do("app", line, "", "ce-id", "7", "Idempotency-Key", "attempt-2").expect(200, `"duplicate":true`)
	s.do("app", line, "", "X-GitHub-Delivery", "7").expect(200, `"duplicate":true`)
	s.do("app", line, "", "Idempotency-Key", "7").expect(200, `"duplicate":true`)
	s.do("app", line, "", "ce-id", "7", "Nats-Header-Nats-Msg-Id", "7").expect(200, `"seq":2`) // an ID for all users
	s.do("app", line, "", "ce-id", "7", "Nats-Header-Nats-Msg-Id", "9").expect(400, "different values")
	s.do("app", line, "", "ce-id", "8").expect(200, `"seq":3`)

	for options, cause := range map[string]string{
		`pass_headers: "*"`: "Authorization", `pass_headers: "c*"`: "Cookie", `pass_headers: "a*b"`: "no header name",
		`pass_headers: "a b"`: "no header name", `idempotency_header: "ce-*"`: "wildcard",
		`idempotency_header: authorization`: "Authorization",
	} {
		if line := fmt.Sprint(s.Reload(s.config(app(""), options))); !strings.Contains(line, cause) {
			t.Errorf("%s: %s", options, line)
		}
	}
}
