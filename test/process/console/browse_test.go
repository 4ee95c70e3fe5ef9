//go:build integration

package console

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

// withholding drops or rejects some messages, and masks others, for every subscriber with a network connection.
const withholding = `
	transforms: [{name: guard, driver: rule, on: deliver, subjects: "s.>", kinds: [STANDARD], config: {rules: [
		{when: 'json.secret == "drop"', drop: true}
		{when: 'json.secret == "reject"', reject: "not for you"}
		{when: 'json.secret != ""', payload: '{"n": json.n, "secret": "***"}'}
	]}}]
	`

func sequences(messages []message) (seqs []uint64) {
	for _, m := range messages {
		seqs = append(seqs, m.Seq)
	}
	return seqs
}

func TestPagesAgreeWithAModelDespiteGapsAndWithheldMessages(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn+withholding)
	b, nc := s.login("app"), s.client("app")
	addStream(t, nc, "S", `"subjects": ["s.*"], "storage": "memory"`)
	random := rand.New(rand.NewPCG(1, 2))
	var visible []message
	for seq := uint64(1); seq <= 900; seq++ {
		subject := []string{"s.common", "s.common", "s.gone"}[random.IntN(3)]
		if seq > 200 && seq < 700 {
			subject = "s.gone"
		}
		if seq%97 == 0 {
			subject = "s.rare"
		}
		secret := []string{"drop", "reject", "", "", "", "", "", ""}[random.IntN(8)]
		if seq == 900 || seq == 873 { // the last message, and the last rare one
			secret = "drop"
		}
		must(t, nc.Publish(subject, fmt.Appendf(nil, `{"n": %d, "secret": %q}`, seq, secret)))
		if secret == "" && subject != "s.gone" {
			visible = append(visible, message{Seq: seq, Subject: subject})
		}
	}
	b.eventually("stream?stream=S", `"last_seq":900`)
	request(t, nc, "$JS.API.STREAM.PURGE.S", `{"filter": "s.gone"}`)

	stored := all[message](b, "messages?stream=S&order=oldest")
	equal(t, "all", sequences(stored), sequences(visible))
	middle := stored[len(stored)/2].Time
	since := "time=" + url.QueryEscape(middle.Format(time.RFC3339Nano))
	check := func(query string, oldest, newest func(message) bool) {
		t.Helper()
		matching := func(matches func(message) bool) []uint64 {
			return sequences(slices.DeleteFunc(slices.Clone(stored), func(m message) bool { return !matches(m) }))
		}
		forwards := sequences(all[message](b, "messages?stream=S&order=oldest&"+query))
		equal(t, query+" forwards", forwards, matching(oldest))
		backwards := sequences(all[message](b, "messages?stream=S&"+query))
		slices.Reverse(backwards)
		equal(t, query+" backwards", backwards, matching(newest))
	}
	for query, matches := range map[string]func(message) bool{
		"subject=s.*":                func(message) bool { return true },
		"subject=s.rare":             func(m message) bool { return m.Subject == "s.rare" },
		"subject=s.none":             func(message) bool { return false },
		"filter=json.n+%3E%3D+8.5e2": func(m message) bool { return m.Seq >= 850 },
	} {
		check(query, matches, matches)
	}
	check(since, func(m message) bool { return !m.Time.Before(middle) }, func(m message) bool {
		return !m.Time.After(middle)
	})
	b.get("messages?stream=S").ok("not for you")
	b.get("message?stream=S&seq=900").is(http.StatusNotFound)
}

func TestLongGapsCostFewRequests(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b, nc := s.login("app"), s.client("app")
	addStream(t, nc, "S", `"subjects": ["s.*"], "storage": "memory"`)
	const gap = 6000 // more than the requests of a page
	request(t, nc, "s.rare", "first")
	for range gap {
		must(t, nc.Publish("s.common", nil))
	}
	request(t, nc, "s.rare", "last")
	for _, order := range []string{"newest", "oldest"} {
		p := decode[page[message]](b.get("messages?stream=S&subject=s.rare&order=%s", order))
		equal(t, order, []any{len(p.Rows), p.Next}, "[2 0]")
	}
	p := decode[page[message]](b.get("messages?stream=S&filter=json.x"))
	if len(p.Rows) > 0 || p.Next == 0 || p.Examined == 0 || p.Examined >= gap || p.FilterFailures != p.Examined {
		t.Errorf("a search without a result should stop at its budget: %+v", p)
	}
}

