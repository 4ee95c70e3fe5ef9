//go:build integration

package plugins

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/mqtt"
	"github.com/trellismq/trellis/test/system/plugins/kitcheck"
	"github.com/trellismq/trellis/test/system/plugins/probe"
)

func auditOn(hooks string) string {
	return "transforms: [" + sender("audit", hooks, `publish: "out.>"`) + "]\n"
}

func noteOrder(t *testing.T, text string) string {
	return string(orderOf(t, probe.Message{Subject: "out.a", Payload: text}))
}

func mqttAt(addr, options string) string {
	return fmt.Sprintf("\n"+`mqtt { listen: %q, js_api_timeout: "1m", %s }`+"\n", addr, options)
}

func connectDevice(t *testing.T, addr string, c mqtt.Connect) (device *mqtt.Client) {
	c.User = "ann"
	c.Password = "pw"
	poll.Until(t, func() error {
		device = mqtt.Dial(t, addr, 5)
		if ack := device.Connect(c); ack.Code != 0 {
			return fmt.Errorf("CONNACK has the code %d", ack.Code)
		}
		return nil
	})
	return device
}

func TestPublicationsAboutAWillAreSentWithIt(t *testing.T) {
	t.Parallel()
	const leaveWithWill = 0x04
	addr := freeport.Addr(t)
	s := startSingle(t, kitcheck.Accounts+jetStream(t)+mqttAt(addr, "")+auditOn("publish"))
	nc := connect(t, s.URL(), "ann")
	out := natsgo.Subscribe(t, nc, "out.>")
	withWill := func(id, order string, delay uint32) *mqtt.Client {
		will := mqtt.Packet{Topic: "send/will", Payload: order, Props: mqtt.Properties{WillDelayInterval: &delay}}
		device := connectDevice(t, addr, mqtt.Connect{
			ID: id, Will: &will, Props: mqtt.Properties{SessionExpiryInterval: new(uint32(7200))},
		})
		expectNothingElse(t, nc, out)
		return device
	}
	withWill("clean", noteOrder(t, "clean"), 0).Disconnect()

	withWill("lost", noteOrder(t, "lost"), 0).Send(mqtt.Packet{Type: mqtt.DISCONNECT, Code: leaveWithWill})
	natsgo.Expect(t, out, "out.a", "lost")

	const drop = `{"verdict": "drop", "publish": [{"subject": "out.a", "payload": "dropped"}]}`
	withWill("dropped", drop, 0).Send(mqtt.Packet{Type: mqtt.DISCONNECT, Code: leaveWithWill})
	natsgo.Expect(t, out, "out.a", "dropped")

	withWill("delayed", noteOrder(t, "delayed"), 3600)
	s.Stop()
	s.Start()
	nc = connect(t, s.URL(), "ann")
	out = natsgo.Subscribe(t, nc, "out.>")
	connectDevice(t, addr, mqtt.Connect{ID: "delayed"}) // a clean start ends the session, and so the delay
	natsgo.Expect(t, out, "out.a", "delayed")
	expectNothingElse(t, nc, out)
}

func TestPublicationThatALeafNodeRepublishesCausesNoOther(t *testing.T) {
	t.Parallel()
	const grants = `publish: ["back", "out.>"]`
	hub, leaf := startLinkedPair(t, kitcheck.Accounts+"transforms: ["+sender("hub", "publish", grants)+"]", jetStream(t))
	near := connect(t, hub.URL(), "ann")
	js, err := connect(t, leaf.URL(), "ann").JetStream(nats.MaxWait(testcluster.Patience))
	must(t, err)
	_, err = js.AddStream(&nats.StreamConfig{
		Name: "S", Subjects: []string{"back"}, RePublish: &nats.RePublish{Source: "back", Destination: "send.copy"},
	})
	must(t, err)
	out, copies := natsgo.Subscribe(t, near, "out.>"), natsgo.Subscribe(t, near, "send.copy")
	hub.AwaitLeafInterest("back", 1)
	leaf.AwaitLeafInterest("send.copy", 1)
	must(t, near.Publish("send.first", orderOf(t, probe.Message{Subject: "back", Payload: noteOrder(t, "loop")})))
	next(t, copies)
	expectNothingElse(t, near, out)
}

