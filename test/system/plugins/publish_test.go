//go:build integration

package plugins

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/plugins/kitcheck"
	"github.com/trellismq/trellis/test/system/plugins/probe"
	"github.com/trellismq/trellis/wasm/script/bundler"
)

func sender(name, hooks, grants string) string {
	return fmt.Sprintf(`{ name: %s, driver: probe, on: %s, subjects: "send.>", grants { %s } }`+"\n",
		name, hooks, grants)
}

func orderOf(t *testing.T, messages ...probe.Message) []byte {
	payload, err := json.Marshal(probe.Order{Publish: messages})
	must(t, err)
	return payload
}

// expectNothingElse orders one more publication, which must be the next message.
func expectNothingElse(t *testing.T, nc *nats.Conn, sub *nats.Subscription) {
	t.Helper()
	must(t, nc.Publish("send.last", orderOf(t, probe.Message{Subject: "out.last"})))
	natsgo.Expect(t, sub, "out.last", "")
}

func TestInvalidPublicationFailsItsMessageAndSendsNothing(t *testing.T) {
	t.Parallel()
	s := startSingle(t, kitcheck.Accounts+"max_payload: 256KB\ntransforms: ["+
		sender("wide", "publish", `publish: ["out.>", "$JS.>", "$SYS.>", "$MQTT.>", "_R_.>"]`)+"]")
	nc := patientClient(t, s.URL(), "ann")
	out := natsgo.Subscribe(t, nc, "out.>")
	valid := probe.Message{Subject: "out.a"}
	withHeader := func(name, value string) []probe.Message {
		return []probe.Message{{Subject: "out.a", Headers: map[string]string{name: value}}}
	}
	for name, messages := range map[string][]probe.Message{
		"not granted": {{Subject: "other"}}, "inbox": {{Subject: "_INBOX.x"}}, "wildcard": {{Subject: "out.*"}},
		"blank": {{Subject: "out.a b"}}, "API": {{Subject: "$JS.API.STREAM.PURGE.S"}},
		"system": {{Subject: "$SYS.REQ.USER.INFO"}}, "MQTT": {{Subject: "$MQTT.rmsgs.x"}},
		"response": {{Subject: "_R_.x"}}, "QoS": {{Subject: "out.a", QoS: 2}}, "header": withHeader("a b", "c"),
		"schedule target": withHeader("Nats-Schedule-Target", "other"),
		"schedule source": withHeader("Nats-Schedule-Source", "out.a"),
		"too many":        slices.Repeat([]probe.Message{valid}, 1023),
	} {
		order := orderOf(t, append([]probe.Message{valid}, messages...)...)
		response, err := nc.Request("send.x", order, natsgo.Patience)
		if err != nil || !strings.HasPrefix(response.Header.Get("Description"), "rejected by wide") {
			t.Errorf("%s: got %v, %v", name, response, err)
		}
	}
	expectNothingElse(t, nc, out)
}

func TestPublicationNeedsItsGrant(t *testing.T) {
	t.Parallel()
	s := startSingle(t, kitcheck.Accounts+"transforms: ["+sender("asks", "publish", `ask: ">"`)+"]")
	response, err := patientClient(t, s.URL(), "ann").
		Request("send.x", orderOf(t, probe.Message{Subject: "out.a"}), natsgo.Patience)
	must(t, err)
	if got := response.Header.Get("Description"); got != "rejected by asks: invalid publication" {
		t.Errorf("got %q", got)
	}
}

func TestPublicationCannotSpeakForTheServer(t *testing.T) {
	t.Parallel()
	s := startSingle(t, kitcheck.Accounts+"transforms: ["+sender("own", "publish", `publish: "out.>"`)+"]")
	nc := connect(t, s.URL(), "ann")
	out := natsgo.Subscribe(t, nc, "out.>")
	order := orderOf(t, probe.Message{Subject: "out.a", Headers: map[string]string{
		"Key": "value", "nats-request-info": "{}", "Trellis-Origin": "x", "Trellis-Published-By": "other",
		"Trellis-Transform": "other", "Nats-Trace-Dest": "x", "Nmqtt-Pub": "1",
	}})
	must(t, nc.PublishMsg(&nats.Msg{Subject: "send.x", Reply: "back", Header: nats.Header{"Own": {"1"}}, Data: order}))
	m := next(t, out)
	if got := fmt.Sprint(m.Header); got != "map[Key:[value] Trellis-Published-By:[own]]" || m.Reply != "" {
		t.Errorf("got the header %s and the reply subject %q", got, m.Reply)
	}
}