func TestPagesOfLargeMessagesAreShorter(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn+"max_payload: 8MB")
	b, nc := s.login("app"), s.client("app")
	addStream(t, nc, "S", `"storage": "memory"`)
	for range 5 {
		request(t, nc, "S", strings.Repeat("\x00\xff", 3<<20))
	}
	for order, want := range map[string]string{"oldest": "[[1 2 3] 4]", "newest": "[[5 4 3 2] 1]"} {
		p := decode[page[message]](b.get("messages?stream=S&order=%s", order))
		equal(t, order, []any{sequences(p.Rows), p.Next}, want)
		equal(t, "preview", []any{p.Rows[0].Size, len(p.Rows[0].Payload), p.Rows[0].Cut}, []any{6 << 20, 4096, true})
	}
}

func TestBrowsingConsumesNothing(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b, nc := s.login("app"), s.client("app")
	for _, retention := range []string{"workqueue", "interest"} {
		addStream(t, nc, retention, fmt.Sprintf(`"subjects": [%q], "retention": %[1]q`, retention))
		addConsumer(t, nc, retention, "worker", `"max_deliver": 1`)
		request(t, nc, retention, "job")
		equal(t, "rows", len(all[message](b, "messages?stream="+retention)), 1)
		b.get("download/message?stream=%s&seq=1", retention).ok("job")
		b.get("unacked?stream=%s&consumer=worker", retention).ok(`"rows":[]`)
		b.get("stream?stream=%s", retention).ok(`"messages":1`, `"consumer_count":1`)
		equal(t, "delivery", request(t, nc, "$JS.API.CONSUMER.MSG.NEXT."+retention+".worker", ""), "job")
	}
}

func TestMasksHoldInEveryViewAndAgainstFilters(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn+withholding)
	b, nc := s.login("app"), s.client("app")
	addStream(t, nc, "S", `"subjects": ["s.*"]`)
	addConsumer(t, nc, "S", "c", `"max_deliver": 5`)
	live := b.follow("subject=s.*")
	request(t, nc, "s.a", `{"n": 1, "secret": "4111"}`)
	masked := request(t, nc, "$JS.API.CONSUMER.MSG.NEXT.S.c", "")
	if !strings.Contains(masked, "***") {
		t.Fatalf("a client gets %s", masked)
	}
	for name, payload := range map[string][]byte{
		"live":     live.next().Message.Payload,
		"list":     all[message](b, "messages?stream=S")[0].Payload,
		"message":  decode[message](b.get("message?stream=S&seq=1")).Payload,
		"download": b.get("download/message?stream=S&seq=1").ok().body,
		"unacked":  all[unacked](b, "unacked?stream=S&consumer=c")[0].Message.Payload,
	} {
		equal(t, name, string(payload), masked)
	}
	b.get("messages?stream=S&filter=%s", url.QueryEscape(`json.secret.startsWith("4")`)).ok(`"rows":[]`)
}

func TestRestrictedUserGetsWhatAClientGets(t *testing.T) {
	t.Parallel()
	s := start(t, loginOn+"deployments {}\n"+accounts(`
		{user: reader, password: pw, permissions: {
			publish: ["$JS.API.STREAM.*.OPEN", "$JS.API.STREAM.MSG.GET.OPEN", "$JS.API.STREAM.INFO.DIRECT",
				"$JS.API.DIRECT.GET.DIRECT", "$JS.API.STREAM.INFO.SECRET"]
			subscribe: {allow: ["_INBOX.>", "open.>"], deny: "open.hidden"}
		}}`))
	b, nc := s.login("reader"), s.client("app")
	for _, name := range []string{"OPEN", "DIRECT", "SECRET"} {
		addStream(t, nc, name, fmt.Sprintf(`"subjects": [%q], "allow_direct": true`, name))
		addConsumer(t, nc, name, "c", `"max_deliver": 5`)
		request(t, nc, name, "payload")
	}
	for _, name := range []string{"OPEN", "DIRECT"} {
		m := all[message](b, "messages?stream="+name)[0]
		equal(t, name, []any{m.Seq, m.Subject, string(m.Payload), m.Headers}, []any{1, name, "payload", "[]"})
	}
	for _, path := range []string{
		"streams", "streams?kind=kv", "messages?stream=SECRET", "message?stream=SECRET&seq=1",
		"download/message?stream=SECRET&seq=1", "consumers?stream=OPEN", "consumer?stream=OPEN&consumer=c",
		"unacked?stream=OPEN&consumer=c", "dead-letters?stream=OPEN&consumer=c", "keys?bucket=b", "objects?bucket=b",
		"download/object?bucket=b&name=n", "mqtt/sessions", "mqtt/retained", "transforms", "transform?name=t",
		"quarantine?name=t", "cluster/servers", "cluster/streams", "cluster/connections",
	} {
		b.post(path, nil).is(http.StatusForbidden)
	}
	for action, body := range map[string]object{
		"publish": {"subject": "SECRET"}, "put_key": {"bucket": "b", "key": "k"},
		"delete_key": {"bucket": "b", "key": "k"}, "resume": {"stream": "OPEN", "consumer": "c"},
		"pause":  {"stream": "OPEN", "consumer": "c", "until": "2100-01-01T00:00:00Z"},
		"resend": {"stream": "SECRET", "seq": 1}, "purge": {"stream": "SECRET"}, "step_down": {"stream": "OPEN"},
		"rollback": {"transform": "t"},
	} {
		b.act(action, body).is(http.StatusForbidden, "Permissions Violation")
	}
	b.get("stream?stream=SECRET").ok(`"messages":1`)

	b.follow("subject=SECRET").expectEnd("Permissions Violation")
	live := b.follow("subject=open.*")
	natsgo.Publish(t, nc, "open.hidden", "")
	natsgo.Publish(t, nc, "open.shown", "")
	equal(t, "subject", live.next().Message.Subject, "open.shown")

	for _, user := range []string{"other", "admin"} { // neither is in the account
		if r := s.login(user).get("messages?stream=OPEN"); r.StatusCode == http.StatusOK {
			t.Errorf("%s gets %s", user, r.body)
		}
	}
}

