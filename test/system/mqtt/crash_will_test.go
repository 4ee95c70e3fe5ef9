//go:build integration

package mqtt

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// openWithStatus connects a device whose retained will sets its status.
func openWithStatus(t *testing.T, addr string, connect Connect) *Client {
	topic := "status/" + connect.ID
	connect.Will = &Packet{Topic: topic, Payload: "offline", QoS: 1, Retain: true}
	c := Open(t, addr, 4, connect)
	c.Publish(Packet{Topic: topic, Payload: "online", QoS: 1, Retain: true})
	return c
}

// willsWithin returns the subjects of the wills that arrive within a time, in which no MQTT client connects.
func willsWithin(sub *nats.Subscription, d time.Duration) string {
	var subjects []string
	for end := time.Now().Add(d); time.Now().Before(end); {
		if m, err := sub.NextMsg(time.Until(end)); err == nil && string(m.Data) == "offline" {
			subjects = append(subjects, m.Subject)
		}
	}
	return strings.Join(subjects, " ")
}

func expectStatus(t *testing.T, addr, id, status string) {
	t.Helper()
	c := Open(t, addr, 4, Connect{})
	c.Subscribe("status/"+id, 0)
	c.Receive("status/"+id, status)
}

func startThreeServers(t *testing.T) (c *testcluster.Cluster, addrs []string) {
	var routes []string
	c = testcluster.Start(t, testcluster.Options{})
	for range 3 {
		routes = append(routes, c.Reserve().RouteURL())
	}
	for _, s := range c.Servers {
		config, addr := mqttConfig(t, "", "")
		addrs = append(addrs, addr)
		s.Settings = testcluster.Settings{Config: config, Routes: routes}
		s.Start()
	}
	c.AwaitMesh()
	openWhenReady(t, func() string { return addrs[0] }, 4, Connect{}) // the others have no MQTT client
	return c, addrs
}

func TestCrashedServerPublishesWillsWhenItReturns(t *testing.T) {
	t.Parallel()
	config, _ := mqttConfig(t, "", "")
	s := server.Start(t, server.Options{Config: config})
	openWithStatus(t, Addr(s), persistent("lost"))
	s.Kill()
	s = server.Start(t, server.Options{Config: config})
	will, err := natsgo.Subscribe(t, natsgo.Connect(t, s.URL("")), "status.lost").NextMsg(natsgo.Patience)
	must(t, err)
	equal(t, "will", string(will.Data), "offline")
	expectStatus(t, Addr(s), "lost", "offline")
}

func TestClusterPublishesTheWillsOfAServerThatItHasGivenUp(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, addrs := startThreeServers(t)
		sub := subscribe(t, c.Servers[1].Connect(), "status.>")
		openWithStatus(t, addrs[0], Connect{ID: "lost"})
		equal(t, "wills of a running server", willsWithin(sub, 3*time.Minute), "")
		c.Servers[0].Kill()
		equal(t, "wills", willsWithin(sub, time.Minute), "status.lost")
		c.Servers[0].Start()
		equal(t, "wills after its return", willsWithin(sub, 2*time.Minute), "")
		expectStatus(t, addrs[2], "lost", "offline")
	})
}

// openWithoutID is openWithStatus for a device that gets a new client ID with each connection.
func openWithoutID(t *testing.T, addr, name string) {
	topic := "status/" + name
	will := &Packet{Topic: topic, Payload: "offline", QoS: 1, Retain: true}
	c, _ := openWhenReady(t, func() string { return addr }, 4, Connect{Will: will})
	c.Publish(Packet{Topic: topic, Payload: "online", QoS: 1, Retain: true})
}

func TestLateWillYieldsToALaterRetainedMessage(t *testing.T) {
	t.Parallel()
	config, _ := mqttConfig(t, "", "")
	s := server.Start(t, server.Options{Config: config})
	openWithoutID(t, Addr(s), "back")
	openWithoutID(t, Addr(s), "lost")
	s.Kill()
	s = server.Start(t, server.Options{Config: config})
	nc := natsgo.Connect(t, s.URL(""))
	sub := subscribe(t, nc, "status.lost")
	openWithoutID(t, Addr(s), "back")
	equal(t, "will", string(nextMessage(t, sub).Data), "offline")
	awaitSessions(t, nc, 1)
	expectStatus(t, Addr(s), "back", "online")
	expectStatus(t, Addr(s), "lost", "offline")
}

