//go:build integration

package mqtt

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// startOne returns a server on the time of the test, and its MQTT address.
func startOne(t *testing.T, mqttOptions, options string) (*testcluster.Server, string) {
	config, addr := mqttConfig(t, "", mqttOptions)
	c := testcluster.Start(t, testcluster.Options{})
	return c.Add(testcluster.Settings{Standalone: true, Config: config + options}), addr
}

// withOldServer runs a test with the MQTT addresses of two servers. The old one has no JetStream, so that the cluster
// goes on while it is stalled.
func withOldServer(t *testing.T, test func(t *testing.T, stallOld func(time.Duration), from, to string)) {
	vnet.Test(t, func(t *testing.T) {
		c, addrs := startCluster(t)
		config, from := mqttConfig(t, "none", "")
		old := c.Add(testcluster.Settings{Config: config, Routes: c.Servers[0].Settings.Routes})
		c.AwaitMesh()
		stallOld := func(d time.Duration) {
			for _, other := range c.Servers[:len(addrs)] {
				link := c.Link(old, other)
				link.Stall()
				time.AfterFunc(d, link.Heal)
			}
		}
		test(t, stallOld, from, addrs[0])
	})
}

func TestInputOfAConnectionIsProcessedBeforeItsSuccessorBegins(t *testing.T) {
	for name, servers := range map[string]int{"one server": 1, "three servers": 3} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				_, addrs := startCluster(t)
				watcher := Open(t, addrs[0], 5, Connect{})
				watcher.Subscribe("+", 0)
				for i := range 12 {
					c := Open(t, addrs[i%servers], 5, Connect{ID: "script", Will: new(at(0, "will", "fired"))})
					c.Send(Packet{Type: SUBSCRIBE, ID: 1, Filters: []Filter{{Topic: "slow/to/add", QoS: 1}}})
					c.Send(retainedAt(0, "t", fmt.Sprint(i)), Packet{Type: DISCONNECT})
					c.Conn.Close()
				}
				for i := range 12 {
					watcher.Receive("t", fmt.Sprint(i))
				}
				time.Sleep(time.Second)
				watcher.Subscribe("+", 0)
				watcher.Receive("t", "11")
			})
		})
	}
}

func TestTakeoverFromASilentOrFloodingConnectionIsPrompt(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, addrs := startCluster(t)
		for i, to := range addrs[:2] {
			for flooding, limit := range map[bool]time.Duration{false: 100 * time.Millisecond, true: time.Second} {
				request := Connect{ID: fmt.Sprint(i, flooding)}
				old := Open(t, addrs[0], 4, request)
				go func() {
					for err := error(nil); flooding && err == nil; time.Sleep(100 * time.Microsecond) {
						_, err = old.Conn.Write(at(0, "t", strings.Repeat("x", 100)).Encode(4))
					}
				}()
				began := time.Now()
				Open(t, to, 4, request)
				if took := time.Since(began); took > limit {
					t.Errorf("the takeover of %q has taken %v", request.ID, took)
				}
			}
		}
	})
}

func TestStalledServerLeavesTheMembershipOfTheNextConnection(t *testing.T) {
	withOldServer(t, func(t *testing.T, stallOld func(time.Duration), from, to string) {
		for _, d := range []time.Duration{800 * time.Millisecond, 3 * time.Second, 8 * time.Second} {
			old := Open(t, from, 5, Connect{ID: "worker"})
			old.Subscribe("$share/g/jobs", 1)
			stallOld(d)
			old.Conn.Close()
			next, _ := openWhenReady(t, func() string { return to }, 5, Connect{ID: "worker"})
			next.Subscribe("$share/g/jobs", 1)
			time.Sleep(d + time.Second)
			Open(t, to, 5, Connect{}).Publish(at(1, "jobs", "job"))
			next.Acknowledge(next.Receive("jobs", "job"))
			next.Disconnect()
		}
	})
}

