//go:build integration

package plugins

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// refuser is a transform that rejects every payload but an object with an id.
func refuser(name, options string) string {
	return fmt.Sprintf(`{ name: %s, driver: schema, %s
		config: { schema: '{"type": "object", "required": ["id"]}' } }`+"\n", name, options)
}

const missingID = "(root): required: missing property 'id'"

func expectCopy(t *testing.T, sub *nats.Subscription, from, payload, reason string) *nats.Msg {
	t.Helper()
	m := natsgo.Expect(t, sub, sub.Subject, payload)
	if m.Header.Get("Trellis-Subject") != from || !strings.HasPrefix(m.Header.Get("Trellis-Reason"), reason) {
		t.Fatalf("the copy has the header %v, want the subject %s and the reason %s", m.Header, from, reason)
	}
	return m
}

// quiet connects without printing the errors that rejections send.
func quiet(s *testcluster.Server, user string) *nats.Conn {
	return s.Connect(nats.UserInfo(user, "p"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
}

func TestRejectsToWorksOnEveryHookInTheMessagesAccount(t *testing.T) {
	t.Parallel()
	for hook, account := range map[string]string{
		"publish": "shop", "ingest": "shop", "export": "shop", "import": "desk", "deliver": "desk",
	} {
		t.Run(hook, func(t *testing.T) {
			t.Parallel()
			s := startInProcess(t, `accounts {
				SHOP { jetstream: enabled, users: [{user: shop, password: p}], exports: [{stream: "orders.>"}] }
				DESK { users: [{user: desk, password: p}], imports: [{stream: {account: SHOP, subject: "orders.>"}}] }
			}
			transforms: [`+refuser("valid", fmt.Sprintf(`on: %s, subjects: "orders.>", rejects_to: dead`, hook))+"]")
			clients := map[string]*nats.Conn{"shop": quiet(s, "shop"), "desk": quiet(s, "desk")}
			shop := clients["shop"]
			createStream(t, shop, "ORDERS", "orders.>")
			orders := natsgo.Subscribe(t, clients["desk"], "orders.>")
			dead := natsgo.Subscribe(t, clients[account], "dead")
			sent := nats.Header{"Trace": {"a", "b"}, "Nats-Msg-Id": {"1"}, "trellis-reason": {"forged"}}
			if err := shop.PublishMsg(&nats.Msg{Subject: "orders.new", Header: sent, Data: []byte("{}")}); err != nil {
				t.Fatal(err)
			}
			natsgo.Publish(t, shop, "orders.ok", `{"id": 1}`)
			natsgo.Publish(t, shop, "orders.last", "x")
			got := expectCopy(t, dead, "orders.new", "{}", missingID).Header
			if len(got) != 4 || len(got.Values("Trace")) != 2 || got.Get("Trellis-Transform") != "valid" {
				t.Errorf("the copy has the header %v", got)
			}
			expectCopy(t, dead, "orders.last", "x", "not JSON")
			if hook != "ingest" {
				natsgo.Expect(t, orders, "orders.ok", `{"id": 1}`)
			}
		})
	}
}

func createStream(t *testing.T, nc *nats.Conn, name, subject string) {
	t.Helper()
	config := fmt.Appendf(nil, `{"name": %q, "subjects": [%q], "storage": "memory"}`, name, subject)
	m, err := nc.Request("$JS.API.STREAM.CREATE."+name, config, natsgo.Patience)
	if err != nil || strings.Contains(string(m.Data), `"error"`) {
		t.Fatalf("%+v, %v", m, err)
	}
}

func TestRejectsToCopiesFailuresAndMQTTMessages(t *testing.T) {
	t.Parallel()
	addr := freeport.Addr(t)
	s := startInProcess(t, fmt.Sprintf(`mqtt { listen: %q }
		transforms: [ { name: hot, driver: rule, on: publish, subjects: "t.>", rejects_to: dead
			config: { rules: [ { when: "json.celsius > 90", reject: "too hot" } ] } } ]`, addr))
	dead := natsgo.Subscribe(t, s.Connect(), "dead")
	device := mqtt.Open(t, addr, 5, mqtt.Connect{})
	for qos := range byte(3) {
		device.Publish(mqtt.Packet{Topic: "t/1", QoS: qos, Payload: `{"celsius": 95}`})
		device.Publish(mqtt.Packet{Topic: "t/2", QoS: qos, Payload: `{}`})
		expectCopy(t, dead, "t.1", `{"celsius": 95}`, "too hot")
		expectCopy(t, dead, "t.2", `{}`, "rule 1: when: no such key: celsius")
	}
}

// Account A copies to "dead", which B imports, and B copies to "other", which A imports.
func TestRejectsToCannotLoop(t *testing.T) {
	t.Parallel()
	const launder = `{ name: launder, driver: rule, on: import, accounts: B, subjects: dead, emit: ">"
		config: { rules: [ { subject: '"in"', remove_headers: Trellis-Transform } ] } }` + "\n"
	inA := refuser("a", `on: publish, accounts: A, subjects: ">", rejects_to: dead`)
	inB := refuser("b", `on: [publish, deliver], accounts: B, subjects: ">", rejects_to: other`)
	for name, transforms := range map[string]string{
		"own subject": inB +
			refuser("a", `on: [publish, deliver], accounts: A, subjects: [in, dead], rejects_to: dead`),
		"each other":           inA + inB,
		"renamed and stripped": inA + launder + inB,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startInProcess(t, `accounts {
				A { users: [{user: a, password: p}], exports: [{stream: dead}]
					imports: [{stream: {account: B, subject: other}}] }
				B { users: [{user: b, password: p}], exports: [{stream: other}]
					imports: [{stream: {account: A, subject: dead}}] }
			}
			transforms: [`+transforms+"]")
			a, b := quiet(s, "a"), quiet(s, "b")
			natsgo.Subscribe(t, b, "dead")
			dead := natsgo.Subscribe(t, a, "dead")
			second := natsgo.Subscribe(t, a, "other")
			for i := range 50 {
				natsgo.Publish(t, a, "in", fmt.Sprint(i))
				expectCopy(t, dead, "in", fmt.Sprint(i), "(root): type")
			}
			// Copies are published in order, so this one follows any that B has made of those of A.
			natsgo.Publish(t, b, "last", "{}")
			expectCopy(t, second, "last", "{}", missingID)
		})
	}
}