// The publication is an order itself. It passes all hooks of the hub and of the leaf node, a stream that republishes
// it, and a transform that replaces its headers.
func TestPublicationsCannotLoop(t *testing.T) {
	t.Parallel()
	const grants = `publish: ["send.>", "out.>"]`
	const launder = `{ name: launder, driver: rule, on: [publish, deliver, ingest], subjects: "send.>"
		config: { rules: [ { remove_headers: Trellis-Published-By } ] } }` + "\n"
	hub, leaf := startLinkedPair(t,
		kitcheck.Accounts+jetStream(t)+"transforms: ["+launder+sender("hub", "[publish, deliver, ingest]", grants)+"]",
		"transforms: ["+launder+sender("leaf", "[publish, deliver]", grants)+"]")
	near, far := connect(t, hub.URL(), "ann"), connect(t, leaf.URL(), "ann")
	js, err := near.JetStream(nats.MaxWait(testcluster.Patience))
	must(t, err)
	_, err = js.AddStream(&nats.StreamConfig{
		Name: "S", Subjects: []string{"send.again"},
		RePublish: &nats.RePublish{Source: "send.again", Destination: "send.copy"},
	})
	must(t, err)
	out := natsgo.Subscribe(t, near, "out.>")
	copies := []*nats.Subscription{natsgo.Subscribe(t, near, "send.copy"), natsgo.Subscribe(t, far, "send.copy")}
	hub.AwaitLeafInterest("send.copy", 1)
	leaf.AwaitLeafInterest("out.>", 1)
	again := probe.Message{Subject: "send.again", Payload: string(orderOf(t, probe.Message{Subject: "out.loop"}))}
	must(t, near.Publish("send.first", orderOf(t, again)))
	for _, sub := range copies {
		natsgo.Expect(t, sub, "send.copy", again.Payload)
	}
	expectNothingElse(t, near, out)
	expectNothingElse(t, far, out)
}

func TestTraceShowsPublicationsAndSendsThemOnlyWithItsMessage(t *testing.T) {
	t.Parallel()
	for _, hook := range []string{"publish", "deliver"} {
		s := startSingle(t, kitcheck.Accounts+"transforms: ["+sender("audit", hook, `publish: "out.>"`)+"]")
		nc := connect(t, s.URL(), "ann")
		natsgo.Subscribe(t, nc, "send.>")
		out, traces := natsgo.Subscribe(t, nc, "out.>"), natsgo.Subscribe(t, nc, "traces")
		for _, only := range []string{"true", "false"} {
			order := string(orderOf(t, probe.Message{Subject: "out.a", Payload: only}))
			must(t, nc.PublishMsg(withHeaders("send.x", order, "Nats-Trace-Dest", "traces", "Nats-Trace-Only", only)))
			if trace := next(t, traces).Data; !strings.Contains(string(trace), "unchanged, publishes 1") {
				t.Errorf("on %s, the trace is %s", hook, trace)
			}
		}
		natsgo.Expect(t, out, "out.a", "false")
	}
}

// The publications have more bytes than their queue and the stream's inbox hold together.
func TestBurstOfPublicationsIsStoredWhole(t *testing.T) {
	t.Parallel()
	const count, size = 1500, 64 << 10
	s := startSingle(t, kitcheck.Accounts+jetStream(t)+`transforms: [{ name: audit, on: publish, subjects: "in", `+
		scriptOf(t, `const body = new Uint8Array(`+strconv.Itoa(size)+`);
			export default (msg, ctx) => ctx.publish("out", body, { headers: { N: msg.text() } })`)+
		`, grants { publish: out } }]`)
	nc := connect(t, s.URL(), "ann")
	js, err := nc.JetStream(nats.MaxWait(testcluster.Patience))
	must(t, err)
	_, err = js.AddStream(&nats.StreamConfig{
		Name: "S", Subjects: []string{"out"}, MaxMsgs: 1, Storage: nats.MemoryStorage,
	})
	must(t, err)
	for n := range count {
		must(t, nc.Publish("in", []byte(strconv.Itoa(n+1))))
	}
	for stored := uint64(100); stored <= count; stored += 100 { // on a busy machine, the whole outlasts one wait
		poll.Until(t, func() error {
			info, err := js.StreamInfo("S")
			if err == nil && info.State.LastSeq < stored {
				return fmt.Errorf("the stream has got %d messages", info.State.LastSeq)
			}
			return err
		})
	}
	last, err := js.GetMsg("S", count)
	must(t, err)
	if last.Header.Get("N") != strconv.Itoa(count) {
		t.Fatalf("the last message has the header %v", last.Header)
	}
}

func scriptOf(t *testing.T, source string) string {
	runtimes.LargeGuest(t)
	path := filepath.Join(t.TempDir(), "script.js")
	must(t, os.WriteFile(path, []byte(source), 0o600))
	return fmt.Sprintf("script: %q", path) + wasmLimits
}

