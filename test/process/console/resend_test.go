//go:build integration

package console

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestDeadLetterIsSentAgainOnlyIfItArrivesUnchanged(t *testing.T) {
	t.Parallel()
	rule := func(hook, rule string) string {
		return fmt.Sprintf(`transforms: [{name: t, driver: rule, on: %s, subjects: "s.>", config {rules: [%s]}}]`,
			hook, rule)
	}
	const plain, twice = `"subjects": ["s.*"]`, `{payload: 'json * 100.0'}`
	for name, c := range map[string]struct{ config, stream, refusal string }{
		"a mask that is applied already": {rule("publish", `{payload: '"****"'}`), plain, ""},
		"a check on ingest":              {rule("ingest", `{when: 'false', reject: no}`), plain, ""},
		"a new header":                   {rule("publish", `{headers: {By: 'publisher.user + subject'}}`), plain, ""},
		"a limit with one token": {`transforms: [{name: t, driver: ratelimit, on: publish, subjects: "s.>"
			config {rate: 1, burst: 1, per: user}}]`, plain, ""},
		"a change on publish": {rule("publish", twice), plain, "would change the message a second time"},
		"a change on ingest":  {rule("ingest", twice), plain, "would change the message a second time"},
		"a mask on ingest":    {rule("ingest", `{payload: '"****"'}`), plain, ""},
		"a subject transform": {
			"", plain + `, "subject_transform": {"src": "s.*", "dest": "stored.{{wildcard(1)}}"}`, "does not reach",
		},
		"a source": {"", `"sources": [{"name": "ORIGIN"}]`, "does not reach"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, accounts("{user: oncall, password: pw}")+loginOn+c.config)
			b, nc := s.login("oncall"), s.client("app")
			if strings.Contains(c.stream, "ORIGIN") {
				addStream(t, nc, "ORIGIN", plain)
			}
			addStream(t, nc, "S", c.stream)
			addStream(t, nc, "DEAD", `"subjects": ["dead"]`)
			request(t, nc, "s.a", "5")
			addConsumer(t, nc, "S", "c", `"metadata": {"trellis.dead_letter": "dead"}`)
			subject := pull(t, nc, "S.c", "+TERM").Subject
			b.eventually("stream?stream=DEAD", `"messages":1`)
			listener := natsgo.Subscribe(t, nc, subject)
			resend := object{"stream": "DEAD", "seq": 1, "subject": subject, "despite_mask": true}
			want := 0
			if c.refusal == "" {
				want = 1
				b.act("resend", resend).ok("message 2 of stream S")
				b.act("resend", resend).ok("Not stored again")
			} else {
				b.act("resend", resend).is(http.StatusConflict, "nothing was sent", c.refusal)
			}
			must(t, nc.FlushTimeout(server.Patience))
			got, _, err := listener.Pending()
			must(t, err)
			equal(t, "messages of a subscriber", got, want)
			type letter struct {
				SentAgain string `json:"sent_again"`
			}
			equal(t, "marked", all[letter](b, "dead-letters?stream=S&consumer=c")[0].SentAgain != "", want == 1)
		})
	}
}

// script returns the configuration of a script on "s.>".
func script(t *testing.T, hooks, source string) string {
	path := filepath.Join(t.TempDir(), "t.js")
	must(t, os.WriteFile(path, []byte(source), 0o600))
	return fmt.Sprintf(`
		transforms: [{name: t, script: %q, on: [%s], subjects: "s.>", emit: "s.>"
			grants {counters: true, state: 1MB}}]
		`, path, hooks)
}

// makeDeadLetter stores a message in the stream S, and ends its delivery. It returns the action that sends it again.
func makeDeadLetter(t *testing.T, nc *nats.Conn, placement string) (resend object) {
	t.Helper()
	insist(t, nc, "$JS.API.STREAM.CREATE.S", `{"name": "S", "subjects": ["s.*"]`+placement+"}")
	addStream(t, nc, "DEAD", `"subjects": ["dead"]`)
	request(t, nc, "s.a", "5")
	addConsumer(t, nc, "S", "c", `"metadata": {"trellis.dead_letter": "dead"}`)
	pull(t, nc, "S.c", "+TERM")
	insist(t, nc, "$JS.API.STREAM.MSG.GET.DEAD", `{"seq": 1}`)
	return object{"stream": "DEAD", "seq": 1, "subject": "s.a", "despite_mask": true}
}

// sightings has expressions that count a script's calls in each kind of state.
var sightings = map[string]string{
	"variable": `++seen`,
	"counter":  `ctx.increment("seen", 1)`,
	"state":    `(ctx.state.set("seen", (ctx.state.get("seen")?.json() ?? 0) + 1), ctx.state.get("seen").json())`,
}

// changingAfter returns a script that changes the messages after the first n.
func changingAfter(n int, sighting string) string {
	return fmt.Sprintf(`let seen = 0; export default (m, ctx) => ({text: %s > %d ? "changed" : m.text()})`, sighting, n)
}

