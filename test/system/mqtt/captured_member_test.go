//go:build integration

package mqtt

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// memberCluster has three servers with JetStream, and one member without it, to which the devices connect.
type memberCluster struct {
	*testcluster.Cluster
	t      *testing.T
	stores []*testcluster.Server
	member *testcluster.Server
	addr   string // of the member's MQTT listener
}

// startStores starts the servers with JetStream. All four servers get the shared options.
func startStores(t *testing.T, shared string) *memberCluster {
	c := &memberCluster{Cluster: testcluster.Start(t, testcluster.Options{}), t: t}
	var routes []string
	for range 3 {
		routes = append(routes, c.Reserve().RouteURL())
	}
	c.stores = slices.Clone(c.Servers)
	for _, s := range c.stores {
		s.Settings = testcluster.Settings{Config: fmt.Sprintf("jetstream { store_dir: %q }\n", t.TempDir()) + shared}
		s.Settings.Routes = routes
		s.Start()
	}
	c.AwaitMesh()
	config, addr := mqttConfig(t, "none", "stream_replicas: 3")
	c.addr = addr
	c.member = c.Reserve()
	c.member.Settings = testcluster.Settings{Config: config + shared, Routes: routes}
	return c
}

func startWithMember(t *testing.T, shared string) *memberCluster {
	c := startStores(t, shared)
	c.member.Start()
	c.AwaitMesh()
	return c
}

func (c *memberCluster) open(level byte, connect Connect) *Client {
	c.t.Helper()
	client, _ := openWhenReady(c.t, func() string { return c.addr }, level, connect)
	return client
}

// leaderOf returns the server that leads a stream.
func (c *memberCluster) leaderOf(js streams, stream string) *testcluster.Server {
	name := js.info(stream).Cluster.Leader
	return c.stores[slices.IndexFunc(c.stores, func(s *testcluster.Server) bool { return s.Name == name })]
}

// moveMQTTStreamsFrom has other servers lead the streams that store a device's messages.
func (c *memberCluster) moveMQTTStreamsFrom(js streams, s *testcluster.Server) {
	for _, name := range []string{"$MQTT_msgs", "$MQTT_qos2in", "$MQTT_sess"} {
		for c.leaderOf(js, name) == s {
			_, err := c.member.Connect().Request("$JS.API.STREAM.LEADER.STEPDOWN."+name, nil, time.Minute)
			must(c.t, err)
			time.Sleep(2 * time.Second)
		}
	}
}

var holdsTwo = nats.StreamConfig{Replicas: 3, MaxMsgs: 2, Discard: nats.DiscardNew}

func TestFullStreamHoldsUpTheDevicesOfAMemberWithoutJetStream(t *testing.T) {
	eachExchange(t, func(t *testing.T, level, qos byte) {
		c := startWithMember(t, "")
		near, far := subscribe(t, c.member.Connect(), "telemetry.>"), subscribe(t, c.stores[0].Connect(), "telemetry.>")
		pump := c.open(level, Connect{})
		js := capture(t, c.member, holdsTwo)
		sendReadings(pump, qos, 1, 10)
		expectAcknowledged(t, pump, qos, 1, 2)
		expectHeldUp(pump)
		expectOnce(t, near, numbers(1, 10))
		expectOnce(t, far, numbers(1, 10))
		equal(t, "the code of another device", c.open(level, Connect{}).Publish(at(1, "commands", "stop")), 0)

		js.setMaxMessages(100)
		expectAcknowledged(t, pump, qos, 3, 10)
		equal(t, "the stream", js.captured(), numbers(1, 10))
		expectOnce(t, near, nil)
		expectOnce(t, far, nil)
	})
}

func TestReadingsOnAMemberWithoutJetStreamOutlastTheLeader(t *testing.T) {
	eachExchange(t, func(t *testing.T, level, qos byte) {
		c := startWithMember(t, "")
		js := capture(t, c.member, nats.StreamConfig{Replicas: 3})
		pump := c.open(level, Connect{})
		leader := c.leaderOf(js, "TELEMETRY")
		c.moveMQTTStreamsFrom(js, leader)
		others := slices.DeleteFunc(slices.Clone(c.Servers), func(s *testcluster.Server) bool { return s == leader })
		js = streamsOf(t, others[0].Connect())
		live := subscribe(t, others[0].Connect(), "telemetry.>")
		time.Sleep(time.Second) // for the interest to spread
		sendReadings(pump, qos, 1, 50)
		expectAcknowledged(t, pump, qos, 1, 50)

		if qos == 1 { // QoS 2 makes API requests, which the member would send to the hanging server too
			for _, s := range others {
				c.Link(leader, s).Stall()
			}
			sendReadings(pump, qos, 51, 150)
			expectOnce(t, live, numbers(1, 150))
			leader.Kill()
		} else {
			leader.Kill()
			time.Sleep(10 * time.Millisecond) // for the routes to close
			sendReadings(pump, qos, 51, 150)
			expectOnce(t, live, numbers(1, 150))
		}
		expectAcknowledged(t, pump, qos, 51, 150)
		time.Sleep(30 * time.Second) // for the other elections
		equal(t, "the stream", js.captured(), numbers(1, 150))
		expectOnce(t, live, nil)
	})
}

