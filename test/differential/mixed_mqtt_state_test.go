package differential

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/mqtt"
	"github.com/trellismq/trellis/test/natsgo"
	"github.com/trellismq/trellis/test/server"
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