// awaitSessions waits until the sessions that have ended are removed, which follows their wills.
func awaitSessions(t *testing.T, nc *nats.Conn, remaining uint64) {
	t.Helper()
	js, err := nc.JetStream()
	must(t, err)
	eventually(t, "the removal of the ended sessions", func() bool {
		info, err := js.StreamInfo("$MQTT_sess")
		return err == nil && info.State.Msgs == remaining
	})
}

func TestLateWillInAClusterYieldsToALaterRetainedMessage(t *testing.T) {
	for name, next := range map[string]int{"on the restarted server": 0, "on another server": 2} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, addrs := startThreeServers(t)
				sub := subscribe(t, c.Servers[1].Connect(), "status.>")
				openWithoutID(t, addrs[0], "back")
				openWithoutID(t, addrs[0], "lost")
				equal(t, "wills of a running server", willsWithin(sub, 2*time.Minute), "")
				c.Servers[0].Kill()
				c.Servers[0].Start()
				openWithoutID(t, addrs[next], "back")
				equal(t, "wills", willsWithin(sub, 3*time.Minute), "status.lost")
				expectStatus(t, addrs[1], "back", "online")
				expectStatus(t, addrs[1], "lost", "offline")
			})
		})
	}
}

func TestCrashRightAfterADisconnectPublishesNoWill(t *testing.T) {
	t.Parallel()
	config, _ := mqttConfig(t, "", "")
	s := server.Start(t, server.Options{Config: config})
	var devices []*Client
	for i := range 200 {
		devices = append(devices, openWithStatus(t, Addr(s), Connect{ID: strconv.Itoa(i)}))
	}
	for _, d := range devices {
		d.Send(Packet{Type: DISCONNECT})
	}
	for _, d := range devices {
		d.ExpectClosed()
	}
	s.Kill()
	s = server.Start(t, server.Options{Config: config})
	awaitSessions(t, natsgo.Connect(t, s.URL("")), 0)
	for i := range devices {
		expectStatus(t, Addr(s), strconv.Itoa(i), "online")
	}
}

func TestDisconnectWithoutAQuorumDiscardsTheWill(t *testing.T) {
	for name, restart := range map[string]func(first *testcluster.Server, startOthers func()){
		"all start together": func(first *testcluster.Server, startOthers func()) {
			first.Stop()
			first.Start()
			startOthers()
		},
		"its server starts last": func(first *testcluster.Server, startOthers func()) {
			first.Stop()
			startOthers()
			time.Sleep(3 * time.Minute)
			first.Start()
		},
		"its server stops once the others are back": func(first *testcluster.Server, startOthers func()) {
			time.Sleep(10 * time.Second)
			startOthers()
			time.Sleep(15 * time.Second)
			first.Stop()
			time.Sleep(3 * time.Minute)
			first.Start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, addrs := startThreeServers(t)
				clean := openWithStatus(t, addrs[0], Connect{ID: "clean"})
				lasting := openWithStatus(t, addrs[0], persistent("lasting"))
				c.Servers[2].Stop()
				c.Servers[1].Stop()
				clean.Disconnect()
				lasting.Disconnect()
				restart(c.Servers[0], func() {
					c.Servers[1].Start()
					c.Servers[2].Start()
				})
				time.Sleep(3 * time.Minute)
				expectStatus(t, addrs[0], "clean", "online")
				expectStatus(t, addrs[0], "lasting", "online")
			})
		})
	}
}