func TestMemberWithoutJetStreamThatStartsLateAwaitsAStreamWithoutALeader(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startWithMember(t, "")
		js := capture(t, c.member, nats.StreamConfig{})
		c.open(4, Connect{})
		home := c.leaderOf(js, "TELEMETRY")
		c.member.Stop()
		home.Kill()
		time.Sleep(30 * time.Second) // for the elections of MQTT's streams

		c.member.Start()
		pump := c.open(4, Connect{})
		live := subscribe(t, c.member.Connect(), "telemetry.>")
		sendReadings(pump, 1, 1, 3)
		expectOnce(t, live, numbers(1, 3))
		expectHeldUp(pump)
		plain := c.member.Connect()
		began := time.Now()
		_, err := plain.Request("telemetry.plain", nil, time.Second)
		equal(t, "the result of a NATS request", err, nats.ErrTimeout)
		must(t, plain.Flush())
		equal(t, "the NATS client has waited", time.Since(began) > 2*time.Second, false)

		home.Start()
		expectAcknowledged(t, pump, 1, 1, 3)
		equal(t, "the stream", streamsOf(t, plain).captured(), numbers(1, 3))
	})
}

func TestMemberWithoutJetStreamFollowsEditsAndDeletions(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startWithMember(t, "")
		pump := c.open(5, Connect{})
		config := holdsTwo
		config.Subjects = []string{"other.>"}
		js := capture(t, c.member, config)
		sendReadings(pump, 1, 1, 3)
		expectAcknowledged(t, pump, 1, 1, 3)
		listenOn := func(subject string) {
			config := js.info("TELEMETRY").Config
			config.Subjects = []string{subject}
			_, err := js.UpdateStream(&config)
			must(t, err)
		}

		listenOn("telemetry.>")
		sendReadings(pump, 1, 4, 6)
		expectAcknowledged(t, pump, 1, 4, 5)
		expectHeldUp(pump)
		listenOn("other.>")
		expectAcknowledged(t, pump, 1, 6, 6)

		listenOn("telemetry.*")
		sendReadings(pump, 1, 7, 7)
		expectHeldUp(pump)
		must(t, js.DeleteStream("TELEMETRY"))
		expectAcknowledged(t, pump, 1, 7, 7)

		js = capture(t, c.member, nats.StreamConfig{NoAck: true})
		equal(t, "the code with no_ack", pump.Publish(at(1, "telemetry/a", "1")), 0)
		time.Sleep(time.Second)
		equal(t, "the stream", js.captured(), []string{"1"})
	})
}

func TestMemberWithoutJetStreamLearnsWhatItHasMissedInAPartition(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startWithMember(t, "")
		pump, valve := c.open(5, Connect{}), c.open(5, Connect{})
		js := capture(t, c.stores[0], holdsTwo)
		sendReadings(pump, 1, 1, 3)
		expectAcknowledged(t, pump, 1, 1, 2)
		for _, s := range c.stores {
			c.Link(c.member, s).Cut()
		}
		time.Sleep(time.Minute)
		expectHeldUp(pump)
		must(t, js.DeleteStream("TELEMETRY"))
		_, err := js.AddStream(&nats.StreamConfig{Name: "VALVES", Subjects: []string{"valves"}, MaxMsgSize: 100})
		must(t, err)

		for _, s := range c.stores {
			c.Link(c.member, s).Heal()
		}
		expectAcknowledged(t, pump, 1, 3, 3)
		c.AwaitMesh()
		equal(t, "the code", valve.Publish(at(1, "valves", strings.Repeat("x", 200))), 0x83)
	})
}

func TestWaitingReadingOnAMemberOutlastsARestartOfAllStores(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startWithMember(t, "")
		pump := c.open(5, Connect{})
		js := capture(t, c.member, holdsTwo)
		sendReadings(pump, 1, 1, 3)
		expectAcknowledged(t, pump, 1, 1, 2)
		expectHeldUp(pump)
		for _, s := range c.stores {
			s.Stop()
		}
		time.Sleep(time.Minute)
		for _, s := range c.stores {
			s.Start()
		}
		time.Sleep(30 * time.Second) // for the elections
		expectHeldUp(pump)
		js.setMaxMessages(100)
		expectAcknowledged(t, pump, 1, 3, 3)
		equal(t, "the stream", js.captured(), numbers(1, 3))
	})
}