func TestBadInputIsRefusedAndTheSessionGoesOn(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b := s.login("app")
	addStream(t, s.client("app"), "S", `"subjects": ["s"]`)
	for query, cause := range map[string]string{
		"stream=":                            "name of a stream",
		"stream=S.c":                         "name of a stream",
		"stream=S+x%0D%0APUB+s+0":            "name of a stream",
		"stream=S&subject=a..b":              "valid subject",
		"stream=S&seq=-1":                    "whole number",
		"stream=S&time=noon":                 "time must",
		"stream=S&order=up":                  "order is",
		"stream=S&filter=json.":              "column",
		"stream=" + strings.Repeat("S", 5e3): "name of a stream",
	} {
		b.get("messages?%s", query).is(http.StatusBadRequest, cause)
	}
	for _, body := range []object{
		{"subject": "s\r\nPUB s 0"}, {"subject": "s.*"}, {"subject": strings.Repeat("s", 5e3)}, {"topic": "s"},
		{"subject": "s", "headers": [][2]string{{"A", "1\r\nB: 2"}}},
		{"subject": "s", "headers": [][2]string{{"A B", "1"}}},
	} {
		b.act("publish", body).is(http.StatusBadRequest)
	}
	b.act("publish", object{"subject": "s", "payload": make([]byte, 1<<20+1)}).is(http.StatusRequestEntityTooLarge)
	b.get("messages?stream=MISSING").is(http.StatusNotFound, "stream not found")
	b.get("messages?stream=S&seq=9223372036854775807&order=oldest").ok(`"rows":[]`)
	b.get("stream?stream=S").ok(`"messages":0`)
}

func TestStreamListsArePagedAndSearched(t *testing.T) {
	t.Parallel()
	s := start(t, accounts("")+loginOn)
	b, nc := s.login("app"), s.client("app")
	admin := s.login("admin")
	for i := range 60 {
		addStream(t, nc, fmt.Sprintf("S%02d", i), `"storage": "memory"`)
	}
	addStream(t, s.client("other"), "FIRST", `"storage": "memory"`)
	type row struct{ Account, Name string }
	summary := func(r response) []any {
		p := decode[page[row]](r)
		return []any{p.Total, len(p.Rows), p.Rows[0]}
	}
	equal(t, "first page", summary(b.get("streams")), "[60 50 { S00}]")
	equal(t, "last page", summary(b.get("streams?offset=50")), "[60 10 { S50}]")
	equal(t, "search", summary(b.get("streams?search=s5&offset=2")), "[10 8 { S52}]")
	equal(t, "all accounts", summary(admin.get("cluster/streams")), "[61 50 {OTHER FIRST}]")
	equal(t, "their last page", summary(admin.get("cluster/streams?offset=50")), "[61 11 {SHOP S49}]")
	equal(t, "by account", summary(admin.get("cluster/streams?search=oth")), "[1 1 {OTHER FIRST}]")

	// Only the system account gets a response. The second request is served after the first.
	replies := natsgo.Subscribe(t, nc, "reply")
	must(t, nc.PublishRequest("$JS.API.ACCOUNT.STREAM.LIST", "reply", nil))
	must(t, nc.PublishRequest("$JS.API.STREAM.DELETE.S00", "reply", nil))
	natsgo.Expect(t, replies, "reply", `{"type":"io.nats.jetstream.api.v1.stream_delete_response","success":true}`)
}
