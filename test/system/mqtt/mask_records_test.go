//go:build integration

package mqtt

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestWillAndHeldMessagePassAMaskThatIsNewerThanThey(t *testing.T) {
	const wrap = `{ name: %s, driver: scripted, on: publish, subjects: a }`
	for name, c := range map[string]struct{ after, want string }{
		"added":     {fmt.Sprintf(wrap+"\n"+wrap, "first", "second"), "[[1]]"},
		"unchanged": {fmt.Sprintf(wrap, "first"), "[1]"},
		"renamed":   {fmt.Sprintf(wrap, "second"), "[1]"},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				before := fmt.Sprintf(wrap, "first")
				s, addr := startWithTransforms(t, before, "")
				live := subscribe(t, s.Connect(), "a")
				pump := Open(t, addr, 5, Connect{Will: new(at(1, "a", "1"))})
				pump.Send(Packet{Topic: "a", Payload: "1", QoS: 2, ID: 1})
				pump.Expect(PUBREC)
				s.Settings.Config = strings.Replace(s.Settings.Config, before, c.after, 1)
				s.Reload()

				pump.Send(Packet{Type: PUBREL, ID: 1})
				equal(t, "the code of PUBCOMP", pump.Expect(PUBCOMP).Code, 0)
				equal(t, "the held message", string(nextMessage(t, live).Data), c.want)
				must(t, pump.Conn.Close())
				equal(t, "the will", string(nextMessage(t, live).Data), c.want)
			})
		})
	}
}

// readRecords returns how many of a stream's two messages a client gets, and whether it may take a snapshot.
func readRecords(t *testing.T, nc *nats.Conn, stream string) (read int, hasSnapshot bool) {
	js, err := nc.JetStream()
	must(t, err)
	info, err := js.StreamInfo(stream, &nats.StreamInfoRequest{SubjectsFilter: ">"})
	must(t, err)
	for name := range info.State.Subjects {
		if _, err := js.GetLastMsg(stream, name); err == nil {
			read++
		}
	}
	chunks := subscribe(t, nc, nc.NewInbox())
	request := fmt.Appendf(nil, `{"deliver_subject": %q}`, chunks.Subject)
	_, err = nc.Request("$JS.API.STREAM.SNAPSHOT."+stream, request, testcluster.Patience)
	must(t, err)
	for {
		m := nextMessage(t, chunks)
		if len(m.Data) == 0 {
			return read, m.Header.Get("Description") == ""
		}
		_ = m.Respond(nil) // not every chunk asks for that
	}
}

func TestRecordIsHiddenOnlyIfAMessageInsideItIs(t *testing.T) {
	const users = `authorization { users: [{user: device, password: p}
		{user: reader, password: p, permissions { subscribe { deny: %q } }}] }`
	deliverMask := strings.Replace(cardMask, "on: publish", "on: deliver", 1)
	for name, c := range map[string]struct {
		transforms, deny string
		read             int
	}{
		"mask":            {deliverMask, "other", 1},
		"deny list":       {"", "orders.>", 1},
		"other mask":      {strings.Replace(deliverMask, "orders.>", "other", 1), "other", 2},
		"other deny list": {"", "$SYS.REQ.PLUGIN.>", 2},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s, addr := startWithTransforms(t, c.transforms, fmt.Sprintf(users, c.deny))
				for _, topic := range []string{"orders/new", "status"} {
					device := Open(t, addr, 5, Connect{
						ID: topic[:6], Resume: true, User: "device", Password: "p", Will: new(at(1, topic, plainOrder)),
					})
					device.Send(Packet{Topic: topic, Payload: plainOrder, QoS: 2, ID: 1})
					device.Expect(PUBREC)
				}
				for _, stream := range []string{"$MQTT_sess", "$MQTT_qos2in"} {
					read, hasSnapshot := readRecords(t, s.Connect(nats.UserInfo("reader", "p")), stream)
					equal(t, stream, []any{read, hasSnapshot}, []any{c.read, c.read == 2})
				}
			})
		})
	}
}

