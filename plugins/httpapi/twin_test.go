package httpapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

var twinConfig = app(`
	{ user: writer, password: secret, permissions: { publish: ["orders.eu", "orders.checked", "echo.*"],
		subscribe: { deny: ">" } } }
	{ user: clerk, password: secret, permissions: { subscribe: ["_INBOX.clerk.>", "orders.eu"],
		publish: { allow: ["orders.>", "echo.checked", "$JS.API.>", "$KV.b.own"], deny: "orders.us" } } }
	{ user: reader, password: secret, permissions: { subscribe: { deny: "orders.us" },
		publish: ["$JS.API.STREAM.INFO.*", "$JS.API.DIRECT.GET.KV_b.$KV.b.own", "$JS.API.CONSUMER.>"] } }`) + `
	transforms: [
		{ name: guard, driver: rule, on: publish, subjects: "*.checked",
			config: { rules: [{ when: 'json.total < 0', reject: "negative total" }] } }
		{ name: mask, driver: rule, on: deliver, subjects: ["orders.>", "$KV.b.>"],
			config: { rules: [{ payload: 'json.with({"card": "***"})' }] } }
	]`

var twinUsers = []string{"app", "writer", "clerk", "reader"}

type operation struct {
	user, kind, name, payload, id string
	revision                      uint64
}

func randomOperation(random *rand.Rand) operation {
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	op := operation{
		user:    pick(twinUsers...),
		kind:    pick("publish", "request", "store", "store", "get", "get", "put", "create", "update", "delete"),
		payload: fmt.Sprintf(`{"total":%d,"card":"%d"}`, random.IntN(5)-1, random.Uint32()),
		id:      strconv.Itoa(random.IntN(20)), revision: 1 + random.Uint64N(6),
	}
	switch op.kind {
	case "publish", "store":
		op.name = pick("orders.eu", "orders.us", "orders.checked")
	case "request":
		op.name = pick("echo.any", "echo.checked", "absent")
	default:
		op.name = pick("own", "other")
	}
	return op
}

func (s *site) overHTTP(op operation) string {
	key := " /v1/kv/b/" + op.name
	var r response
	switch op.kind {
	case "publish", "request", "store":
		r = s.do(op.user, "POST /v1/"+op.kind+"/"+op.name, op.payload, "Nats-Header-Id", op.id, "Idempotency-Key", op.id)
	case "get":
		r = s.do(op.user, "GET"+key, "")
	case "put":
		r = s.do(op.user, "PUT"+key, op.payload)
	case "create":
		r = s.do(op.user, "PUT"+key, op.payload, "If-None-Match", "*")
	case "update":
		r = s.do(op.user, "PUT"+key, op.payload, "If-Match", fmt.Sprintf(`"%d"`, op.revision))
	case "delete":
		r = s.do(op.user, "DELETE"+key, "")
	}
	switch {
	case r.StatusCode >= 300:
		return strconv.Itoa(r.StatusCode)
	case op.kind == "store":
		var ack jetstream.PubAck
		s.check(json.Unmarshal([]byte(r.body), &ack))
		return fmt.Sprint(&ack)
	case op.kind == "get", op.kind == "request":
		return r.Header.Get("ETag") + r.body
	}
	return r.Header.Get("ETag")
}

// connectAs returns a new connection, and a context that ends at its first permissions error.
func (s *site) connectAs(user string) (jetstream.JetStream, context.Context, func()) {
	ctx, cancel := context.WithTimeout(context.Background(), natsgo.Patience)
	options := []nats.Option{nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) { cancel() })}
	if user == "clerk" {
		options = append(options, nats.CustomInboxPrefix("_INBOX.clerk"))
	}
	nc := s.nats(user, options...)
	js, err := jetstream.New(nc)
	s.check(err)
	return js, ctx, func() {
		cancel()
		nc.Close()
	}
}

// overNATS returns the outcome in the terms of overHTTP.
func (s *site) overNATS(op operation) string {
	js, ctx, done := s.connectAs(op.user)
	defer done()
	if op.user == "writer" && op.kind != "publish" {
		// It gets no response, but nats.go would still send the request. The API stops at the refused inbox.
		natsgo.Subscribe(s.t, js.Conn(), nats.NewInbox())
		<-ctx.Done()
	}
	result, err := apply(ctx, js, op)
	natsgo.Flush(s.t, js.Conn())
	var apiErr *jetstream.APIError
	denied := errors.Is(js.Conn().LastError(), nats.ErrPermissionViolation)
	switch {
	case errors.As(err, &apiErr) && apiErr.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequence:
		return "412"
	case denied, err != nil && strings.Contains(err.Error(), "rejected by"):
		return "403"
	case errors.Is(err, jetstream.ErrKeyNotFound):
		return "404"
	case errors.Is(err, nats.ErrNoResponders):
		return "503"
	}
	s.check(err)
	return result
}