func TestResendForeseesTheStateOfAScriptAndLeavesItToTheMessage(t *testing.T) {
	t.Parallel()
	for kind, sighting := range sightings {
		for hooks, calls := range map[string]int{"publish": 1, "ingest": 1, "publish, ingest": 2} {
			t.Run(kind+" on "+hooks, func(t *testing.T) {
				t.Parallel()
				// The script passes two messages, and changes the third in its last call.
				s := start(t, accounts("")+loginOn+script(t, hooks, changingAfter(3*calls-1, sighting)))
				b, nc := s.login("app"), s.client("app")
				resend := makeDeadLetter(t, nc, "")
				b.act("trace", object{"subject": "s.a"}).ok()
				b.act("resend", resend).ok("message 2 of stream S")
				equal(t, "payload", string(all[message](b, "messages?stream=S")[0].Payload), "5")

				pull(t, nc, "S.c", "+TERM")
				b.eventually("stream?stream=DEAD", `"messages":2`)
				resend["seq"] = 2
				b.act("resend", resend).is(http.StatusConflict, "would change the message a second time")
			})
		}
	}
}

func TestResendTriesIngestWhereTheStreamIs(t *testing.T) {
	t.Parallel()
	const source = `export default (m, ctx) => ctx.increment("seen", 1) > 2 ? {text: "changed"} : {headers: {A: "b"}}`
	resendTwice := func(t *testing.T, b *browser, nc *nats.Conn, placement string) {
		resend := makeDeadLetter(t, nc, placement)
		b.eventually("stream?stream=DEAD", `"messages":1`)
		b.act("resend", resend).ok("message 2 of stream S")
		pull(t, nc, "S.c", "+TERM")
		b.eventually("stream?stream=DEAD", `"messages":2`)
		resend["seq"] = 2
		b.act("resend", resend).is(http.StatusConflict, "would change the message a second time")
	}
	t.Run("in a cluster with two tenants", func(t *testing.T) {
		t.Parallel()
		sites := startClusterWith(t, script(t, "ingest", source))
		for _, user := range []string{"app", "other"} {
			insist(t, sites[0].client(user), "$JS.API.INFO", "")
			resendTwice(t, sites[0].login(user), sites[1].client(user), `, "placement": {"tags": ["n3"]}`)
		}
	})
	t.Run("on a hub without a system account", func(t *testing.T) {
		t.Parallel()
		const users = "no_sys_acc: true, authorization { timeout: 30, users: [{user: app, password: pw}] }\n"
		listen := freeport.Addr(t)
		hub := start(t, users+script(t, "ingest", source)+
			fmt.Sprintf("jetstream { store_dir: store, domain: hub }, leafnodes { listen: %q }", listen))
		edge := start(t, users+loginOn+script(t, "publish", `export default () => ({headers: {}})`)+
			fmt.Sprintf(`leafnodes { remotes: [{url: "nats://app:pw@%s"}] }`, listen))
		resendTwice(t, edge.loginTo("app", "hub"), hub.client("app"), "")
	})
}

func TestDeadLetterIsSentAgainWithANewAuditNote(t *testing.T) {
	t.Parallel()
	for _, hook := range []string{"publish", "ingest"} {
		t.Run(hook, func(t *testing.T) {
			t.Parallel()
			s := start(t, accounts("")+loginOn+script(t, hook, `export default (m) => {
				const headers = Object.fromEntries(Object.keys({ ...m.headers }).map((name) => [name, ""]));
				return [m, { subject: "s.note", headers, text: "note" }];
			}`))
			b := s.login("app")
			resend := makeDeadLetter(t, s.client("app"), "")
			b.act("resend", resend).ok("of stream S")
			b.act("resend", resend).ok("Not stored again")
			b.get("stream?stream=S").ok(`"messages":4`)
		})
	}
}

func TestResendNeedsNoPermissionToTrace(t *testing.T) {
	t.Parallel()
	s := start(t, loginOn+script(t, "ingest", `export default (m) => m`)+accounts(`
		{user: oncall, password: pw, permissions: {publish: ["$JS.API.>", "s.>"]}}
		{user: reader, password: pw, permissions: {publish: ["$JS.API.>"]}}`))
	resend := makeDeadLetter(t, s.client("app"), "")
	s.login("reader").act("resend", resend).is(http.StatusForbidden, "s.a")
	b := s.login("oncall")
	b.act("resend", resend).ok("message 2 of stream S")
	b.act("trace", object{"subject": "s.a"}).is(http.StatusForbidden, "_INBOX.")
}

