//go:build integration

package mqtt

import (
	"fmt"
	"slices"
	"testing"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// startCluster returns three servers and their MQTT addresses, once each accepts MQTT clients.
func startCluster(t *testing.T) (*testcluster.Cluster, []string) {
	var configs, addrs, routes []string
	for range 3 {
		config, addr := mqttConfig(t, "", "")
		configs, addrs = append(configs, config+"lame_duck_grace_period: 1ms"), append(addrs, addr)
	}
	c := testcluster.Start(t, testcluster.Options{})
	for range 3 {
		routes = append(routes, c.Reserve().RouteURL())
	}
	for i, s := range c.Servers {
		s.Settings = testcluster.Settings{Config: configs[i], Routes: routes}
		s.Start()
	}
	c.AwaitMesh()
	for _, addr := range addrs {
		openWhenReady(t, func() string { return addr }, 4, Connect{})
	}
	return c, addrs
}

func TestCluster(t *testing.T) { vnet.Test(t, testCluster) }

func testCluster(t *testing.T) {
	c, addrs := startCluster(t)
	pub := Open(t, addrs[2], 4, Connect{})
	t.Run("spec 09 #122 sessions move between servers", func(t *testing.T) {
		js := streamsOf(t, c.Servers[0].Connect())
		for _, name := range []string{"$MQTT_sess", "$MQTT_msgs", "$MQTT_qos2in", "$MQTT_out", "$MQTT_rmsgs"} {
			equal(t, "replicas of "+name, js.info(name).Config.Replicas, 3)
		}
		old := device(t, addrs[0], 5, false)
		old.Subscribe("a", 1)
		pub.Publish(at(1, "a", "unacknowledged"))
		old.Receive("a", "unacknowledged")
		next := device(t, addrs[1], 4, true)
		old.ExpectDisconnect(0x8E)
		p := next.Receive("a", "unacknowledged")
		equal(t, "DUP", p.Dup, true)
		next.Acknowledge(p)
		next.Disconnect()
		js.awaitAway()
		pub.Publish(at(1, "a", "queued"))
		device(t, addrs[2], 4, true).Receive("a", "queued")
	})
	t.Run("spec 09 #96 a QoS 2 exchange continues on another server", func(t *testing.T) {
		sub := Open(t, addrs[2], 4, Connect{})
		sub.Subscribe("b", 1)
		for i, addr := range []string{addrs[0], addrs[0], addrs[1], addrs[2]} {
			moving := Open(t, addr, 4, persistent("moving"))
			if i < 3 {
				hold(moving, 1, "b", "once")
			}
			if i >= 2 {
				release(moving, 1)
			}
			moving.Disconnect()
		}
		pub.Publish(at(1, "b", "next"))
		sub.Receive("b", "once")
		sub.Receive("b", "next")
	})
	t.Run("a shared subscription with mixed QoS spans servers", func(t *testing.T) {
		g := newGroup(t)
		for i, qos := range []byte{1, 0} {
			member := Open(t, addrs[i], 5, Connect{})
			member.Subscribe("$share/g/s", qos)
			g.watch(member)
		}
		c.Servers[2].AwaitInterest("$G", "s", 2)
		g.getsEachOnce(pub, "s")
	})
	t.Run("spec 09 #109 retained messages are on every server", func(t *testing.T) {
		pub.Publish(retainedAt(1, "r/kept", "x"))
		pub.Publish(retainedAt(1, "r/cleared", "x"))
		pub.Publish(retainedAt(1, "r/cleared", ""))
		check := func(addr string) {
			poll.Until(t, func() error {
				sub, _ := openWhenReady(t, func() string { return addr }, 4, Connect{})
				sub.Send(Packet{Type: SUBSCRIBE, ID: 1, Filters: []Filter{{Topic: "r/#"}}})
				if p, err := sub.Read(); err != nil || !slices.Equal(p.Codes, []byte{0}) {
					return fmt.Errorf("SUBACK %v, %v", p, err)
				}
				sub.Receive("r/kept", "x")
				sub.Ping()
				return nil
			})
		}
		check(addrs[0])
		check(addrs[1])
		c.Servers[0].Stop()
		c.Servers[0].Start()
		check(addrs[0])
	})
	t.Run("lame duck mode sends a client to another server with its session and its will", func(t *testing.T) {
		leaving, addr, connect := c.Servers[0], addrs[0], persistent("migrating")
		connect.Will = new(at(1, "gone", "will"))
		old, _ := openWhenReady(t, func() string { return addr }, 5, connect)
		old.Subscribe("gone", 1)
		leaving.Node().LameDuck()
		old.ExpectDisconnect(0x9c)
		if conn, err := vnet.Local().Dial("tcp", addr); err == nil {
			conn.Close()
			t.Error("the MQTT listener is still open")
		}
		leaving.Stop()
		next, present := openWhenReady(t, func() string { return addrs[1] }, 5, persistent("migrating"))
		equal(t, "session present", present, true)
		next.Receive("gone", "will")
	})
}

func TestMessagesSurviveFailovers(t *testing.T) { vnet.Test(t, testMessagesSurviveFailovers) }

func testMessagesSurviveFailovers(t *testing.T) {
	c, addrs := startCluster(t)
	var down *testcluster.Server
	links := func(do func(*vnet.Link)) {
		for _, other := range c.Servers {
			if other != down {
				do(c.Link(down, other))
			}
		}
	}
	turn := 0
	addr := func() string {
		for turn++; !c.Servers[turn%3].Running(); {
			turn++
		}
		return addrs[turn%3]
	}
	runWorkload(t, testsize.Pick(1, 10), addr, func(round int) {
		if down != nil {
			links((*vnet.Link).Heal)
			down.Start()
			c.AwaitMesh()
		}
		nc := c.Servers[0].Connect()
		defer nc.Close()
		name, i := []string{"$MQTT_msgs", "$MQTT_out", "$MQTT_qos2in", "$MQTT_sess"}[round%4], -1
		poll.Until(t, func() error {
			if info, err := streamsOf(t, nc).StreamInfo(name); err == nil {
				leads := func(s *testcluster.Server) bool { return s.Name == info.Cluster.Leader }
				i = slices.IndexFunc(c.Servers, leads)
			}
			if i < 0 {
				return fmt.Errorf("%s has no leader", name)
			}
			return nil
		})
		down = c.Servers[i]
		links((*vnet.Link).Cut) // so that it cannot hand over
		down.Stop()
	})
}

// startLeaf returns the MQTT addresses of a hub with the domain HUB and of its leaf node.
func startLeaf(t *testing.T, jetstream, mqttOptions, options string) (hubAddr, leafAddr string) {
	hubConfig, hubAddr := mqttConfig(t, "domain: HUB", "")
	leafConfig, leafAddr := mqttConfig(t, jetstream, mqttOptions)
	leafConfig += options + "\n"
	c := testcluster.Start(t, testcluster.Options{})
	hub := c.Reserve()
	listen := hub.ReserveLeafAddr()
	hubConfig += fmt.Sprintf("leafnodes { listen: %q }", listen)
	hub.Settings = testcluster.Settings{Standalone: true, Config: hubConfig}
	hub.Start()
	c.Add(testcluster.Settings{
		Standalone: true, Config: leafConfig + fmt.Sprintf("leafnodes { remotes: [{url: %q}] }", "nats://"+listen),
	}).AwaitLeafs(1)
	return hubAddr, leafAddr
}

func TestDomains(t *testing.T) { vnet.Test(t, testDomains) }

func testDomains(t *testing.T) {
	t.Run("spec 09 #123 each domain has its own sessions", func(t *testing.T) {
		hub, leaf := startLeaf(t, "domain: LEAF", "", "")
		first, second := device(t, hub, 4, false), device(t, leaf, 4, false)
		first.Subscribe("a", 1)
		second.Subscribe("b", 1)
		Open(t, hub, 4, Connect{}).Publish(at(1, "a", "x"))
		Open(t, leaf, 4, Connect{}).Publish(at(1, "b", "y"))
		first.Receive("a", "x")
		second.Receive("b", "y")

		// Both sides use the same packet identifier again and again, and their held streams the same sequences.
		first.Subscribe("q", 2)
		second.Subscribe("q", 2)
		publishers := []*Client{Open(t, hub, 4, persistent("p")), Open(t, leaf, 4, persistent("p"))}
		for i := range 6 {
			p := at(2, "q", fmt.Sprint(i))
			p.ID = 1
			publishers[i%2].Publish(p)
			first.Acknowledge(first.Receive("q", p.Payload))
			second.Acknowledge(second.Receive("q", p.Payload))
		}
	})
	t.Run("a leaf node reaches the JetStream of its hub through mappings", func(t *testing.T) {
		hub, leaf := startLeaf(t, "domain: LEAF", "", `mappings {
			"$JS.API.>": "$JS.HUB.API.>", "$MQTT.sess.LEAF.>": "$MQTT.sess.HUB.>" }`)
		c, _ := openWhenReady(t, func() string { return leaf }, 4, persistent("dev1"))
		c.Subscribe("a", 2)
		c.Disconnect()
		Open(t, leaf, 4, persistent("p")).Publish(at(2, "a", "queued"))
		c = device(t, hub, 4, true)
		c.Acknowledge(c.Receive("a", "queued"))
	})
	t.Run("spec 09 #124 a leaf node uses the JetStream of its hub", func(t *testing.T) {
		hub, leaf := startLeaf(t, "none", "js_domain: HUB", "")
		c, pub := device(t, leaf, 4, false), Open(t, hub, 4, Connect{})
		pub.Publish(retainedAt(1, "a", "kept"))
		c.Subscribe("a", 2)
		c.Acknowledge(c.Receive("a", "kept"))
		pub.Publish(at(1, "a", "open"))
		c.Receive("a", "open")
		c.Disconnect()
		Open(t, leaf, 4, Connect{}).Publish(at(2, "a", "queued"))
		c = device(t, leaf, 4, true)
		c.Receive("a", "open")
		c.Acknowledge(c.Receive("a", "queued"))
		device(t, hub, 4, true)
		c.ExpectClosed()
	})
}
