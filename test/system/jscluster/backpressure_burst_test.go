//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// burst is the number of flood messages in 16 MiB. The brake takes five seconds for them.
const burst = 512

// systemAccountOnly gives a slowSite the system account that a leaf node listener needs.
const systemAccountOnly = "\naccounts { SYS {} }\nsystem_account: SYS"

func leafListener(addr string) string {
	return fmt.Sprintf("leafnodes { listen: %q, compression: off }", addr)
}

// addLeaf starts a leaf node, and waits until it knows of a subject at its hub.
func addLeaf(c *testcluster.Cluster, hub, config, subject string) *testcluster.Server {
	leaf := c.Add(testcluster.Settings{
		Standalone: true, Config: fmt.Sprintf("%s\nleafnodes { remotes: [{url: \"nats://%s\"}] }", config, hub),
	})
	leaf.AwaitLeafInterest(subject, 1)
	return leaf
}

// storeInFast publishes to the healthy stream of a slowSite, and waits for the acknowledgement.
func storeInFast(t *testing.T, c *wire.Conn) {
	t.Helper()
	c.Send("SUB ack 1\r\n", wire.PubReply("fast", "ack", ""))
	if ack := c.Next(); !strings.Contains(ack, `"stream":"FAST"`) {
		t.Errorf("got %q", ack)
	}
}

func TestABurstIntoASlowStreamDoesNotStopItsConnection(t *testing.T) {
	for _, place := range []string{"at the stream", "behind a route", "behind a leaf node", "over MQTT"} {
		t.Run(place, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				const limit = time.Second
				hub, gateway := freeport.Addr(t), freeport.Addr(t)
				s := slowOptions{
					config: "budgets { server_memory: 256MB }" + systemAccountOnly,
					first:  fmt.Sprintf("%s\nmqtt { listen: %q }", leafListener(hub), gateway),
				}.start(t)
				from := s.Servers[0]
				switch place {
				case "behind a route":
					from = s.Servers[1]
				case "behind a leaf node":
					from = addLeaf(s.Cluster, hub, "", "fast")
					from.AwaitLeafInterest("slow", 1)
				}
				if place == "over MQTT" {
					c := mqtt.Open(t, gateway, 4, mqtt.Connect{ID: "burst"})
					message := mqtt.Packet{Type: mqtt.PUBLISH, Topic: "slow", Payload: strings.Repeat("x", 32<<10)}
					promptly(t, limit, "a ping", func() {
						c.Write([]byte(strings.Repeat(string(message.Encode(4)), burst)))
						c.Ping()
					})
				} else {
					c := wire.Ready(t, from.Addr)
					promptly(t, limit, "another stream", func() {
						c.Send(strings.Repeat(floodMessage, burst))
						storeInFast(t, c)
					})
				}
				s.awaitStored(func() int64 { return burst })
			})
		})
	}
}

func TestAStepDownStoresALongBacklogAndDoesNotStopItsPublisher(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const backlog, later = 100, 15
		s := startSlowSite(t, "", "")
		app := newClient(t, s.Servers[0].Connect())
		app.must("STREAM.UPDATE.SLOW",
			`{"name":"SLOW","subjects":["slow"],"storage":"memory","max_msgs":100,"num_replicas":2}`, nil)
		app.settled("SLOW")
		time.Sleep(10 * time.Second) // until the change is over
		s.brake.delay.Store(int64(150 * time.Millisecond))
		c := wire.Ready(t, s.Servers[0].Addr)
		c.Send(strings.Repeat(floodMessage, backlog))
		c.Sync()
		c.Send("SUB done 1\r\n", wire.PubReply("$JS.API.STREAM.LEADER.STEPDOWN.SLOW", "done", ""))
		publisher := wire.Ready(t, s.Servers[1].Addr)
		for range later {
			promptly(t, 500*time.Millisecond, "a ping", func() {
				publisher.Send(wire.Pub("slow", "later"))
				publisher.Sync()
			})
			time.Sleep(time.Second)
		}
		if response := c.Next(); !strings.Contains(response, `"success":true`) || strings.Contains(response, "error") {
			t.Errorf("got %q", response)
		}
		s.awaitStored(func() int64 { return backlog + later })
	})
}

func TestAFloodFromALeafNodeStaysWithinTheHubsBudget(t *testing.T) {
	const imports = `
		accounts {
			A { jetstream: enabled, users: [{user: a, password: a}], exports: [{service: slow}] }
			B { users: [{user: b, password: b}], imports: [{service: {account: A, subject: slow}, to: imported}] }
			SYS {}
		}
		system_account: SYS
		no_auth_user: a`
	for _, path := range []string{"direct", "over a route", "through an import"} {
		t.Run(path, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				const publishers = 4
				memory, each := testsize.Pick[int64](32<<20, 256<<20), testsize.Pick(200, 2560)
				budget, hub, subject := fmt.Sprintf("budgets { server_memory: %d }", memory), freeport.Addr(t), "slow"
				o := slowOptions{config: budget + systemAccountOnly, first: leafListener(hub)}
				switch path {
				case "over a route":
					o.first, o.second = "", o.first
				case "through an import":
					o.config, o.account = budget+imports, "A"
					hub, subject = "b:b@"+hub, "imported"
				}
				s := o.start(t)
				s.brake.delay.Store(int64(5 * time.Millisecond))
				leaf := addLeaf(s.Cluster, hub, budget, subject)
				var floods sync.WaitGroup
				for range publishers {
					message := strings.Replace(floodMessage, "slow", subject, 1)
					flood(t, wire.Ready(t, leaf.Addr).Raw(), message, each, &floods)
				}
				if subject == "slow" {
					time.Sleep(time.Second)
					c := wire.Ready(t, leaf.Addr)
					promptly(t, 100*time.Millisecond, "another stream", func() { storeInFast(t, c) })
				}
				floods.Wait()
				s.awaitStored(func() int64 { return int64(publishers * each) })
				if peak := s.brake.inbox.Load(); peak > memory/8*3 {
					t.Errorf("the inboxes have held %d bytes", peak)
				}
			})
		})
	}
}

func TestAFloodToAStalledHubWaitsWithinTheLeafNodesBudget(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, addr := testcluster.Start(t, testcluster.Options{}), freeport.Addr(t)
		hub := c.Add(testcluster.Settings{Standalone: true, Config: leafListener(addr)})
		subscriber := wire.Ready(t, hub.Addr)
		subscriber.Send("SUB core 1\r\n")
		leaf := addLeaf(c, addr, smallBudget, "core")
		p := stalledPair{near: leaf, link: c.Link(leaf, hub)}
		p.link.Stall()
		flooded := p.flood(t, 2*heldFlood)
		expectHeld(t, flooded)
		if used, n := memoryOf(leaf).Hubs.Used(), dropped(leaf, drops.SlowConsumer); used > 5<<20 || n > 0 {
			t.Errorf("%d bytes are queued, and %d messages dropped", used, n)
		}
		p.link.Cut()
		<-flooded
	})
}