func TestReaderUnderAMaskGetsNoTrafficOfSessions(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		cluster := testcluster.Start(t, testcluster.Options{})
		config, addr := mqttConfig(t, "", "")
		hub := cluster.Reserve()
		leafAddr := hub.ReserveLeafAddr()
		hub.Settings = testcluster.Settings{Standalone: true, Config: config + fmt.Sprintf(`leafnodes { listen: %q }
			transforms: [%s]`, leafAddr, strings.Replace(cardMask, "on: publish", "on: deliver", 1))}
		hub.Start()
		leaf := cluster.Add(testcluster.Settings{
			Standalone: true, Config: fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s"}] }`, leafAddr),
		})
		readers := []*nats.Subscription{
			subscribe(t, hub.Connect(), "$MQTT.>"), subscribe(t, leaf.Connect(), "$MQTT.>"),
			subscribe(t, leaf.Connect(), ">"),
		}
		hub.AwaitLeafInterest(">", 1)
		device := Open(t, addr, 5, Connect{ID: "pump", Resume: true, Will: new(at(1, "orders/will", plainOrder))})
		device.Send(Packet{Topic: "orders/new", Payload: plainOrder, QoS: 2, ID: 1})
		device.Expect(PUBREC)
		natsgo.Publish(t, hub.Connect(), "$MQTT.end", "")
		for _, reader := range readers {
			for m := nextMessage(t, reader); m.Subject != "$MQTT.end"; m = nextMessage(t, reader) {
				if strings.HasPrefix(m.Subject, "$MQTT.") {
					t.Errorf("the subscription to %s gets %s", reader.Subject, m.Subject)
				}
			}
		}
	})
}

func TestHubsMaskLeavesTheRecordsOfALeafNodeAlone(t *testing.T) {
	for name, patterns := range map[string][]string{"alone": nil, "beside wide subscriptions": {"$MQTT.>", ">"}} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { testRecordsUnderHubsMask(t, patterns) })
		})
	}
}

// testRecordsUnderHubsMask has clients of the leaf node subscribe to patterns before its MQTT service starts.
func testRecordsUnderHubsMask(t *testing.T, patterns []string) {
	cluster := testcluster.Start(t, testcluster.Options{})
	hubConfig, hubAddr := mqttConfig(t, "domain: HUB", "")
	leafAddr := freeport.Addr(t)
	hub := cluster.Reserve()
	listen := hub.ReserveLeafAddr()
	widen := strings.NewReplacer("on: publish", "on: deliver", `"orders.>"`, `">", except: "$JS.>"`)
	hubConfig += fmt.Sprintf("leafnodes { listen: %q }, transforms: [%s]", listen, widen.Replace(cardMask))
	hub.Settings = testcluster.Settings{Standalone: true, Config: hubConfig}
	hub.Start()
	leaf := cluster.Add(testcluster.Settings{Standalone: true, Config: fmt.Sprintf(
		`mqtt { listen: %q, js_domain: HUB }, leafnodes { remotes: [{url: "nats://%s"}] }`, leafAddr, listen)})
	leaf.AwaitLeafs(1)
	for _, pattern := range patterns {
		subscribe(t, leaf.Connect(), pattern)
		hub.AwaitLeafInterest(pattern, 1)
	}
	session := Connect{ID: "reader", Resume: true}
	reader, _ := openWhenReady(t, func() string { return leafAddr }, 4, session)
	reader.Subscribe("orders/#", 2)
	Open(t, hubAddr, 4, Connect{}).Publish(at(2, "orders/new", plainOrder))
	p := reader.Expect(PUBLISH)
	equal(t, "the payload", p.Payload, maskedOrder)
	reader.Send(Packet{Type: PUBREC, ID: p.ID})
	reader.Expect(PUBREL)
	must(t, reader.Conn.Close())
	equal(t, "the repeated PUBREL", Open(t, leafAddr, 4, session).Expect(PUBREL).ID, p.ID)
	equal(t, "failures of the mask", hub.Log.Count("transform failed"), 0)
}
