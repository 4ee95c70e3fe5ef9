//go:build integration

package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/system/mqtt"
)

func jetStream(t *testing.T, nc *nats.Conn) jetstream.JetStream {
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(server.Patience))
	must(t, err)
	return js
}

func TestKeysHaveAHistoryAndEditsCheckTheRevision(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b, ctx := s.login("app"), t.Context()
	kv, err := jetStream(t, s.client("app")).CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "flags", History: 5})
	must(t, err)
	put := func(key string, revision int, value string) response {
		return b.act("put_key", object{"bucket": "flags", "key": key, "seq": revision, "payload": []byte(value)})
	}
	put("a.x", 0, "one").ok("revision 1")
	put("b", 0, "two").ok()
	put("a.x", 1, "three").ok("revision 3")
	put("a.x", 1, "stale").is(http.StatusConflict, "has changed")
	put("b", 0, "again").is(http.StatusConflict, "exists")
	put("<b>", 0, "").is(http.StatusBadRequest)
	b.act("delete_key", object{"bucket": "flags", "key": "b", "seq": 2}).ok()
	b.act("put_key", object{"bucket": "none", "key": "b"}).is(http.StatusConflict, "no stream")

	entry, err := kv.Get(ctx, "a.x")
	must(t, err)
	equal(t, "value", string(entry.Value()), "three")
	_, err = kv.Get(ctx, "b")
	equal(t, "deleted key", err, jetstream.ErrKeyNotFound)
	b.get("streams?kind=kv").ok(`"total":1`, "KV_flags")
	b.get("streams?kind=objects").ok(`"total":0`)
	equal(t, "latest revisions", sequences(all[message](b, "keys?bucket=flags")), "[4 3]")
	equal(t, "by pattern", sequences(all[message](b, "keys?bucket=flags&key=a.*")), "[3]")
	equal(t, "history", sequences(all[message](b, "keys?bucket=flags&key=a.x&history=true")), "[3 1]")

	addStream(t, s.client("app"), "KV_copy", `"mirror": {"name": "KV_flags"}, "max_msgs_per_subject": 5`)
	b.get("streams?kind=kv&search=cop").ok(`"total":1`, "KV_copy")
	b.get("streams?kind=kv&search=kv").ok(`"total":0`)
	b.eventually("stream?stream=KV_copy", `"last_seq":4`)
	equal(t, "history in a mirror", sequences(all[message](b, "keys?bucket=copy&key=a.x&history=true")), "[3 1]")
}

func TestObjectsAreVerifiedAttachments(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b, nc := s.login("app"), s.client("app")
	ctx := t.Context()
	store, err := jetStream(t, nc).CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "files"})
	must(t, err)
	const name = `../<b>"ü".html`
	content := bytes.Repeat([]byte("<script>alert(1)</script>"), 20_000)
	info, err := store.PutBytes(ctx, name, content)
	must(t, err)
	_, err = store.AddLink(ctx, "link", info)
	must(t, err)
	for _, other := range []string{"empty", "deleted"} {
		_, err = store.PutBytes(ctx, other, nil)
		must(t, err)
	}
	must(t, store.Delete(ctx, "deleted"))
	type row struct{ Name string }
	equal(t, "objects", all[row](b, "objects?bucket=files"), []row{{"empty"}, {"link"}, {name}})
	equal(t, "search", all[row](b, "objects?bucket=files&search=LIN"), []row{{"link"}})

	path := "download/object?bucket=files&name="
	for object, want := range map[string][]byte{name: content, "link": content, "empty": nil} {
		r := b.post(path+url.QueryEscape(object), nil).ok()
		if h := r.Header; !bytes.Equal(r.body, want) || h.Get("Content-Type") != "application/octet-stream" ||
			!strings.HasPrefix(h.Get("Content-Disposition"), "attachment;") ||
			h.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s has %d bytes and the headers %v", object, len(r.body), h)
		}
	}
	b.post(path+"deleted", nil).is(http.StatusNotFound)

	request(t, nc, "$JS.API.STREAM.MSG.DELETE.OBJ_files", `{"seq": 3}`)
	if body, err := io.ReadAll(b.open(path+"link", nil).Body); err == nil {
		t.Errorf("an object without a chunk was downloaded as %d bytes", len(body))
	}
}

type unacked struct {
	Seq                uint64 `json:"stream_seq"`
	Deliveries, Blocks int
	State              string
	Message            *message
}

func unackedOf(b *browser, query string) (entries []string) {
	b.t.Helper()
	for _, e := range all[unacked](b, "unacked?"+query) {
		entries = append(entries, fmt.Sprint(e.Seq, e.Deliveries, e.Blocks, " ", e.State, " ", e.Message.Subject))
	}
	return entries
}

// pull fetches one message, and acknowledges it in some way unless that is empty.
func pull(t *testing.T, nc *nats.Conn, consumer, acknowledgement string) *nats.Msg {
	t.Helper()
	m, err := nc.Request("$JS.API.CONSUMER.MSG.NEXT."+consumer, nil, server.Patience)
	must(t, err)
	if acknowledgement != "" {
		request(t, nc, m.Reply, acknowledgement)
	}
	return m
}