func TestWillOfATakenOverConnectionDoesNotReplaceALaterRetainedMessage(t *testing.T) {
	withOldServer(t, func(t *testing.T, stallOld func(time.Duration), from, to string) {
		request := persistent("device")
		request.Will = new(retainedAt(1, "status", "offline"))
		for _, d := range []time.Duration{0, 800 * time.Millisecond, 3 * time.Second, 8 * time.Second} {
			for _, closes := range []bool{false, true} {
				old := Open(t, from, 5, request)
				stallOld(d)
				if closes {
					old.Conn.Close()
				}
				next, _ := openWhenReady(t, func() string { return to }, 5, request)
				next.Publish(retainedAt(1, "status", "online"))
				time.Sleep(d + 2*time.Second)
				next.Subscribe("status", 0)
				next.Receive("status", "online")
				next.Unsubscribe("status")
				next.Disconnect()
			}
		}
	})
}

func TestWillsOnOneRetainedTopicAreEachWrittenOnce(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const devices = 60
		c, addrs := startCluster(t)
		watcher, nc := Open(t, addrs[1], 5, Connect{}), c.Servers[0].Connect()
		watcher.Subscribe("status", 0)
		writes, err := nc.SubscribeSync("$MQTT.rmsgs.status")
		must(t, err)
		var clients []*Client
		for range devices {
			clients = append(clients, Open(t, addrs[0], 4, Connect{Will: new(retainedAt(1, "status", "offline"))}))
		}
		for _, client := range clients {
			client.Conn.Close()
		}
		for range devices {
			watcher.Receive("status", "offline")
		}
		must(t, nc.Flush())
		count, _, err := writes.Pending()
		must(t, err)
		equal(t, "writes", count, devices)
	})
}

func TestRetainedWillOfALateServerReachesSubscribers(t *testing.T) {
	withOldServer(t, func(t *testing.T, stallOld func(time.Duration), from, to string) {
		live, stored := Open(t, to, 5, Connect{}), Open(t, to, 5, Connect{})
		live.Subscribe("status", 0)
		stored.Subscribe("status", 1)
		Open(t, from, 5, Connect{ID: "device", Will: new(retainedAt(1, "status", "offline"))})
		stallOld(3 * time.Second)
		openWhenReady(t, func() string { return to }, 5, Connect{ID: "device"})
		live.Receive("status", "offline")
		stored.Receive("status", "offline")
	})
}

func TestWildcardSubscriberDoesNotDelayATakeoverFromADeadServer(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, addrs := startCluster(t)
		config, from := mqttConfig(t, "none", "")
		old := c.Add(testcluster.Settings{Config: config, Routes: c.Servers[0].Settings.Routes})
		c.AwaitMesh()
		_, err := c.Servers[0].Connect().Subscribe(">", func(*nats.Msg) {})
		must(t, err)
		Open(t, from, 4, Connect{ID: "device"})
		old.Kill()
		time.Sleep(time.Second)
		began := time.Now()
		Open(t, addrs[0], 4, Connect{ID: "device"})
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Errorf("the takeover has taken %v", took)
		}
	})
}

func TestNATSClientCannotReleaseASession(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, addrs := startCluster(t)
		nc := c.Servers[0].Connect()
		announcements, err := nc.SubscribeSync("$MQTT.JSA.*.SP.*.*")
		must(t, err)
		time.Sleep(time.Second)
		client := Open(t, addrs[0], 4, Connect{ID: "device"})
		m, err := announcements.NextMsg(time.Second)
		must(t, err)
		tokens := strings.Split(m.Subject, ".")
		for _, s := range c.Servers {
			sender := s.Connect()
			for _, proof := range []string{" 999999", " ", ""} {
				must(t, sender.PublishRequest("$MQTT.JSA.release."+tokens[2], "$MQTT.JSA.x", []byte(tokens[4]+proof)))
			}
		}
		time.Sleep(time.Second)
		client.Ping()
	})
}

func TestTakeoverStopsWaitingForAServerThatLeavesTheCluster(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, addrs := startCluster(t)
		config, from := mqttConfig(t, "none", "")
		old := c.Add(testcluster.Settings{Config: config, Routes: c.Servers[0].Settings.Routes})
		c.AwaitMesh()
		Open(t, from, 4, Connect{ID: "device"})
		link, next := c.Link(old, c.Servers[0]), Dial(t, addrs[0], 4)
		link.Stall()
		next.Write(Connect{ID: "device"}.Encode(4))
		time.Sleep(100 * time.Millisecond)
		link.Cut()
		began := time.Now()
		equal(t, "code", next.Expect(CONNACK).Code, 0)
		if took := time.Since(began); took > 300*time.Millisecond {
			t.Errorf("the takeover has taken %v", took)
		}
	})
}

