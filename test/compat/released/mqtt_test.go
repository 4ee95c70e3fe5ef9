//go:build integration

package released

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/trellismq/trellis/test/compat/released/archive"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// firstMQTTFormat is the first format that has an MQTT fixture.
const firstMQTTFormat = 4

const mqttConfig = `server_name: fixture
jetstream { store_dir: state }
storage { main { ` + fileSettings + ` } }
mqtt { listen: "127.0.0.1:-1", ack_wait: "1h" }
`

// The session has plainFilters filters with QoS 1. The first 64 are in its record, and the others fill two pages.
const plainFilters = 400

// subscriptionID belongs to the filter "exact/#".
const subscriptionID = 7

func mqttFixturePath(format string) string { return archive.Path(format, "mqtt", clean) }

func plainTopic(n int) string { return fmt.Sprint("plain/", n) }

// openSession connects the persistent session, and checks whether it was present.
func openSession(t *testing.T, s *server.Server, present bool) *mqtt.Client {
	t.Helper()
	c := mqtt.Dial(t, mqtt.Addr(s), 5)
	forever := mqtt.Properties{SessionExpiryInterval: new(uint32(0xFFFFFFFF))}
	ack := c.Connect(mqtt.Connect{ID: "device", Resume: true, Props: forever})
	if ack.Code != 0 || ack.Present != present {
		t.Fatalf("received %v, want the session to be present: %v", ack, present)
	}
	return c
}

func openPublisher(t *testing.T, s *server.Server) *mqtt.Client {
	t.Helper()
	return mqtt.Open(t, mqtt.Addr(s), 5, mqtt.Connect{})
}

// receive returns the next message, which must have the topic, the payload and the QoS.
func receive(t *testing.T, c *mqtt.Client, topic, payload string, qos byte) mqtt.Packet {
	t.Helper()
	p := c.Receive(topic, payload)
	if p.QoS != qos {
		t.Fatalf("received %v, want QoS %d", p, qos)
	}
	return p
}

// writeMQTTFixture leaves a retained message, and a session that has filters of each QoS in pages, a shared
// subscription, an unacknowledged delivery, a waiting message, and a QoS 2 message of its own without a PUBREL.
func writeMQTTFixture(t *testing.T, format string) {
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "server.conf"), []byte(mqttConfig), 0o600))
	s := startIn(t, dir)
	c, pub := openSession(t, s, false), openPublisher(t, s)
	var filters []mqtt.Filter
	for n := range plainFilters {
		filters = append(filters, mqtt.Filter{Topic: plainTopic(n), QoS: 1})
	}
	if codes := c.SubscribeAll(filters...); !slices.Equal(codes, slices.Repeat([]byte{1}, plainFilters)) {
		t.Fatalf("SUBACK has the codes %x", codes)
	}
	c.Subscribe("lowered", 1)
	c.Subscribe("lowered", 0) // it stays in its page
	c.Subscribe("$share/g/jobs", 1)
	c.Send(mqtt.Packet{
		Type: mqtt.SUBSCRIBE, ID: c.NextID(), Filters: []mqtt.Filter{{Topic: "exact/#", QoS: 2}},
		Props: mqtt.Properties{SubscriptionIdentifier: new(subscriptionID)},
	})
	c.Expect(mqtt.SUBACK)
	c.Send(mqtt.Packet{Topic: "held", Payload: "unreleased", QoS: 2, ID: 9})
	c.Expect(mqtt.PUBREC)
	pub.Publish(mqtt.Packet{Topic: plainTopic(100), Payload: "open", QoS: 1})
	receive(t, c, plainTopic(100), "open", 1)
	c.Disconnect()
	pub.Publish(mqtt.Packet{Topic: plainTopic(101), Payload: "waiting", QoS: 1})
	pub.Publish(mqtt.Packet{Topic: "kept", Payload: "retained", QoS: 1, Retain: true})
	pub.Disconnect()
	if code := s.Stop(); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, s.Stderr())
	}
	archive.Pack(t, dir, mqttFixturePath(format))
}

// checkMQTTFixture resumes the session, changes a page, and checks the filters again after a restart.
func checkMQTTFixture(t *testing.T, format string) {
	dir := archive.Unpack(t, mqttFixturePath(format))
	s := startIn(t, dir)
	c, other := openSession(t, s, true), openPublisher(t, s)
	open := receive(t, c, plainTopic(100), "open", 1)
	if open.ID != 1 || !open.Dup {
		t.Errorf("received %v, want a repetition under the identifier 1", open)
	}
	waiting := receive(t, c, plainTopic(101), "waiting", 1)
	c.Acknowledge(open)
	c.Acknowledge(waiting)

	other.Subscribe("held", 0)
	c.Send(mqtt.Packet{Type: mqtt.PUBREL, ID: 9})
	c.Expect(mqtt.PUBCOMP)
	other.Receive("held", "unreleased")
	other.Subscribe("kept", 0)
	other.Receive("kept", "retained")

	checkFilters(t, c, other)
	if codes := c.Unsubscribe(plainTopic(100)); !slices.Equal(codes, []byte{0}) {
		t.Errorf("UNSUBACK has the codes %x", codes)
	}
	c.Disconnect()
	s.Stop()

	s = startIn(t, dir)
	c, other = openSession(t, s, true), openPublisher(t, s)
	other.Publish(mqtt.Packet{Topic: plainTopic(100), Payload: "unwanted", QoS: 1})
	checkFilters(t, c, other)
	c.Ping()
}

// checkFilters requires filters in the session's record and in both pages to deliver with their QoS and options.
func checkFilters(t *testing.T, c, pub *mqtt.Client) {
	t.Helper()
	for _, f := range []mqtt.Filter{
		{Topic: plainTopic(0), QoS: 1}, {Topic: plainTopic(64), QoS: 1}, {Topic: plainTopic(plainFilters - 1), QoS: 1},
		{Topic: "lowered", QoS: 0}, {Topic: "jobs", QoS: 1}, {Topic: "exact", QoS: 2}, {Topic: "exact/a", QoS: 2},
	} {
		pub.Publish(mqtt.Packet{Topic: f.Topic, Payload: "live", QoS: 0})
		receive(t, c, f.Topic, "live", 0)
		pub.Publish(mqtt.Packet{Topic: f.Topic, Payload: "stored", QoS: 2})
		p := receive(t, c, f.Topic, "stored", f.QoS)
		if id := p.Props.SubscriptionIdentifier; f.QoS == 2 && (id == nil || *id != subscriptionID) {
			t.Errorf("%v lacks its subscription identifier", p)
		}
		c.Acknowledge(p)
	}
}

func TestMQTTSessionsOfEveryFormatResumeWhole(t *testing.T) {
	t.Parallel()
	for _, release := range archive.Releases(t, "testdata", firstMQTTFormat) {
		t.Run(release.Name, func(t *testing.T) {
			t.Parallel()
			checkMQTTFixture(t, release.Dir)
		})
	}
}