func TestConsumerShowsPendingRedeliveredAndBlockingMessages(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b, nc := s.login("app"), s.client("app")
	addStream(t, nc, "S", `"subjects": ["s.*"], "storage": "memory"`)
	addConsumer(t, nc, "S", "keyed", `"metadata": {"trellis.order_by": "subject"}`)
	addConsumer(t, nc, "S", "plain", `"max_deliver": 5`)
	for key := range strings.FieldsSeq("ann ann ann bob cyd") {
		request(t, nc, "s."+key, "")
	}
	for _, acknowledgement := range []string{"", "+ACK", "-NAK", ""} { // 1, 4, 5 and 5 again
		pull(t, nc, "S.keyed", acknowledgement)
	}
	const keyed, ann, cyd = "stream=S&consumer=keyed", "1 1 2 awaiting_ack s.ann", "5 2 0 awaiting_ack s.cyd"
	equal(t, "pending", unackedOf(b, keyed), []string{ann, cyd})
	equal(t, "redelivered", unackedOf(b, keyed+"&only=redelivered"), []string{cyd})
	equal(t, "blocking", unackedOf(b, keyed+"&only=blocking"), []string{ann})
	b.get("consumer?" + keyed).ok(`"_trellis.blocked_keys":"1"`)
	b.get("consumers?stream=S").ok(`"total":2`)
	b.get("unacked?"+keyed+"&only=x").is(http.StatusBadRequest, "only is")
	b.get("unacked?stream=S&consumer=none").is(http.StatusNotFound)

	for range 30 {
		request(t, nc, "s.dan", "")
		pull(t, nc, "S.plain", "")
	}
	equal(t, "two pages", len(unackedOf(b, "stream=S&consumer=plain")), 30)
}

func TestDeadLetterIsSentAgainOnce(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b, nc := s.login("app"), s.client("app")
	addStream(t, nc, "S", `"subjects": ["s.*"]`)
	addStream(t, nc, "DEAD", `"subjects": ["dead"]`)
	original := &nats.Msg{Subject: "s.a", Data: []byte("job"), Header: nats.Header{
		"Own": {"kept"}, "Nats-Msg-Id": {"first"}, "Trellis-Subject": {"s.forged"},
	}}
	_, err := nc.RequestMsg(original, server.Patience)
	must(t, err)
	for i, name := range []string{"c", "neighbour"} {
		addConsumer(t, nc, "S", name, `"metadata": {"trellis.dead_letter": "dead"}`)
		pull(t, nc, "S."+name, "+TERM <bad>")
		b.eventually("stream?stream=DEAD", fmt.Sprintf(`"messages":%d`, i+1))
	}
	type letter struct {
		Seq            uint64
		Stream, Reason string
		Subject        string `json:"original_subject"`
	}
	equal(t, "dead letters", all[letter](b, "dead-letters?stream=S&consumer=c"), []letter{{1, "DEAD", "<bad>", "s.a"}})

	b.act("resend", object{"stream": "DEAD", "seq": 1, "subject": "s.forged"}).is(http.StatusBadRequest)
	b.act("resend", object{"stream": "S", "seq": 1, "subject": "s.forged"}).is(http.StatusBadRequest, "dead letter")
	b.act("resend", object{"stream": "DEAD", "seq": 1, "subject": "s.a"}).ok("message 2 of stream S")
	b.act("resend", object{"stream": "DEAD", "seq": 1, "subject": "s.a"}).ok("Not stored again")
	m := pull(t, nc, "S.c", "+ACK")
	equal(t, "message", []string{m.Subject, string(m.Data), m.Header.Get("Own"), m.Header.Get("Trellis-Reason")},
		"[s.a job kept ]")
}