func TestRejectsToCrossesALeafNodeOnce(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, testcluster.Options{})
	hub := c.Reserve()
	address := hub.ReserveLeafAddr()
	hub.Settings = testcluster.Settings{Standalone: true, Config: fmt.Sprintf(
		`leafnodes { listen: %q, authorization { timeout: "1h" } }, transforms: [%s]`,
		address, refuser("hub", `on: publish, subjects: [in, dead.leaf], rejects_to: dead.hub`))}
	hub.Start()
	t.Cleanup(hub.Stop)
	leaf := c.Add(testcluster.Settings{Standalone: true, Config: fmt.Sprintf(
		`leafnodes { remotes: [{ url: "nats://%s", first_info_timeout: "30s" }] }, transforms: [%s]`,
		address, refuser("leaf", `on: publish, subjects: in, rejects_to: dead.leaf`))})
	atHub, atLeaf := quiet(hub, ""), quiet(leaf, "")
	fromHub := natsgo.Subscribe(t, atHub, "dead.hub")
	arrived := natsgo.Subscribe(t, atHub, "arrived")
	natsgo.Subscribe(t, atHub, "dead.leaf")
	leaf.AwaitLeafInterest("dead.leaf", 1)
	leaf.AwaitLeafInterest("arrived", 1)
	fromLeaf := natsgo.Subscribe(t, atLeaf, "dead.leaf")

	natsgo.Publish(t, atLeaf, "in", "{}")
	copied := expectCopy(t, fromLeaf, "in", "{}", missingID)
	natsgo.Publish(t, atLeaf, "arrived", "")
	natsgo.Expect(t, arrived, "arrived", "")
	// The hub has rejected the leaf's copy without copying it. A client that publishes a copy again gets a new one.
	if err := atHub.PublishMsg(&nats.Msg{Subject: "in", Header: copied.Header, Data: []byte("[]")}); err != nil {
		t.Fatal(err)
	}
	if got := expectCopy(t, fromHub, "in", "[]", "(root): type").Header; got.Get("Trellis-Transform") != "hub" {
		t.Errorf("the copy has the header %v", got)
	}
}

func TestRejectsToReachesOtherServersCompletelyAndInOrder(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, testcluster.Options{Servers: 2,
		Config: "transforms: [" + refuser("valid", `on: publish, subjects: ">", rejects_to: dead`) + "]"})
	dead := natsgo.Subscribe(t, c.Servers[1].Connect(), "dead")
	c.Servers[0].AwaitInterest("$G", "dead", 1)
	publisher := quiet(c.Servers[0], "")
	payloads := []string{strings.Repeat("x", int(publisher.MaxPayload()))}
	for i := range 2000 {
		payloads = append(payloads, fmt.Sprint(i))
	}
	for _, payload := range payloads {
		if err := publisher.Publish("in", []byte(payload)); err != nil {
			t.Fatal(err)
		}
	}
	for _, payload := range payloads {
		expectCopy(t, dead, "in", payload, "")
	}
}

func TestARejectionStillQuotesTheMissingProperty(t *testing.T) {
	t.Parallel()
	s := startInProcess(t, "transforms: ["+refuser("valid", "on: publish, subjects: orders")+"]")
	reply, err := s.Connect().Request("orders", []byte("{}"), natsgo.Patience)
	if err != nil {
		t.Fatal(err)
	}
	if got := reply.Header.Get("Description"); got != "rejected by valid: "+missingID {
		t.Errorf("a request gets %q", got)
	}
	publisher := quiet(s, "")
	natsgo.Publish(t, publisher, "orders", "{}")
	if err := publisher.Flush(); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(publisher.LastError()); !strings.HasSuffix(got, "missing property `id`") {
		t.Errorf("a publisher gets %q", got)
	}
}