func apply(ctx context.Context, js jetstream.JetStream, op operation) (string, error) {
	m := &nats.Msg{Subject: op.name, Data: []byte(op.payload), Header: nats.Header{"Id": {op.id}}}
	switch op.kind {
	case "publish":
		return "", js.Conn().PublishMsg(m)
	case "store":
		ack, err := js.PublishMsg(ctx, m, jetstream.WithMsgID(op.user+" "+op.id))
		return fmt.Sprint(ack), err
	case "request":
		response, err := js.Conn().RequestMsgWithContext(ctx, m)
		if err != nil {
			return "", err
		}
		if response.Header.Get("Status") != "" {
			return "", errors.New(response.Header.Get("Description"))
		}
		return string(response.Data), nil
	}
	kv, err := js.KeyValue(ctx, "b")
	if err != nil {
		return "", err
	}
	var revision uint64
	switch op.kind {
	case "get":
		e, err := kv.Get(ctx, op.name)
		if err != nil {
			return "", err
		}
		return fmt.Sprintf(`"%d"%s`, e.Revision(), e.Value()), nil
	case "delete":
		return "", kv.Delete(ctx, op.name)
	case "put":
		revision, err = kv.Put(ctx, op.name, m.Data)
	case "create":
		revision, err = kv.Create(ctx, op.name, m.Data)
	case "update":
		revision, err = kv.Update(ctx, op.name, m.Data, op.revision)
	}
	return fmt.Sprintf(`"%d"`, revision), err
}

func startTwin(t *testing.T) (*site, jetstream.JetStream) {
	s := start(t, twinConfig)
	js := s.withData()
	_, err := js.Conn().Subscribe("echo.*", func(m *nats.Msg) { m.Respond(append(m.Data, m.Header.Get("Id")...)) })
	s.check(err)
	natsgo.Flush(t, js.Conn())
	return s, js
}

func TestSameOperationsGiveTheSameResultsAsOverNATS(t *testing.T) {
	t.Parallel()
	web, webJS := startTwin(t)
	twin, twinJS := startTwin(t)
	live := web.events("reader", "/v1/subscribe/orders.>")
	twinReader := twin.nats("reader")
	twinLive := natsgo.Subscribe(t, twinReader, "orders.>")
	natsgo.Flush(t, twinReader)

	random := rand.New(rand.NewPCG(69, 1))
	outcomes := make(map[string]int)
	for step := range 400 {
		op := randomOperation(random)
		got, want := web.overHTTP(op), twin.overNATS(op)
		if got != want {
			t.Fatalf("step %d, %+v: %s over HTTP, and %s over NATS", step, op, got, want)
		}
		outcomes[got]++
		if op.kind == "publish" { // so that both streams have the same order
			web.store(webJS, "orders.barrier", "{}")
			twin.store(twinJS, "orders.barrier", "{}")
		}
	}
	for _, status := range []string{"", "403", "404", "412", "503"} {
		if outcomes[status] == 0 {
			t.Errorf("no operation had the outcome %q", status)
		}
	}

	web.store(webJS, "orders.end", "{}")
	twin.store(twinJS, "orders.end", "{}")
	compare(t, live, func() (string, string, []byte) {
		m, err := twinLive.NextMsg(natsgo.Patience)
		twin.check(err)
		return "", m.Subject, m.Data
	})
	js, ctx, done := twin.connectAs("clerk")
	defer done()
	consumer, err := js.OrderedConsumer(ctx, "ORDERS", jetstream.OrderedConsumerConfig{})
	twin.check(err)
	messages, err := consumer.Messages()
	twin.check(err)
	defer messages.Stop()
	compare(t, web.events("clerk", ordersPath), func() (string, string, []byte) {
		m, err := messages.Next(jetstream.NextContext(ctx))
		twin.check(err)
		meta, err := m.Metadata()
		twin.check(err)
		return strconv.FormatUint(meta.Sequence.Stream, 10), m.Subject(), m.Data()
	})
	web.do("clerk", "GET /v1/subscribe/orders.us", "").expect(403, "Subscription")
}

// compare reads events and the twin's messages up to the one on orders.end.
func compare(t *testing.T, from *events, next func() (id, subject string, payload []byte)) {
	t.Helper()
	for {
		id, subject, payload := next()
		e := from.expect(id, string(payload))
		if e.Subject != subject || !strings.Contains(e.Data, `"card":"***"`) {
			t.Fatalf("got %+v, want a masked message on %s", e, subject)
		}
		if subject == "orders.end" {
			return
		}
	}
}