func TestActionsHaveTheirEffectAndAnAuditEvent(t *testing.T) {
	t.Parallel()
	s := start(t, accounts(`{user: guest, password: pw, permissions: {publish: {deny: ">"}}}`)+loginOn+`
		server_name: one
		transforms: [{name: ban, driver: rule, on: publish, subjects: bad, config: {rules: [{reject: "bad news"}]}}]`)
	b, nc := s.login("app"), s.client("app")
	addStream(t, nc, "S", `"subjects": ["s.*"]`)
	addConsumer(t, nc, "S", "c", `"max_deliver": 5`)
	var audits []*nats.Subscription
	for _, user := range []string{"admin", "app"} {
		audits = append(audits, natsgo.Subscribe(t, s.client(user), "$SYS.EVENT.CONSOLE.>"))
	}
	audited := func(action, user, target, outcome string) {
		t.Helper()
		for _, sub := range audits {
			m, err := sub.NextMsg(server.Patience)
			must(t, err)
			var e struct {
				Server, User, Account, Address, Result, Error string
				Target                                        json.RawMessage
			}
			must(t, json.Unmarshal(m.Data, &e))
			equal(t, "event", []string{m.Subject, e.Server, e.User, e.Account, e.Address, string(e.Target)},
				[]string{"$SYS.EVENT.CONSOLE." + action, "one", user, "SHOP", "127.0.0.1", target})
			if got := "result " + e.Result + "error " + e.Error; !strings.Contains(got, outcome) {
				t.Fatalf("%s: %s, want %s", action, got, outcome)
			}
		}
	}

	sub := natsgo.Subscribe(t, nc, "plain")
	b.act("publish", object{"subject": "plain", "payload": []byte("hi"), "headers": [][2]string{{"A", "1"}}}).ok()
	equal(t, "header", natsgo.Expect(t, sub, "plain", "hi").Header.Get("A"), "1")
	audited("publish", "app", `{"subject":"plain"}`, "result Published 2 bytes")
	b.act("publish", object{"subject": "bad"}).is(http.StatusForbidden, "bad news")
	audited("publish", "app", `{"subject":"bad"}`, "rejected by ban") // a reason may quote the message
	for _, subject := range []string{"s.a", "s.a", "s.b"} {
		b.act("publish", object{"subject": subject, "stream": "S"}).ok("Stored as message")
		audited("publish", "app", `{"subject":"`+subject+`","stream":"S"}`, "result Stored")
	}

	until := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	b.act("pause", object{"stream": "S", "consumer": "c", "until": until}).ok()
	audited("pause", "app", `{"stream":"S","consumer":"c","until":"`+until+`"}`, "result Paused")
	b.get("consumer?stream=S&consumer=c").ok(`"paused":true`)
	b.act("resume", object{"stream": "S", "consumer": "c"}).ok()
	audited("resume", "app", `{"stream":"S","consumer":"c"}`, "result Resumed")
	pull(t, nc, "S.c", "+ACK")

	s.login("guest").act("purge", object{"stream": "S"}).is(http.StatusForbidden)
	audited("purge", "guest", `{"stream":"S"}`, "error Permissions Violation")
	b.act("purge", object{"stream": "S", "subject": "s.a", "keep": 1}).ok()
	audited("purge", "app", `{"subject":"s.a","stream":"S","keep":1}`, "purged: 1")
	equal(t, "left", sequences(all[message](b, "messages?stream=S")), "[3 2]")

	b.act("purge", object{"stream": "S\n[INF] forged"}).is(http.StatusBadRequest)
	s.WaitFor(`"stream":"S\n[INF] forged"`)
}

func TestMQTTSessionsAndRetainedMessages(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn+"server_name: one\nmqtt { listen: \"127.0.0.1:-1\" }")
	b := s.login("app")
	b.get("mqtt/sessions").ok(`"rows":[]`)
	b.get("mqtt/retained").ok(`"rows":[]`)
	c := mqtt.Open(t, mqtt.Addr(s.Server), 4, mqtt.Connect{ID: "<meter>", Resume: true, User: "app", Password: "pw"})
	c.Subscribe("commands/+/#", 1)
	for _, m := range [][2]string{{"a", "1"}, {"a/b.c", "2"}, {"x", "3"}, {"cleared", "4"}, {"cleared", ""}} {
		c.Publish(mqtt.Packet{Topic: m[0], Payload: m[1], QoS: 1, Retain: true})
	}
	type session struct {
		ID      string `json:"client_id"`
		Filters []struct {
			Filter string
			QoS    int
		}
	}
	equal(t, "sessions", all[session](b, "mqtt/sessions?search=MET"), "[{<meter> [{commands/+/# 1}]}]")
	b.get("mqtt/sessions?search=none").ok(`"rows":[]`)
	c.Disconnect()
	b.eventually("mqtt/sessions", `"disconnected"`)

	type retained struct{ Topic string }
	for filter, want := range map[string]string{
		"": "[{x} {a/b.c} {a}]", "a/#": "[{a/b.c} {a}]", "a/+": "[{a/b.c}]", "x": "[{x}]", "#": "[{x} {a/b.c} {a}]",
	} {
		await(t, func() error {
			if got := fmt.Sprint(all[retained](b, "mqtt/retained?topic="+url.QueryEscape(filter))); got != want {
				return fmt.Errorf("%q gives %s, want %s", filter, got, want)
			}
			return nil
		})
	}
	b.get("mqtt/retained?topic=a%%23b").is(http.StatusBadRequest)
	s.login("other").get("mqtt/sessions").ok(`"rows":[]`)
}

func TestAcknowledgedDropIsNotReportedAsStored(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn+`
		transforms: [{name: f, driver: rule, on: ingest, subjects: s, on_drop: ack, config: {rules: [{drop: true}]}}]`)
	addStream(t, s.client("app"), "S", `"subjects": ["s"]`)
	s.login("app").act("publish", object{"subject": "s", "stream": "S"}).is(http.StatusConflict, "has dropped")
}
