package differential

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// The spoke keeps its MQTT state in the hub's JetStream, so each program reads what the other has stored.
func TestMixedLeafResumesMQTTSessions(t *testing.T) {
	t.Parallel()
	const listener = "server_name: %s\nmqtt { listen: \"127.0.0.1:-1\", js_domain: hub }\n"
	inBothRoles(t, func(t *testing.T, first, second string) {
		config := fmt.Sprintf(listener, "hub") + "jetstream { store_dir: store, domain: hub }"
		hub, address := startHub(t, first, config, "")
		session := mqtt.Connect{ID: "device", Resume: true}
		device, publisher := mqtt.Open(t, mqtt.Addr(hub), 4, session), mqtt.Open(t, mqtt.Addr(hub), 4, mqtt.Connect{})
		device.Subscribe("a/#", 2)
		device.Send(mqtt.Packet{Topic: "b", Payload: "held", QoS: 2, ID: 7, Retain: true})
		device.Expect(mqtt.PUBREC)
		device.Disconnect()
		publisher.Publish(mqtt.Packet{Topic: "a/b", Payload: "queued", QoS: 2})
		publisher.Publish(mqtt.Packet{Topic: "r", Payload: "retained", QoS: 1, Retain: true})
		publisher.Subscribe("b", 1)

		spoke := startSpoke(t, second, fmt.Sprintf(listener, "spoke"), "nats://"+address, "")
		nc := natsgo.Connect(t, spoke.URL(""))
		for deadline := time.Now().Add(server.Patience); ; time.Sleep(10 * time.Millisecond) {
			if _, err := nc.Request("$JS.hub.API.INFO", nil, time.Second); err == nil {
				break
			} else if time.Now().After(deadline) {
				t.Fatalf("the hub's JetStream does not respond: %v", err)
			}
		}
		device = mqtt.Dial(t, mqtt.Addr(spoke), 4)
		if ack := device.Connect(session); ack.Code != 0 || !ack.Present {
			t.Fatalf("the session is not resumed: %v", ack)
		}
		device.Acknowledge(device.Receive("a/b", "queued"))
		device.Send(mqtt.Packet{Type: mqtt.PUBREL, ID: 7})
		device.Expect(mqtt.PUBCOMP)
		publisher.Receive("b", "held")
		device.Subscribe("r", 0)
		device.Receive("r", "retained")
	})
}

// keepHeldMessages is for a remote of nats-server that has its own MQTT streams. It would also send each held QoS 2
// message to the hub's stream, take the sequence of whichever answers first, and fail to delete that from its own.
const keepHeldMessages = `deny_exports: "$MQTT.qos2.in.>"`

// nats-server names a QoS 2 message by a sequence of its own domain, which repeats in the next one.
func TestMixedLeavesWithDomainsCompleteQoS2(t *testing.T) {
	t.Parallel()
	const config = "server_name: %s\nmqtt { listen: \"127.0.0.1:-1\" }\njetstream { store_dir: store, domain: %[1]s }\n"
	hub, address := startHub(t, server.Binary(t), fmt.Sprintf(config, "hub"), "")
	servers := []*server.Server{hub}
	for _, name := range []string{"one", "two"} {
		spoke := startSpoke(t, referenceBinary, fmt.Sprintf(config, name), "nats://"+address, keepHeldMessages)
		servers = append(servers, spoke)
	}
	var publishers, subscribers []*mqtt.Client
	for i, s := range servers {
		publishers = append(publishers, mqtt.Open(t, mqtt.Addr(s), 4, mqtt.Connect{ID: fmt.Sprint("publisher", i)}))
		subscribers = append(subscribers, mqtt.Open(t, mqtt.Addr(s), 4, mqtt.Connect{}))
		subscribers[i].Subscribe("q", 1)
	}
	awaitEachOther(t, servers)
	for round := range 3 {
		for _, i := range []int{1, 2, 0} {
			payload := fmt.Sprint(round, i)
			publishers[i].Publish(mqtt.Packet{Topic: "q", Payload: payload, QoS: 2, ID: uint16(1 + round/2)})
			for _, subscriber := range subscribers {
				subscriber.Acknowledge(subscriber.Receive("q", payload))
			}
		}
	}
}

// awaitEachOther waits until the interest that each server has now has reached all others.
func awaitEachOther(t *testing.T, servers []*server.Server) {
	t.Helper()
	for _, to := range servers {
		name := "sync" + nats.NewInbox()
		echo(t, natsgo.Connect(t, to.URL("")), name)
		for _, from := range servers {
			awaitResponse(t, natsgo.Connect(t, from.URL("")), name, "hello", "hello")
		}
	}
}

func TestMixedLeafKeepsMQTTPermissionsAndImports(t *testing.T) {
	t.Parallel()
	const config = "server_name: %s\nmqtt { listen: \"127.0.0.1:-1\" }\njetstream { store_dir: store, domain: %[1]s }\n"
	hub, address := startHub(t, server.Binary(t), fmt.Sprintf(config, "hub")+`no_auth_user: b
		accounts {
			A { jetstream: true, users: [{user: a, password: pw}], exports: [{stream: "t.news"}] }
			B { jetstream: true, imports: [{stream: {account: A, subject: "t.news"}}], users: [
				{user: b, password: pw}
				{user: leaf, password: pw, permissions: { publish: {deny: "t.up"}, subscribe: {deny: "t.down"} }} ] }
		}`, "")
	spoke := startSpoke(t, referenceBinary, fmt.Sprintf(config, "spoke"), "nats://leaf:pw@"+address, keepHeldMessages)
	open := func(s *server.Server) *mqtt.Client { return mqtt.Open(t, mqtt.Addr(s), 4, mqtt.Connect{}) }
	for topic, way := range map[string][2]*server.Server{"t/up": {spoke, hub}, "t/down": {hub, spoke}} {
		publisher, subscriber := open(way[0]), open(way[1])
		subscriber.Subscribe("t/+", 1)
		awaitEachOther(t, way[:])
		for qos := range byte(3) {
			publisher.Publish(mqtt.Packet{Topic: topic, Payload: "denied", QoS: qos})
			publisher.Publish(mqtt.Packet{Topic: "t/open", Payload: "allowed", QoS: qos})
			subscriber.Acknowledge(subscriber.Receive("t/open", "allowed"))
		}
		if way[1] == spoke {
			exporter := mqtt.Open(t, mqtt.Addr(hub), 4, mqtt.Connect{User: "a", Password: "pw"})
			exporter.Publish(mqtt.Packet{Topic: "t/news", Payload: "imported", QoS: 1})
			subscriber.Receive("t/news", "imported")
		}
		subscriber.Disconnect()
	}
}
