//go:build integration

package scripts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// guarded is a server with transforms and the bucket b.
type guarded struct {
	*testing.T
	ctx context.Context
	nc  *nats.Conn
	js  jetstream.JetStream
	kv  jetstream.KeyValue
}

func startGuarded(t *testing.T, script, transforms string) *guarded {
	return startGuardedWith(t, script, "transforms: [ "+transforms+" ]")
}

func startGuardedWith(t *testing.T, script, settings string) *guarded {
	dir := folder(t, "main.js", "export default "+script, "card.json", `{"type": "object", "required": ["card"]}`)
	config := fmt.Sprintf(`jetstream { store_dir: %q }
		no_auth_user: ann, authorization { users: [ { user: ann, password: p } ] }
		%s`, t.TempDir(), settings)
	g := &guarded{T: t, nc: natsgo.Connect(t, start(t, server.Options{Dir: dir, Config: config}).URL(""))}
	ctx, cancel := context.WithTimeout(t.Context(), server.Patience)
	t.Cleanup(cancel)
	g.ctx = ctx
	var err error
	g.js, err = jetstream.New(g.nc, jetstream.WithDefaultTimeout(natsgo.Patience))
	must(t, err)
	g.kv, err = g.js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "b", History: 9})
	must(t, err)
	return g
}

// responds publishes a message with header fields, and checks the response's description and body.
func (g *guarded) responds(want, subject, payload string, fields ...string) {
	g.Helper()
	m := &nats.Msg{Subject: subject, Data: []byte(payload), Header: nats.Header{}}
	for field := range slices.Chunk(fields, 2) {
		m.Header.Set(field[0], field[1])
	}
	response, err := g.nc.RequestMsgWithContext(g.ctx, m)
	must(g.T, err)
	if got := response.Header.Get("Description") + string(response.Data); !strings.Contains(got, want) {
		g.Errorf("%q with %v on %s got %s, want %s", payload, fields, subject, got, want)
	}
}

func (g *guarded) first(config jetstream.ConsumerConfig) jetstream.Msg {
	g.Helper()
	consumer, err := g.js.CreateConsumer(g.ctx, "KV_b", config)
	must(g.T, err)
	m, err := consumer.Next(jetstream.FetchMaxWait(server.Patience))
	must(g.T, err)
	return m
}

const (
	cardValue  = `{"card":"4111"}`
	cardSchema = `driver: schema, config: { file: card.json }`
	cardMask   = `{ when: 'has(json.card)', payload: 'json.with({"card": "****"})' }`
)

