//go:build integration

package crowd

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// topicSite is a server with the stream ORDERS, and a leaf node that logs in as the user wide.
type topicSite struct {
	*testcluster.Server
	leaf  *testcluster.Server
	admin *nats.Conn
	js    nats.JetStreamContext
}

func withTopics(t *testing.T, test func(*testing.T, *topicSite)) {
	vnet.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{})
		s := &topicSite{Server: c.Reserve()}
		leafs := s.ReserveLeafAddr()
		s.Settings.Standalone = true
		s.Settings.Config = fmt.Sprintf(`jetstream { store_dir: %q }, mqtt { listen: %q }, leafnodes { listen: %q }
			accounts { APP { jetstream: enabled, users: [{ user: admin, password: pw }
				{ user: device, password: pw, permissions { publish { allow_topics: "+/{{client_id()}}/#" } } }
				{ user: subjects, password: pw, permissions { publish: ">", subscribe: ">" } }
				{ user: wide, password: pw, permissions {
					publish { allow_topics: ["#", "$named/#", "$JS/API/CONSUMER/#"] }
					subscribe { allow_topics: ["#", "$named/#"] } } }] } }`, t.TempDir(), mqttAddr, leafs)
		s.Start()
		t.Cleanup(s.Stop)
		remote := fmt.Sprintf(`leafnodes { remotes: [{ url: "nats://wide:pw@%s" }] }`, leafs)
		s.leaf = c.Add(testcluster.Settings{Standalone: true, Config: remote})
		s.AwaitLeafs(1)
		s.admin = s.as("admin")
		var err error
		s.js, err = s.admin.JetStream()
		must(t, err)
		_, err = s.js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}})
		must(t, err)
		test(t, s)
	})
}