// restrictedLeaf starts a hub, and a leaf node with some permissions. Their domains are "hub" and "edge".
func restrictedLeaf(t *testing.T, permissions, both string) (hub, edge *site) {
	listen := freeport.Addr(t)
	in := func(domain, users string) string {
		blocks := fmt.Sprintf("server_name: %s\njetstream { store_dir: store, domain: %[1]s }", domain)
		return accountsWith(blocks, users) + loginOn + both
	}
	hub = start(t, in("hub", "{user: leaf, password: pw, permissions: {"+permissions+"}}")+
		fmt.Sprintf("\nleafnodes { listen: %q }", listen))
	edge = start(t, in("edge", "")+
		fmt.Sprintf("\nleafnodes { remotes: [{url: \"nats://leaf:pw@%s\", account: SHOP}] }", listen))
	return hub, edge
}

func TestResendCrossesALeafNodeConnectionThatMayNotPublishToTheInbox(t *testing.T) {
	t.Parallel()
	for domain, permissions := range map[string]string{
		"hub":  `publish: ["s.>", "$JS.hub.API.>", "$JS.API.>"]`,
		"edge": `publish: "readings.>", allow_responses: true`,
	} {
		t.Run("to a stream in "+domain, func(t *testing.T) {
			t.Parallel()
			ingest := script(t, "ingest", changingAfter(2, sightings["counter"]))
			console, origin := restrictedLeaf(t, permissions, ingest)
			if domain == "hub" {
				console, origin = origin, console
			}
			nc := origin.client("app")
			resend := makeDeadLetter(t, nc, "")
			insist(t, console.client("app"), "$JS."+domain+".API.STREAM.INFO.DEAD", "")
			b := console.loginTo("app", domain)
			b.act("resend", resend).ok("message 2 of stream S")
			pull(t, nc, "S.c", "+TERM")
			b.eventually("stream?stream=DEAD", `"messages":2`)
			resend["seq"] = 2
			b.act("resend", resend).is(http.StatusConflict, "would change the message a second time")
			b.get("stream?stream=S").ok(`"messages":2`)
		})
	}
}

func TestTraceOfChangesGivesALeafNodeOnlyAResponse(t *testing.T) {
	t.Parallel()
	hub, edge := restrictedLeaf(t, `publish: "s.>", subscribe: {deny: "_INBOX.hidden"}`, "")
	addStream(t, hub.client("app"), "S", `"subjects": ["s.*"]`)
	listener := hub.client("app")
	events := natsgo.Subscribe(t, listener, ">")
	must(t, listener.FlushTimeout(server.Patience))
	nc := edge.client("app")
	insist(t, nc, "s.a", "")
	trace := func(destination, changes string) {
		m := &nats.Msg{Subject: "s.smuggled", Header: nats.Header{
			"Nats-Trace-Dest": {destination}, "Nats-Trace-Only": {"true"}, "Nats-Trace-Changes": {changes},
			"Note": {"smuggled"},
		}}
		must(t, nc.PublishMsg(m))
	}
	trace("_INBOX.ordinary", "")
	trace("_INBOX.hidden", "true")
	trace("orders.new", "true")
	trace("$JS.API.STREAM.DELETE.S", "true")
	trace("_INBOX.answer", "true")
	for {
		m, err := events.NextMsg(server.Patience)
		must(t, err)
		if !strings.Contains(string(m.Data), `"events"`) {
			continue
		}
		equal(t, "subject of the first event", m.Subject, "_INBOX.answer")
		equal(t, "has the leaf node's text", strings.Contains(string(m.Data), "smuggled"), false)
		return
	}
}

func TestOnlyThoseWhoMaySeeAMessageSeeItsRejection(t *testing.T) {
	t.Parallel()
	s := start(t, accounts(`{user: clerk, password: pw, permissions: {subscribe: "_INBOX.>"}}`)+loginOn+
		"deployments { accounts: [SHOP] }")
	nc := s.client("app")
	nc.SetErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	request(t, nc, "$SYS.REQ.PLUGIN.DEPLOY", `{"name": "t", "kind": "driver", "driver": "rule", "options": {
		"on": "publish", "subjects": "orders", "config": {"rules": [{"when": "json.bad", "reject": "card 4111"}]}}}`)
	app := s.login("app")
	app.eventually("transforms", `"verdicts"`)
	publish := func(n int, payload string) {
		for range n {
			must(t, nc.Publish("orders", []byte(payload)))
		}
		must(t, nc.FlushTimeout(server.Patience))
	}
	publish(20_000, `{"bad": false}`)
	publish(64, `{"bad": true}`)
	const all = `"recent":{"messages":64,"refused":64}`
	app.get("transforms").ok(all, "card 4111")
	s.login("admin").get("transforms").ok(all, "card 4111")
	if s.login("clerk").get("transforms").ok(all).check(http.StatusOK, "card 4111") == nil {
		t.Error("a user who may not subscribe sees the reason")
	}
	if body := s.web.Get("/transformz").Body; strings.Contains(body, "4111") {
		t.Errorf("the monitoring port shows the reason: %s", body)
	}
	publish(64, `{"bad": false}`)
	app.get("transforms").ok(`"recent":{"messages":64,"refused":0}`)
}