func TestMQTTMessageFromALeafNodeCausesItsPublicationsOnce(t *testing.T) {
	t.Parallel()
	hubAddr, leafAddr := freeport.Addr(t), freeport.Addr(t)
	store := fmt.Sprintf("jetstream { store_dir: %q, domain: HUB }\n", t.TempDir())
	hub, leaf := startLinkedPair(t, kitcheck.Accounts+store+mqttAt(hubAddr, "")+auditOn("publish"),
		mqttAt(leafAddr, "js_domain: HUB"))
	connectDevice(t, hubAddr, mqtt.Connect{ID: "first"})
	device := connectDevice(t, leafAddr, mqtt.Connect{ID: "device"})
	nc := connect(t, hub.URL(), "ann")
	out := natsgo.Subscribe(t, nc, "out.>")
	for _, interest := range []string{"copies", "live too"} {
		if interest == "live too" {
			natsgo.Subscribe(t, nc, "send.x")
			leaf.AwaitLeafInterest("send.x", 1)
		}
		order := noteOrder(t, interest)
		for _, retain := range []bool{false, false, true} {
			device.Publish(mqtt.Packet{Topic: "send/x", Payload: order, QoS: 1, Retain: retain})
			natsgo.Expect(t, out, "out.a", interest)
		}
		device.Publish(mqtt.Packet{Topic: "send/y", Payload: noteOrder(t, "end"), QoS: 1})
		natsgo.Expect(t, out, "out.a", "end")
	}
}

func TestPublicationsCannotLoopThroughARequest(t *testing.T) {
	t.Parallel()
	s := startSingle(t, kitcheck.Accounts+"transforms: ["+sender("audit", "publish", `publish: ["call.ask", "out.>"]`)+
		`{ name: asks, driver: probe, on: deliver, subjects: "call.ask", grants { ask: svc }, timeout: "1m" }
		{ name: all, on: [publish, deliver], subjects: [svc, "_INBOX.>"], grants { publish: "out.>" }, `+
		scriptOf(t, `export default (msg, ctx) => ctx.publish("out.a", msg.text())`)+"}]")
	nc, service := connect(t, s.URL(), "ann"), connect(t, s.URL(), "ann")
	asked, out := natsgo.Subscribe(t, nc, "call.ask"), natsgo.Subscribe(t, nc, "out.>")
	requests := natsgo.Subscribe(t, service, "svc")
	answer := func() {
		must(t, next(t, requests).Respond([]byte("answer")))
		natsgo.Expect(t, asked, "call.ask", "answer")
	}
	must(t, nc.Publish("send.x", orderOf(t, probe.Message{Subject: "call.ask", Payload: "svc"})))
	answer()
	expectNothingElse(t, nc, out)

	must(t, nc.Publish("call.ask", []byte("svc"))) // a request about a client's message is like any other
	answer()
	natsgo.Expect(t, out, "out.a", "question")
	natsgo.Expect(t, out, "out.a", "answer")
}

func TestShutdownStoresThePublicationsAboutAcceptedMessages(t *testing.T) {
	t.Parallel()
	const messages, each = 50, 200
	for _, hook := range []string{"publish", "ingest"} {
		s := startSingle(t, kitcheck.Accounts+jetStream(t)+auditOn(hook))
		nc := connect(t, s.URL(), "ann")
		createStream(t, nc, "IN", "send.>")
		js, err := nc.JetStream(nats.MaxWait(testcluster.Patience))
		must(t, err)
		_, err = js.AddStream(&nats.StreamConfig{Name: "OUT", Subjects: []string{"out.>"}})
		must(t, err)
		note := probe.Message{Subject: "out.a", Payload: strings.Repeat("x", 100)}
		order := orderOf(t, slices.Repeat([]probe.Message{note}, each)...)
		for range messages {
			must(t, nc.Publish("send.x", order))
		}
		must(t, nc.FlushTimeout(testcluster.Patience))
		s.Stop()
		s.Start()
		js, err = connect(t, s.URL(), "ann").JetStream(nats.MaxWait(testcluster.Patience))
		must(t, err)
		info, err := js.StreamInfo("OUT")
		must(t, err)
		if info.State.Msgs != messages*each {
			t.Errorf("on %s, %d of %d publications are stored", hook, info.State.Msgs, messages*each)
		}
	}
}