func (s *topicSite) as(user string) *nats.Conn {
	return s.Connect(nats.UserInfo(user, "pw"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
}

func TestADeviceNamedAPICannotDeleteAStream(t *testing.T) {
	withTopics(t, func(t *testing.T, s *topicSite) {
		for _, user := range []string{"device", "wide"} {
			d := mqtt.Open(t, mqttAddr, 4, mqtt.Connect{ID: "API", User: user, Password: "pw"})
			d.Send(mqtt.Packet{Topic: "$JS/API/STREAM/DELETE/ORDERS"})
			time.Sleep(2 * time.Second)
			_, err := s.js.StreamInfo("ORDERS")
			must(t, err)
		}
	})
}

func TestALeadingWildcardOfAllowTopicsCoversNoDollarSubject(t *testing.T) {
	withTopics(t, func(t *testing.T, s *topicSite) {
		for name, c := range map[string]struct {
			conn *nats.Conn
			want string
		}{
			"client":        {s.as("wide"), "[$named.x a.x]"},
			"leaf node":     {s.leaf.Connect(), "[$named.x a.x]"},
			"list of allow": {s.as("subjects"), "[$other.x $named.x a.x]"},
		} {
			for from, to := range map[*nats.Conn]*nats.Conn{c.conn: s.admin, s.admin: c.conn} {
				sub := natsgo.Subscribe(t, to, "*.x")
				time.Sleep(time.Second)
				for _, subject := range []string{"$other.x", "$named.x", "a.x"} {
					natsgo.Publish(t, from, subject, "")
				}
				var got []string
				for m, err := sub.NextMsg(time.Second); err == nil; m, err = sub.NextMsg(time.Second) {
					got = append(got, m.Subject)
				}
				if fmt.Sprint(got) != c.want {
					t.Errorf("%s, receiving: %t: got %v", name, to == c.conn, got)
				}
				must(t, sub.Unsubscribe())
			}
		}
	})
}

func TestADeviceWithAllTopicsGetsMessagesOfEachQoS(t *testing.T) {
	withTopics(t, func(t *testing.T, s *topicSite) {
		for _, filter := range []string{"#", "+/x", "$share/g/#"} {
			for qos := range byte(3) {
				d := mqtt.Open(t, mqttAddr, 5, mqtt.Connect{User: "wide", Password: "pw"})
				d.Subscribe(filter, qos)
				from := mqtt.Open(t, mqttAddr, 5, mqtt.Connect{User: "wide", Password: "pw"})
				from.Publish(mqtt.Packet{Topic: "a/x", Payload: filter, QoS: qos})
				d.Acknowledge(d.Receive("a/x", filter))
				d.Disconnect()
			}
		}
	})
}

const leafMQTTAddr = "127.0.0.1:1884"

// startMQTTLeaf starts a hub, and a leaf node whose user has a list of topics. Without its own JetStream, the leaf node
// keeps its MQTT state on the hub.
func startMQTTLeaf(t *testing.T, topics string, hasJetStream bool) {
	c := testcluster.Start(t, testcluster.Options{})
	hub := c.Reserve()
	leafs := hub.ReserveLeafAddr()
	hub.Settings.Standalone = true
	hub.Settings.Config = fmt.Sprintf(`jetstream { domain: hub, store_dir: %q }, mqtt { listen: %q }
		leafnodes { listen: %q }
		accounts { APP { jetstream: enabled, users: [{ user: admin, password: pw }
			{ user: wide, password: pw, permissions {
				publish { allow_topics: %s }, subscribe { allow_topics: %[4]s } } }] } }`,
		t.TempDir(), mqttAddr, leafs, topics)
	hub.Start()
	t.Cleanup(hub.Stop)
	state := `default_js_domain { APP: hub }, accounts { APP { users: [{ user: admin, password: pw }] } }`
	if hasJetStream {
		state = fmt.Sprintf(`jetstream { domain: leaf, store_dir: %q }
			accounts { APP { jetstream: enabled, users: [{ user: admin, password: pw }] } }`, t.TempDir())
	}
	c.Add(testcluster.Settings{Standalone: true, Config: fmt.Sprintf(`mqtt { listen: %q }
		leafnodes { remotes: [{ url: "nats://wide:pw@%s", account: APP }] }
		%s`, leafMQTTAddr, leafs, state)})
	hub.AwaitLeafs(1)
	time.Sleep(time.Second)
}

func TestALeafNodeWithAllTopicsPassesMessagesOfEachQoS(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		startMQTTLeaf(t, `"#"`, true)
		admin := mqtt.Connect{User: "admin", Password: "pw"}
		for from, to := range map[string]string{mqttAddr: leafMQTTAddr, leafMQTTAddr: mqttAddr} {
			sender, receiver := mqtt.Open(t, from, 5, admin), mqtt.Open(t, to, 5, admin)
			receiver.Subscribe("a/#", 1)
			receiver.Subscribe("$other/#", 1)
			time.Sleep(time.Second)
			for qos := range byte(3) {
				sender.Publish(mqtt.Packet{Topic: "$other/x", Payload: "must not cross", QoS: qos})
				time.Sleep(time.Second)
				sender.Publish(mqtt.Packet{Topic: "a/x", Payload: "crosses", QoS: qos})
				got := receiver.Receive("a/x", "crosses")
				if got.QoS != min(qos, 1) {
					t.Errorf("from %s: QoS %d arrives as %d", from, qos, got.QoS)
				}
				receiver.Acknowledge(got)
			}
			sender.Disconnect()
			receiver.Disconnect()
		}
	})
}

// The device publishes no topic that begins with $. Its server makes the certificate.
func TestALeafNodeWithAllTopicsPassesSparkplugCertificates(t *testing.T) {
	for topics, hasJetStream := range map[string]bool{`"#"`: true, `["#", "$JS/#", "$MQTT/#"]`: false} {
		vnet.Test(t, func(t *testing.T) {
			startMQTTLeaf(t, topics, hasJetStream)
			admin := mqtt.Connect{User: "admin", Password: "pw"}
			for from, to := range map[string]string{mqttAddr: leafMQTTAddr, leafMQTTAddr: mqttAddr} {
				device, receiver := mqtt.Open(t, from, 5, admin), mqtt.Open(t, to, 5, admin)
				birth := "spBv1.0/plant/NBIRTH/" + from
				receiver.Subscribe("$sparkplug/certificates/"+birth, 0)
				time.Sleep(time.Second)
				device.Publish(mqtt.Packet{Topic: birth, Payload: "born", QoS: 1})
				receiver.Receive("$sparkplug/certificates/"+birth, "born")
				device.Disconnect()
				receiver.Disconnect()
			}
		})
	}
}