func TestOnlyTheFirstTakeoverWaitsForASilentServer(t *testing.T) {
	withOldServer(t, func(t *testing.T, stallOld func(time.Duration), from, to string) {
		const devices = 3
		for i := range devices + 1 {
			Open(t, from, 4, Connect{ID: fmt.Sprint(i)})
		}
		takeOver := func(i int) time.Duration {
			began := time.Now()
			Open(t, to, 4, Connect{ID: fmt.Sprint(i)})
			return time.Since(began)
		}
		stallOld(4 * time.Second)
		takeOver(0)
		for i := 1; i < devices; i++ {
			if took := takeOver(i); took > 300*time.Millisecond {
				t.Errorf("takeover %d has taken %v", i, took)
			}
		}
		time.Sleep(4 * time.Second)
		stallOld(500 * time.Millisecond)
		if took := takeOver(devices); took < 500*time.Millisecond {
			t.Errorf("a server that had answered again has got only %v", took)
		}
	})
}

func TestSessionOfACrashedServerNeedsTwoGetsAndOneWrite(t *testing.T) {
	for name, c := range map[string]struct {
		request  Connect
		restarts bool
	}{"clean": {Connect{ID: "device"}, false}, "the server is back": {persistent("device"), true}} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				cluster, addrs := startCluster(t)
				config, from := mqttConfig(t, "none", "")
				old := cluster.Add(testcluster.Settings{Config: config, Routes: cluster.Servers[0].Settings.Routes})
				cluster.AwaitMesh()
				Open(t, from, 4, c.request)
				old.Kill()
				if c.restarts {
					old.Start()
					cluster.AwaitMesh()
					Open(t, from, 4, Connect{}) // its next process takes requests to release a session
				}
				time.Sleep(time.Second)
				responses := subscribe(t, cluster.Servers[0].Connect(), "$MQTT.JSA.>")
				time.Sleep(time.Second)
				Open(t, addrs[0], 4, c.request)
				kinds := make(map[string]int)
				for m, err := responses.NextMsg(time.Second); err == nil; m, err = responses.NextMsg(time.Second) {
					kinds[strings.Split(m.Subject, ".")[3]]++
				}
				equal(t, "requests", kinds, map[string]int{"ML": 2, "SP": 1})
			})
		})
	}
}

func TestWillThatWasUnderWayInAStallDoesNotReplaceALaterRetainedMessage(t *testing.T) {
	withOldServer(t, func(t *testing.T, stallOld func(time.Duration), from, to string) {
		const stall = 13 * time.Second // the old server gives up its check of the session, and writes
		request := persistent("device")
		request.Will = new(retainedAt(1, "status", "offline"))
		old := Open(t, from, 5, request)
		stallOld(stall)
		old.Conn.Close()
		next := Open(t, to, 5, request)
		next.Publish(retainedAt(1, "status", "online"))
		time.Sleep(stall + 2*time.Second)
		next.Subscribe("#", 0)
		next.Receive("status", "online")
		next.Subscribe("+/+", 0)
		next.Ping()
	})
}

func TestWillOfAServerThatWasCutOffDoesNotReplaceALaterRetainedMessage(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, addrs := startCluster(t)
		config, from := mqttConfig(t, "none", "")
		old := c.Add(testcluster.Settings{Config: config, Routes: c.Servers[0].Settings.Routes})
		c.AwaitMesh()
		request := persistent("device")
		request.Will = new(retainedAt(1, "status", "offline"))
		first := Open(t, from, 5, request)
		for _, other := range c.Servers[:len(addrs)] {
			link := c.Link(old, other)
			link.Cut()
			time.AfterFunc(6*time.Second, link.Heal) // after the check of the session has failed
		}
		time.Sleep(100 * time.Millisecond)
		first.Conn.Close()
		next := Open(t, addrs[0], 5, request)
		next.Publish(retainedAt(1, "status", "online"))
		time.Sleep(20 * time.Second)
		next.Subscribe("status", 0)
		next.Receive("status", "online")
	})
}