func TestTenantsOnAMemberWithoutJetStreamAwaitOnlyTheirOwnStreams(t *testing.T) {
	const accounts = `accounts {
	  A { jetstream: true, users: [{ user: a, password: pw }], exports: [{ stream: "telemetry.>" }] }
	  B { jetstream: true, users: [{ user: b, password: pw }], exports: [{ stream: "telemetry.>" }] }
	  C { jetstream: true, users: [{ user: c, password: pw }] }
	  OFFICE { jetstream: true, users: [{ user: office, password: pw }]
	           imports: [{ stream: { account: B, subject: "telemetry.>" } }] }
	}`
	vnet.Test(t, func(t *testing.T) {
		c := startStores(t, accounts)
		create := func(user string, config nats.StreamConfig) streams {
			js := streamsOf(t, c.stores[0].Connect(nats.UserInfo(user, "pw")))
			config.Name = "TELEMETRY"
			config.Subjects = []string{"telemetry.>"}
			poll.Until(t, func() error {
				_, err := js.AddStream(&config)
				return err
			})
			return js
		}
		full, roomy, importing := create("a", holdsTwo), create("b", nats.StreamConfig{}), create("office", holdsTwo)
		c.member.Start()
		pumps := make(map[string]*Client)
		for _, user := range []string{"a", "b", "c"} {
			pumps[user] = c.open(4, Connect{User: user, Password: "pw"})
			sendReadings(pumps[user], 1, 1, 5)
		}
		expectAcknowledged(t, pumps["a"], 1, 1, 2)
		expectAcknowledged(t, pumps["b"], 1, 1, 5)
		expectAcknowledged(t, pumps["c"], 1, 1, 5)
		expectHeldUp(pumps["a"])
		equal(t, "the stream of B", roomy.captured(), numbers(1, 5))
		equal(t, "the stream that imports from B", importing.captured(), numbers(1, 2))
		full.setMaxMessages(100)
		expectAcknowledged(t, pumps["a"], 1, 3, 5)
		equal(t, "the stream of A", full.captured(), numbers(1, 5))
	})
}

func TestPartsOfASplitReadingOnAMemberWithoutJetStreamAreStoredTogether(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startStores(t, "")
		c.member.Drivers = new(testcluster.Drivers())
		c.member.Drivers.Transform = append(c.member.Drivers.Transform, words{})
		c.member.Settings.Config += `transforms: [{ name: t, driver: words, on: publish, subjects: "telemetry.>" }]`
		c.member.Start()
		pump := c.open(5, Connect{})
		js := capture(t, c.member, holdsTwo)
		pump.Send(Packet{Topic: "telemetry/a", Payload: "1 2 3", QoS: 1, ID: 1})
		expectHeldUp(pump)
		equal(t, "the stream", js.captured(), nil)
		js.setMaxMessages(100)
		expectAcknowledged(t, pump, 1, 1, 1)
		equal(t, "the stream", js.captured(), numbers(1, 3))
	})
}

func TestMemberThatCannotLearnTheStreamsHoldsUpNoDevice(t *testing.T) {
	for name, settings := range map[string]testcluster.Settings{
		"no system account": {Config: "no_system_account: true"},
		"no request for it": {Cluster: `permissions { export { deny: "$SYS.>" } }`},
		"no answer":         {Cluster: `permissions { import { deny: "$SYS.>" } }`},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startStores(t, "")
				js := capture(t, c.stores[0], holdsTwo)
				c.member.Settings.Config += settings.Config
				c.member.Settings.Cluster = settings.Cluster
				c.member.Start()
				pump := c.open(4, Connect{})
				sendReadings(pump, 1, 1, 3)
				expectAcknowledged(t, pump, 1, 1, 3)
				time.Sleep(time.Second)
				equal(t, "the stream", js.captured(), numbers(1, 2))
			})
		})
	}
}

func TestMemberForgetsTheStreamsWhenNoServerListsThemAnyMore(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startWithMember(t, "")
		pump := c.open(4, Connect{})
		capture(t, c.stores[0], holdsTwo)
		sendReadings(pump, 1, 1, 3)
		expectAcknowledged(t, pump, 1, 1, 2)
		for _, s := range c.stores { // they now look like servers of 0.12
			s.Stop()
			s.Settings.Cluster = `permissions { import { deny: "$SYS.STREAMS.>" }, export { deny: "$SYS.STREAMS.>" } }`
			s.Start()
			time.Sleep(30 * time.Second)
		}
		must(t, streamsOf(t, c.member.Connect()).DeleteStream("TELEMETRY"))
		expectAcknowledged(t, pump, 1, 3, 3)
	})
}