func TestMarkersPassWhatJudgesPayloads(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ driver, script string }{
		"schema":           {driver: cardSchema},
		"rule":             {driver: `driver: rule, config: { rules: [ ` + cardMask + `, { reject: '"no card"' } ] }`},
		"masking script":   {"script: main.js", `m => ({ json: { ...m.json(), card: "****" } })`},
		"rejecting script": {"script: main.js", `(m, ctx) => m.text().includes("card") ? m : ctx.reject("no card")`},
		"validator that names the subject": {"script: main.js", `(m, ctx) => {
			const o = m.json();
			if (!o.card && !o.account) return ctx.reject("the publisher has sent no card on " + m.subject);
		}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startGuarded(t, c.script,
				`{ name: g, on: [publish, ingest, deliver], subjects: ["$KV.b.>", orders], `+c.driver+` }`)
			g.useBucket()
			_, err := g.js.CreateStream(g.ctx, jetstream.StreamConfig{Name: "orders", AllowAtomicPublish: true})
			must(t, err)
			eob := []string{"Nats-Batch-Id", "b", "Nats-Batch-Sequence", "2", "Nats-Batch-Commit", "eob"}
			g.responds("", "orders", cardValue, "Nats-Batch-Id", "b", "Nats-Batch-Sequence", "1")
			g.responds(`"count":1`, "orders", "", eob...)

			g.responds("rejected by g", "orders", "smuggled", eob...)
			g.responds("rejected by g", "$KV.b.k", "smuggled", "KV-Operation", "DEL")
			g.responds("rejected by g", "$KV.b.k", "", "KV-Operation", "PUT")
			g.responds("rejected by g", "$KV.b.k", "", "Nats-Msg-Size", "3")
			g.responds("rejected by g", "orders", "", "KV-Operation", "DEL")
			g.responds("rejected by g", "orders", "", "Nats-Batch-Commit", "eob")
			g.responds("rejected by g", "orders", "", "Nmqtt-Pub", "01")
		})
	}
}

// useBucket creates, deletes, purges, watches and lists keys.
func (g *guarded) useBucket() {
	watcher, err := g.kv.WatchAll(g.ctx, jetstream.UpdatesOnly())
	must(g.T, err)
	sees := func(want jetstream.KeyValueOp, err error) {
		g.Helper()
		must(g.T, err)
		if got := <-watcher.Updates(); got == nil || got.Operation() != want {
			g.Fatalf("the watcher got %v, want %v", got, want)
		}
	}
	create := func(key string) error {
		_, err := g.kv.Create(g.ctx, key, []byte(cardValue))
		return err
	}
	sees(jetstream.KeyValuePut, create("k"))
	sees(jetstream.KeyValueDelete, g.kv.Delete(g.ctx, "k"))
	sees(jetstream.KeyValuePut, create("k"))
	sees(jetstream.KeyValuePurge, g.kv.Purge(g.ctx, "k"))
	sees(jetstream.KeyValuePut, create("other"))
	if _, err := g.kv.Get(g.ctx, "k"); !errors.Is(err, jetstream.ErrKeyNotFound) {
		g.Errorf("a purged key: %v", err)
	}
	if keys, err := g.kv.Keys(g.ctx); !slices.Equal(keys, []string{"other"}) {
		g.Errorf("the keys are %q, %v", keys, err)
	}
	selecting := map[string]string{"trellis.filter": "has(json.card)", "trellis.transform": "g"}
	if m := g.first(jetstream.ConsumerConfig{Metadata: selecting}); m.Headers().Get("KV-Operation") != "PURGE" {
		g.Errorf("a selecting consumer begins with %s", m.Subject())
	}
}

func TestMarkersDoNotPassOtherGuards(t *testing.T) {
	t.Parallel()
	const on = `on: publish, subjects: "$KV.b.>"`
	g := startGuarded(t, `(m, ctx) => m.subject.endsWith("script") ? ctx.reject("locked") : { json: m.json() }`, `
		{ name: who, driver: identity, `+on+`, config: { header: User } }
		{ name: valid, `+cardSchema+`, `+on+` }
		{ name: script, script: main.js, `+on+` }
		{ name: rule, driver: rule, `+on+`, config: { rules: [ `+cardMask+`
			{ when: 'tokens[2] == "rule"', reject: '"locked"' } ] } }
		{ name: fair, driver: ratelimit, `+on+`, config: { per: user, rate: 1, interval: 1h } }`)
	g.responds("rejected by script: locked", "$KV.b.script", "", "KV-Operation", "DEL")
	g.responds("rejected by rule: locked", "$KV.b.rule", "", "KV-Operation", "DEL")
	g.responds(`"seq":1`, "$KV.b.k", "", "KV-Operation", "DEL", "User", "forged")
	g.responds("rate limit exceeded", "$KV.b.k", "", "KV-Operation", "DEL")
	if user := g.first(jetstream.ConsumerConfig{}).Headers().Get("User"); user != "ann" {
		t.Errorf("the marker is from %q", user)
	}
}

func TestHeaderOnlyDeliveriesRevealNoMaskedHeader(t *testing.T) {
	t.Parallel()
	const rule = `driver: rule, config: { rules: [ { when: 'has(json.card)', headers: { Secret: '"*"' } } ] }`
	for name, c := range map[string]struct{ driver, script, want string }{
		"rule":               {rule, "", ""},
		"script of both":     {"script: main.js", `m => ({ json: m.json(), headers: { Secret: "*" } })`, ""},
		"script of headers":  {"script: main.js", `m => ({ text: "gone", headers: { Secret: "*" } })`, "*"},
		"script of payloads": {"script: main.js", `m => ({ json: m.json() })`, "plain"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startGuarded(t, c.script, `{ name: g, on: deliver, subjects: "$KV.b.>", `+c.driver+` }`)
			g.responds(`"seq":1`, "$KV.b.k", cardValue, "Secret", "plain")
			m := g.first(jetstream.ConsumerConfig{HeadersOnly: true})
			if h := m.Headers(); h.Get("Secret") != c.want || h.Get("Nats-Msg-Size") != "15" || len(m.Data()) > 0 {
				t.Errorf("got %q with %v", m.Data(), h)
			}
		})
	}
}

func TestMarkersMeetGuardsAndRoutesThatReadThePayloadFirst(t *testing.T) {
	t.Parallel()
	g := startGuarded(t, `(m, ctx) => {
		if (m.subject.endsWith("early")) return { subject: m.subject + ".routed" };
		const json = m.json();
		if (ctx.hook == "deliver") return ctx.subscriber == "boss" ? undefined : null;
		if (m.subject.endsWith("boss") && ctx.publisher.user != "boss") return null;
		if (m.headers.get("Token") != "ok") return ctx.reject("no");
		if (m.subject.endsWith("by")) return { subject: m.subject + (json.id ?? "none") };
		return { json, headers: { Token: "*" } };
	}`, `{ name: in, script: main.js, on: publish, subjects: "$KV.b.s.>" }
		{ name: out, script: main.js, on: deliver, subjects: "$KV.b.secret" }
		{ name: deny, driver: rule, on: publish, subjects: "$KV.b.deny", config: { rules: [
			{ when: 'json.total < 0', drop: true }, { when: 'publisher.user == "boss"' }, { reject: '"closed"' } ] } }
		{ name: route, driver: rule, on: publish, subjects: "$KV.b.to.>", config: { rules: [
			{ subject: 'subject + json.id' } ] } }
		{ name: rule, driver: rule, on: publish, subjects: "$KV.b.r", config: { rules: [
			{ when: 'json.owner == publisher.user' }, { reject: '"not yours"' } ] } }`)
	const operation = "KV-Operation"
	g.responds(`"seq":1`, "$KV.b.secret", cardValue)
	g.responds("closed", "$KV.b.deny", "", operation, "DEL")
	g.responds("rejected by route", "$KV.b.to.k", "", operation, "DEL")
	g.responds("not yours", "$KV.b.r", "", operation, "DEL")
	g.responds("may be a guard", "$KV.b.s.k", "", operation, "DEL")
	g.responds("may be a guard", "$KV.b.s.boss", "", operation, "DEL", "Token", "ok")
	g.responds("or a route", "$KV.b.s.by", "", operation, "DEL", "Token", "ok")
	g.responds("rejected by in", "$KV.b.s.k", "", operation, "PURGE", "Token", "ok", "Nats-Rollup", "all")
	g.responds(`"seq":2`, "$KV.b.s.k", "", operation, "DEL", "Token", "ok")
	m := g.first(jetstream.ConsumerConfig{HeadersOnly: true})
	if h := m.Headers(); m.Subject() != "$KV.b.s.k" || h.Get("Token") != "*" || h.Get(operation) != "DEL" {
		t.Errorf("got %s with %v", m.Subject(), h)
	}
	g.responds(`"seq":3`, "$KV.b.s.early", "", operation, "DEL")
	if m := g.first(jetstream.ConsumerConfig{FilterSubject: "$KV.b.s.early.>"}); m.Subject() != "$KV.b.s.early.routed" {
		t.Errorf("the marker is on %s", m.Subject())
	}
}

func TestMarkersPassAMaskThatDependsOnTheReader(t *testing.T) {
	t.Parallel()
	const mask = `(m, ctx) => ctx.subscriber == "boss" ? m : { json: { card: m.json().card.slice(-2) } }`
	startGuarded(t, mask, `{ name: g, script: main.js, on: deliver, subjects: "$KV.b.>" }`).useBucket()
}

func TestEndOfABatchReachesNoSubscriberPastASchema(t *testing.T) {
	t.Parallel()
	g := startGuarded(t, "", `{ name: in, on: publish, subjects: a.in, `+cardSchema+` }
		{ name: out, on: deliver, subjects: a.out, `+cardSchema+` }`)
	sub := natsgo.Subscribe(t, g.nc, "a.*")
	for _, subject := range []string{"a.in", "a.out"} {
		must(t, g.nc.PublishRequest(subject, "x.3.$FI", nil))
		must(t, g.nc.Publish(subject, []byte(cardValue)))
		if m, err := sub.NextMsg(server.Patience); err != nil || string(m.Data) != cardValue {
			t.Errorf("got %v, %v", m, err)
		}
	}
}

func TestSourceCopiesARenamedMarkerPastASchema(t *testing.T) {
	t.Parallel()
	g := startGuarded(t, "", `{ name: g, on: ingest, subjects: "copy.>", `+cardSchema+` }`)
	must(t, g.kv.Delete(g.ctx, "k"))
	renamed := []jetstream.SubjectTransformConfig{{Source: "$KV.b.>", Destination: "copy.>"}}
	stream, err := g.js.CreateStream(g.ctx, jetstream.StreamConfig{
		Name: "copy", Sources: []*jetstream.StreamSource{{Name: "KV_b", SubjectTransforms: renamed}},
	})
	must(t, err)
	consumer, err := stream.CreateConsumer(g.ctx, jetstream.ConsumerConfig{})
	must(t, err)
	if m, err := consumer.Next(jetstream.FetchMaxWait(server.Patience)); err != nil || m.Subject() != "copy.k" {
		t.Errorf("got %v, %v", m, err)
	}
}

func TestNewHeadersKeepThePublishersConditions(t *testing.T) {
	t.Parallel()
	g := startGuarded(t, `m => m.json().map(json => ({ json, headers: { Part: "1" } }))`, `
		{ name: early, script: main.js, on: publish, subjects: "$KV.b.early" }
		{ name: late, script: main.js, on: ingest, subjects: "$KV.b.late" }`)
	for i, subject := range []string{"$KV.b.early", "$KV.b.late"} {
		g.responds(fmt.Sprintf(`"seq":%d}`, 3*i+1), subject, "[1,2,3]", "Nats-Msg-Id", subject)
		g.responds(`"duplicate":true`, subject, "[1,2,3]", "Nats-Msg-Id", subject)
		g.responds("expected stream does not match", subject, "[1]", "Nats-Expected-Stream", "OTHER")
		g.responds("wrong last sequence", subject, "[1]", "Nats-Expected-Last-Subject-Sequence", "0")
	}
}

func TestRemovingAllHeadersKeepsOnlyThePublishersChecks(t *testing.T) {
	t.Parallel()
	g := startGuarded(t, `m => ({ headers: {} })`, `
		{ name: early, script: main.js, on: publish, subjects: "$KV.b.early" }
		{ name: late, script: main.js, on: ingest, subjects: "$KV.b.late" }`)
	for i, subject := range []string{"$KV.b.early", "$KV.b.late"} {
		g.responds(fmt.Sprintf(`"seq":%d}`, i+1), subject, "1", "Nats-Msg-Id", subject, "Nats-Rollup", "all")
		g.responds(`"duplicate":true`, subject, "1", "Nats-Msg-Id", subject)
		g.responds("wrong last sequence", subject, "1", "Nats-Expected-Last-Subject-Sequence", "0")
	}
	if _, err := g.kv.Get(g.ctx, "early"); err != nil {
		t.Errorf("the rollup has taken effect: %v", err)
	}
}

func TestSubjectOutsideEmitNamesTheOption(t *testing.T) {
	t.Parallel()
	g := startGuarded(t, `m => ({ subject: "elsewhere" })`, `{ name: g, script: main.js, on: publish, subjects: in }`)
	g.responds("rejected by g: invalid subject: the option emit of the transform does not cover", "in", "")
}

func TestScheduleIsCanceledPastASchema(t *testing.T) {
	t.Parallel()
	g := startGuarded(t, "", `{ name: g, on: [publish, ingest], subjects: "s.>", `+cardSchema+` }`)
	config := jetstream.StreamConfig{Name: "S", Subjects: []string{"s.>"}, AllowMsgSchedules: true}
	stream, err := g.js.CreateStream(g.ctx, config)
	must(t, err)
	sub := natsgo.Subscribe(t, g.nc, "s.cancel")
	g.responds(`"seq":1`, "s.plan", cardValue, "Nats-Schedule", "@every 1h", "Nats-Schedule-Target", "s.due")
	cancel := []string{"Nats-Schedule-Next", "purge", "Nats-Scheduler", "s.plan"}
	g.responds("rejected by g", "s.cancel", "smuggled", cancel...)
	g.responds(`"seq":2`, "s.cancel", "", cancel...)
	if _, err := stream.GetMsg(g.ctx, 1); !errors.Is(err, jetstream.ErrMsgNotFound) {
		t.Errorf("the schedule: %v", err)
	}
	g.responds(`"seq":3`, "s.cancel", cardValue)
	natsgo.Expect(t, sub, "s.cancel", cardValue)
}

func TestKeyIsDeletedThroughAPrefixedImport(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: `jetstream { store_dir: js }
		accounts {
			A { jetstream: enabled, users: [{ user: a, password: p }], exports: [{ service: "$KV.b.>" }] }
			B { users: [{ user: b, password: p }]
				imports: [{ service: { account: A, subject: "$KV.b.>" }, to: "from.a.>" }] }
		}
		transforms: [{ name: g, on: [publish, import, export], subjects: ["$KV.b.>", "from.>"]
			driver: schema, config: { schema: { type: object } } }]`})
	ctx, cancel := context.WithTimeout(t.Context(), server.Patience)
	defer cancel()
	js, err := jetstream.New(natsgo.Connect(t, s.URL(""), nats.UserInfo("a", "p")),
		jetstream.WithDefaultTimeout(natsgo.Patience))
	must(t, err)
	_, err = js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "b"})
	must(t, err)
	g := &guarded{T: t, ctx: ctx, nc: natsgo.Connect(t, s.URL(""), nats.UserInfo("b", "p"))}
	g.responds(`"seq":1`, "from.a.k", "", "KV-Operation", "DEL")
	g.responds("rejected by g", "from.a.k", "", "KV-Operation", "PURGE", "Nats-Rollup", "all")
	g.responds("rejected by g", "from.$KV.b.k", "", "KV-Operation", "DEL")
}
