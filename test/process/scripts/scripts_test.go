//go:build integration

package scripts

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestCheckNamesTheLineOfAMistake(t *testing.T) {
	t.Parallel()
	dir := folder(t, "server.conf", pipeline, "main.ts", "type A = 1;\nexport default (msg: A) => {\n  return 1 +;\n}")
	out, err := trellis(t, dir, "-t", "-c", "server.conf")
	if err == nil || !strings.Contains(out, `main.ts:3:13: Unexpected ";"`) {
		t.Errorf("got %v:\n%s", err, out)
	}
}

const faulty = `import { count } from "./lib";
export default function (msg: any) {
  while (msg.text() === "loop");
  return { json: { ...msg.json(), count: count(msg.json()) } };
}`

func TestAFailingMessageLeavesTheOthersAlone(t *testing.T) {
	t.Parallel()
	dir := folder(t, "main.ts", faulty, "lib.ts", "type N = number;\n\nexport const count = (o): N => o.items.length;")
	s := start(t, server.Options{Dir: dir, Config: pipeline})
	nc := natsgo.Connect(t, s.URL(""))
	sub := natsgo.Subscribe(t, nc, "orders.>")
	expectRejection(t, nc, "{}", "rejected by main: script error at lib.ts:3")
	s.WaitFor("error=script error at lib.ts:3 (details: trellis plugin quarantine 'main') ")
	expectRejection(t, nc, "loop", "rejected by main: out of fuel")

	const growth = len(`,"count":1`)
	filler := strings.Repeat("x", int(nc.MaxPayload())-len(`{"items":[""]}`)-growth)
	natsgo.Publish(t, nc, "orders.new", `{"items":["`+filler+`"]}`)
	natsgo.Expect(t, sub, "orders.new", `{"items":["`+filler+`"],"count":1}`)
}

func TestReloadUnderLoadLosesNoMessage(t *testing.T) {
	t.Parallel()
	const main = `import version from "./version"; export default (msg) => ({ text: version + " " + msg.text() })`
	dir := folder(t, "main.ts", main, "version.ts", "export default 1")
	s := start(t, server.Options{Dir: dir, Config: pipeline})
	nc := natsgo.Connect(t, s.URL(""))
	sub := natsgo.Subscribe(t, nc, "orders.>")

	stop, stopped := make(chan struct{}), make(chan error, 1)
	go func() { stopped <- exchangeUntil(stop, nc, sub) }()
	s.Write("version.ts", "export default 2")
	s.Reload(pipeline)
	s.Write("version.ts", "\nthrow new Error('broken'); export default 3")
	if line := s.Reload(pipeline); !strings.Contains(line.Text, "Error: broken at version.ts:2:") {
		t.Errorf("a broken version was reloaded: %s", line.Text)
	}
	close(stop)
	must(t, natsgo.Await(t, "the publisher's end", stopped))
	natsgo.Publish(t, nc, "orders.new", "last")
	natsgo.Expect(t, sub, "orders.new", "2 last")
}

// exchangeUntil publishes numbers in bursts, and checks that they arrive in order and never from an earlier version.
func exchangeUntil(stop <-chan struct{}, nc *nats.Conn, sub *nats.Subscription) error {
	const burst = 50
	latest := ""
	for first := 0; ; first += burst {
		for n := range burst {
			if err := nc.Publish("orders.new", []byte(strconv.Itoa(first+n))); err != nil {
				return err
			}
		}
		for n := range burst {
			m, err := sub.NextMsg(server.Patience)
			if err != nil {
				return err
			}
			version, number, _ := strings.Cut(string(m.Data), " ")
			if version < latest || number != strconv.Itoa(first+n) {
				return fmt.Errorf("got %q as message %d, after version %s", m.Data, first+n, latest)
			}
			latest = version
		}
		select {
		case <-stop:
			return nil
		default:
		}
	}
}

func TestScriptCountsAndAsks(t *testing.T) {
	t.Parallel()
	dir := folder(t, "main.ts", `export default (msg, ctx) => {
		const n = ctx.increment("orders");
		return { json: { n, price: ctx.ask("prices", { item: msg.json().item }).json() } };
	}`)
	s := start(t, server.Options{Dir: dir, Config: `transforms: [ {
		name: main, script: "main.ts", on: publish, subjects: "orders.>", timeout: 30s, limits: { timeout: 30s }
		grants: { counters: true, ask: prices }
	} ]`})
	service := natsgo.Connect(t, s.URL(""))
	_, err := service.Subscribe("prices", func(m *nats.Msg) { _ = m.Respond(m.Data) })
	must(t, err)
	natsgo.Flush(t, service)
	nc := natsgo.Connect(t, s.URL(""), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	sub := natsgo.Subscribe(t, nc, "orders.>")
	for _, payload := range []string{`{"item":"tea"}`, "not JSON", `{"item":"cup"}`} {
		must(t, nc.Publish("orders.new", []byte(payload)))
	}
	natsgo.Expect(t, sub, "orders.new", `{"n":1,"price":{"item":"tea"}}`)
	natsgo.Expect(t, sub, "orders.new", `{"n":3,"price":{"item":"cup"}}`)
}

func TestScriptRunsOnIngestAndForEachSubscriber(t *testing.T) {
	t.Parallel()
	dir := folder(t, "main.ts", `export default (m, ctx) => ({ text: m.text() + " " + ctx.hook + ctx.subscriber })`)
	s := start(t, server.Options{Dir: dir, Config: `jetstream { store_dir: state }
		authorization { users: [ { user: A, password: a }, { user: B, password: b } ] }
		transforms: [ { name: main, script: "main.ts", on: [ingest, deliver], subjects: "orders.>" } ]`})
	a := natsgo.Connect(t, s.URL("A:a"))
	ofA, ofB := natsgo.Subscribe(t, a, "orders.>"), natsgo.Subscribe(t, natsgo.Connect(t, s.URL("B:b")), "orders.>")
	js, err := a.JetStream(nats.MaxWait(server.Patience))
	must(t, err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"orders.>"}})
	must(t, err)
	_, err = js.Publish("orders.new", []byte("x"))
	must(t, err)
	natsgo.Expect(t, ofA, "orders.new", "x deliverA")
	natsgo.Expect(t, ofB, "orders.new", "x deliverB")
	stored, err := js.SubscribeSync("orders.>")
	must(t, err)
	natsgo.Expect(t, stored, "orders.new", "x ingest deliverA")
}

func TestDeployedScriptNeedsNoSources(t *testing.T) {
	t.Parallel()
	o := server.Options{Dir: t.TempDir(), Config: `jetstream { store_dir: state }, deployments { accounts: ["$G"] }`}
	s := start(t, o)
	dir := folder(t, "main.ts", faulty, "lib.ts", "\nexport const count = (o) => o.items.length;")
	out, err := trellis(t, dir, "plugin", "deploy", "-s", s.URL(""), "--on", "publish", "--subjects", "orders.>",
		"main", "main.ts")
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	s.Kill()
	nc := natsgo.Connect(t, start(t, o).URL(""))
	sub := natsgo.Subscribe(t, nc, "orders.>")
	natsgo.Publish(t, nc, "orders.new", `{"items":[1]}`)
	natsgo.Expect(t, sub, "orders.new", `{"items":[1],"count":1}`)
	expectRejection(t, nc, "{}", "rejected by $G/main: script error at lib.ts:2")
}