func TestDisconnectDuringAnOutageDiscardsTheWillForTheServersThatStay(t *testing.T) {
	for _, pause := range []time.Duration{100 * time.Millisecond, 20 * time.Second} {
		t.Run(fmt.Sprint("stop after ", pause), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, addrs := startThreeServers(t)
				left := openWithStatus(t, addrs[0], Connect{ID: "left"})
				lost := openWithStatus(t, addrs[0], Connect{ID: "lost"})
				nc := c.Servers[1].Connect()
				js, err := nc.JetStream()
				must(t, err)
				time.Sleep(2 * time.Minute) // the other servers have seen the first one run
				// The stream stays readable, but takes no record.
				info, err := js.StreamInfo("$MQTT_sess")
				must(t, err)
				_, err = js.UpdateStream(new(withMaxMsgSize(info.Config, 1)))
				must(t, err)
				left.Disconnect()
				lost.Conn.Close()
				time.Sleep(pause)
				c.Servers[0].Stop()
				eventually(t, "the repair of the stream", func() bool {
					_, err := js.UpdateStream(&info.Config)
					return err == nil
				})
				time.Sleep(3 * time.Minute)
				expectStatus(t, addrs[1], "left", "online")
				expectStatus(t, addrs[1], "lost", "offline")
			})
		})
	}
}

func withMaxMsgSize(config nats.StreamConfig, size int32) nats.StreamConfig {
	config.MaxMsgSize = size
	return config
}

func TestLateWillReplacesTheStatusFromRightBeforeTheCrash(t *testing.T) {
	for _, hasOtherClient := range []bool{false, true} {
		t.Run(fmt.Sprint("another client connects ", hasOtherClient), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, addrs := startThreeServers(t)
				sub := subscribe(t, c.Servers[1].Connect(), "status.>")
				openWithoutID(t, addrs[0], "lost")
				c.Servers[0].Kill()
				c.Servers[0].Start()
				if hasOtherClient {
					openWhenReady(t, func() string { return addrs[0] }, 4, Connect{})
				}
				equal(t, "wills", willsWithin(sub, 3*time.Minute), "status.lost")
				expectStatus(t, addrs[1], "lost", "offline")
			})
		})
	}
}

func TestWillsOutlastACrashOfTheWholeCluster(t *testing.T) {
	t.Parallel()
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	var configs, addrs []string
	for i, route := range routes {
		config, addr := mqttConfig(t, "", "stream_replicas: 3")
		config += fmt.Sprintf("server_name: s%d\ncluster { name: c, listen: %q, routes: [\"nats://%s\"] }\n",
			i, route, strings.Join(routes, `", "nats://`))
		configs = append(configs, config)
		addrs = append(addrs, addr)
	}
	start := func(i int) *server.Server { return server.Start(t, server.Options{Config: configs[i]}) }
	servers := []*server.Server{start(0), start(1), start(2)}
	openWithoutID(t, addrs[0], "back")
	openWithoutID(t, addrs[0], "lost")
	for _, s := range servers {
		s.Kill()
	}
	start(1)
	nc := natsgo.Connect(t, start(2).URL(""))
	sub := subscribe(t, nc, "status.lost")
	openWithoutID(t, addrs[1], "back") // before its former server is back
	start(0)
	equal(t, "will", string(nextMessage(t, sub).Data), "offline")
	awaitSessions(t, nc, 1)
	expectStatus(t, addrs[1], "back", "online")
	expectStatus(t, addrs[1], "lost", "offline")
}

func TestLeafNodeWithoutAStoreDirPublishesWillsAfterACrash(t *testing.T) {
	t.Parallel()
	listen, temporary := freeport.Addr(t), t.TempDir()
	hub := server.Start(t, server.Options{Config: fmt.Sprintf(
		"server_name: hub, jetstream { domain: HUB, store_dir: %q }, leafnodes { listen: %q }", t.TempDir(), listen)})
	config, addr := mqttConfig(t, "none", "js_domain: HUB")
	config += fmt.Sprintf(`server_name: site, leafnodes { remotes: [{url: "nats://%s"}] }`, listen)
	options := server.Options{Config: config, Env: []string{"TMPDIR=" + temporary}}
	leaf := server.Start(t, options)
	openWithoutID(t, addr, "lost")
	sub := subscribe(t, natsgo.Connect(t, hub.URL("")), "status.lost")
	leaf.Kill()
	server.Start(t, options)
	openWhenReady(t, func() string { return addr }, 4, Connect{})
	for string(nextMessage(t, sub).Data) != "offline" { // the first status may have been on its way
	}
	expectStatus(t, addr, "lost", "offline")
}
