//go:build integration

package console

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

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
		"a change on ingest":  {rule("ingest", twice), plain, "may change the message a second time"},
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