func TestAuditOfABucketLeavesItsUpdatesAlone(t *testing.T) {
	t.Parallel()
	for name, source := range map[string]string{
		"publish": `ctx.publish("audit", msg.headers.get("KV-Operation") ?? "PUT")`,
		"split":   `[{ subject: "audit", text: "PUT" }, msg]`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSingle(t, kitcheck.Accounts+jetStream(t)+`transforms: [{ name: audit, on: publish, `+
				scriptOf(t, "export default (msg, ctx) => "+source)+
				`, subjects: "$KV.b.>", emit: [audit, "$KV.b.>"], grants { publish: audit } }]`)
			nc := connect(t, s.URL(), "ann")
			createStream(t, nc, "AUDIT", "audit")
			_, err := nc.Request("audit", nil, natsgo.Patience) // the streams' sequences now differ
			must(t, err)
			audit := natsgo.Subscribe(t, nc, "audit")
			js, err := nc.JetStream(nats.MaxWait(testcluster.Patience))
			must(t, err)
			bucket, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "b"})
			must(t, err)
			for last := range uint64(3) {
				revision, err := bucket.Update("key", []byte("value"), last)
				if err != nil || revision != last+1 {
					t.Fatalf("the update of revision %d gives %d, %v", last, revision, err)
				}
				natsgo.Expect(t, audit, "audit", "PUT")
			}
			if _, err := bucket.Update("key", []byte("stale"), 1); err == nil {
				t.Error("a stale update is stored")
			}
			if name == "publish" {
				natsgo.Expect(t, audit, "audit", "PUT")
				must(t, bucket.Delete("key"))
				natsgo.Expect(t, audit, "audit", "DEL")
			}
		})
	}
}

func TestStreamThatAnswersAPartOfARequestIsLoggedOnce(t *testing.T) {
	t.Parallel()
	s := startInProcess(t, splitOn("publish", "publish"))
	nc := s.Connect()
	createStream(t, nc, "AUDIT", "g.svcaudit")
	natsgo.Subscribe(t, nc, "g.svc")
	for range 2 {
		_, err := nc.Request("g.svc", []byte("question @audit"), natsgo.Patience)
		must(t, err)
	}
	if n := s.Log.Count(`stream "AUDIT" answers a part`); n != 1 {
		t.Errorf("%d warnings in %q", n, s.Log.Lines())
	}
}

func TestTooManyCountedNamesFailNoMessage(t *testing.T) {
	t.Parallel()
	s := startSingle(t, kitcheck.Accounts+`transforms: [{ name: topics, on: publish, subjects: "in", `+
		scriptOf(t, `export default (msg, ctx) => ctx.count("topic_" + msg.text())`)+`, grants { metrics: true } }]`)
	nc := connect(t, s.URL(), "ann")
	in := natsgo.Subscribe(t, nc, "in")
	for n := range 110 {
		natsgo.Publish(t, nc, "in", strconv.Itoa(n))
		natsgo.Expect(t, in, "in", strconv.Itoa(n))
	}
	if n := s.Log.Count("counts too many names"); n != 1 {
		t.Errorf("%d warnings in %q", n, s.Log.Lines())
	}
}

func TestTenantsPublicationsAreBoundedAndPassTheOperatorsTransforms(t *testing.T) {
	t.Parallel()
	runtimes.LargeGuest(t)
	s := startSingle(t, kitcheck.Accounts+jetStream(t)+`
		budgets { max_cpu: 10000 }
		deployments { accounts: [A, B], max_grants { publish: ["out.>"] }, rollback_window: 0s }
		transforms: [{ name: stamp, driver: rule, on: publish, subjects: "out.>"
			config: { rules: [{ payload: '"stamped"' }] } }]`)
	script, err := bundler.Build("testdata/send.js")
	must(t, err)
	deploy := func(nc *nats.Conn, granted string) error {
		request := api.DeployRequest{Name: "own", Kind: api.Script}
		options := `{"on": ["publish", "deliver"], "subjects": "send.>", "grants": {"publish": [%q]}}`
		must(t, json.Unmarshal(fmt.Appendf(nil, options, granted), &request.Options))
		_, err := client.New(nc).Deploy(t.Context(), request, script)
		return err
	}
	ann, bob := connect(t, s.URL(), "ann"), connect(t, s.URL(), "bob")
	if err := deploy(ann, ">"); err == nil || !strings.Contains(err.Error(), "the grant publish > exceeds max_grants") {
		t.Errorf("a grant of all subjects: %v", err)
	}
	outs := map[*nats.Conn]*nats.Subscription{
		ann: natsgo.Subscribe(t, ann, "out.>"), bob: natsgo.Subscribe(t, bob, "out.>"),
	}
	for nc, name := range map[*nats.Conn]string{ann: "A", bob: "B"} {
		must(t, deploy(nc, "out.>"))
		traces, in := natsgo.Subscribe(t, nc, "traces"), natsgo.Subscribe(t, nc, "send.>")
		traced := string(orderOf(t, probe.Message{Subject: "out.traced"}))
		must(t, nc.PublishMsg(withHeaders("send.x", traced, "Nats-Trace-Dest", "traces", "Nats-Trace-Only", "true")))
		next(t, traces)
		must(t, nc.Publish("send.x", orderOf(t, probe.Message{Subject: "out." + name})))
		next(t, in)
		for range 2 { // one for each hook
			m := natsgo.Expect(t, outs[nc], "out."+name, "stamped")
			if got := m.Header.Get("Trellis-Published-By"); got != name+"/own" {
				t.Errorf("the publication comes from %q", got)
			}
		}
	}
}
