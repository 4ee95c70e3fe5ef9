//go:build integration

package mesh

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const twoTenants = "accounts { A { users: [{user: A, password: p}] }, B { users: [{user: B, password: p}] } }\n"

func TestAReloadKeepsTheRoutesOfOtherAccounts(t *testing.T) {
	for name, change := range map[string]struct{ before, after string }{
		"another account loses its route": {"accounts: [B]", ""},
		"the pool gets another size":      {"accounts: [A]", "accounts: [A], pool_size: 5"},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, testcluster.Options{
					Servers: 2, Config: twoTenants, Cluster: change.before,
				})
				var gotA, gotB tally
				gotA.subscribe(t, c.Servers[1].Connect(as("A")), "news", "")
				gotB.subscribe(t, c.Servers[1].Connect(as("B")), "news", "")
				time.Sleep(5 * time.Second)
				n := publishWhile(t, c.Servers[0].Connect(as("A")), "news", func() {
					for _, s := range c.Servers {
						s.Settings.Cluster = change.after
						s.Reload()
						time.Sleep(10 * time.Millisecond)
					}
				})
				gotA.expectEachOnce(t, "account A", n)
				time.Sleep(5 * time.Second)
				n = publishWhile(t, c.Servers[0].Connect(as("B")), "news", func() { time.Sleep(time.Millisecond) })
				gotB.expectEachOnce(t, "account B, afterwards", n)
			})
		})
	}
}

// The race between publishers and the switch to a new route needs real time.
func TestReplacingRoutesKeepsTheOrderOfAFlood(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, testcluster.Options{Servers: 2, Config: twoTenants})
	stop := make(chan struct{})
	var floods sync.WaitGroup
	for _, account := range []string{"A", "B"} {
		for i, from := range c.Servers {
			prefix := fmt.Sprint("from", i)
			sub := must(c.Servers[1-i].Connect(as(account)).SubscribeSync(prefix + ".*"))(t)
			from.AwaitInterest(account, prefix+".*", 1)
			publisher := from.Connect(as(account))
			floods.Go(func() { floodInOrder(t, publisher, prefix, sub, stop) })
		}
	}
	for _, options := range []string{
		"pool_size: 5", "accounts: [A]", "accounts: [B], compression: on", "pool_size: -1", "pool_size: 1", "",
	} {
		for _, s := range c.Servers {
			s.Settings.Cluster = options
			s.Reload()
		}
		c.AwaitMesh()
	}
	close(stop)
	floods.Wait()
}

// floodInOrder sends bursts of numbered messages on several subjects until stop closes, and expects them in order.
func floodInOrder(t *testing.T, nc *nats.Conn, prefix string, sub *nats.Subscription, stop <-chan struct{}) {
	const burst = 2000
	for first := 0; ; first += burst {
		for n := first; n < first+burst; n++ {
			if err := nc.Publish(fmt.Sprint(prefix, ".", n%7), fmt.Append(nil, n)); err != nil {
				t.Error(err)
			}
		}
		for n := first; n < first+burst; n++ {
			if m, err := sub.NextMsg(time.Minute); err != nil || string(m.Data) != fmt.Sprint(n) {
				t.Errorf("%s: message %d is missing or late: %v, %v", prefix, n, m, err)
				return
			}
		}
		select {
		case <-stop:
			return
		default:
		}
	}
}

// An account whose requests and interest took two connections would lose a response whenever the request was faster.
func TestServersWithDifferentPoolSizesUseOneRouteForAnAccount(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const tenants = 10
		config := quiet + "accounts {\n"
		for i := range tenants {
			config += fmt.Sprintf("T%d { users: [{user: T%[1]d, password: p}] }\n", i)
		}
		config += "}"
		c := network(t, nil)
		small := c.Add(settings{Config: config, Cluster: "pool_size: 3"})
		large := c.Add(settings{Config: config, Cluster: "pool_size: 5", Routes: []string{small.RouteURL()}})
		c.AwaitMesh()
		for i := range tenants {
			user := as(fmt.Sprint("T", i))
			must(large.Connect(user).Subscribe("ask", func(m *nats.Msg) { _ = m.Respond(nil) }))(t)
			time.Sleep(settled)
			before := small.Router().Routes(false)
			requester := small.Connect(user, nats.UseOldRequestStyle())
			for range 20 {
				must(requester.Request("ask", nil, time.Second))(t)
			}
			for j, route := range small.Router().Routes(false) {
				requests := route.Sent.Messages - before[j].Sent.Messages
				if responses := route.Received.Messages - before[j].Received.Messages; requests != responses {
					t.Errorf("T%d: a route has carried %d requests and %d responses", i, requests, responses)
				}
			}
		}
	})
}

func TestNewPermissionsOfALeafNodeInterruptOnlyWhatTheyDeny(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		denying := func(subject string) string {
			return fmt.Sprintf(`{user: edge, password: p,
				permissions: {publish: {deny: %q}, subscribe: {deny: %[1]q}}}`, subject)
		}
		c := network(t, nil)
		hub, address := addHub(c,
			"no_auth_user: app, authorization { users: [{user: app, password: p}, "+denying("*.old")+"] }\n", "")
		spoke := addSpoke(c, "", remote("edge:p@"+address, ""))
		time.Sleep(5 * time.Second)
		directions := map[string][2]*member{"up": {spoke, hub}, "down": {hub, spoke}}
		got := make(map[string]*tally)
		for direction, ends := range directions {
			for _, name := range []string{".always", ".old", ".new", ".*"} {
				got[direction+name] = new(tally)
				got[direction+name].subscribe(t, ends[1].Connect(), direction+name, "")
			}
		}
		time.Sleep(settled)
		var up int
		down := publishWhile(t, hub.Connect(), "down.always", func() {
			up = publishWhile(t, spoke.Connect(), "up.always", func() {
				publishWhile(t, spoke.Connect(), "up.new", func() { // some are under way when they are denied
					time.Sleep(10 * time.Millisecond)
					hub.Settings.Config = strings.Replace(hub.Settings.Config, denying("*.old"), denying("*.new"), 1)
					hub.Reload()
					time.Sleep(settled)
				})
			})
		})
		got["down.always"].expectEachOnce(t, "the spoke", down)
		got["up.always"].expectEachOnce(t, "the hub", up)
		for direction, ends := range directions {
			got[direction+".new"].reset()
			got[direction+".*"].reset()
			natsgo.Publish(t, ends[0].Connect(), direction+".old", "0")
			natsgo.Publish(t, ends[0].Connect(), direction+".new", "1")
			got[direction+".old"].expectEachOnce(t, direction+", now allowed", 1)
			got[direction+".new"].expectEachOnce(t, direction+", now denied", 0)
			got[direction+".*"].expectEachOnce(t, direction+", with a wildcard", 1)
		}
	})
}

func TestNewPermissionsOfALeafNodeApplyToItsAcknowledgements(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const pulls = `allow: "$JS.hub.API.CONSUMER.MSG.NEXT.S.c"`
		const open, closed = `{` + pulls + `}`, `{` + pulls + `, deny: "$JS.ACK.>"}`
		const ack = "$JS.ACK.S.c.1.1.1.1700000000000000000.0"
		c := network(t, nil)
		hub, address := addHub(c, `no_auth_user: app, authorization { users: [
			{user: app, password: p}, {user: edge, password: p, permissions: {publish: `+open+"}}] }\n", "")
		var acks tally
		acks.subscribe(t, hub.Connect(), ack, "")
		edge := offerLeaf(t, address, login("edge"), `"trellis_extensions":{"updates_permissions":true}`)
		for _, step := range []struct {
			from, to string
			arrive   int
		}{{open, closed, 0}, {closed, open, 1}} {
			time.Sleep(5 * time.Second)
			hub.Settings.Config = strings.Replace(hub.Settings.Config, step.from, step.to, 1)
			hub.Reload()
			time.Sleep(settled)
			edge.Send("LMSG " + ack + " 1\r\n0\r\n")
			acks.expectEachOnce(t, "with "+step.to+", the consumer", step.arrive)
		}
	})
}

func TestReorderingTheURLsOfARemoteKeepsItsConnection(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, "", "")
		spoke := addSpoke(c, "", remote(address, ""))
		var got tally
		got.subscribe(t, spoke.Connect(), "news", "")
		hub.AwaitLeafInterest("news", 1)
		before := hub.AwaitLeafs(1)[0].ID
		n := publishWhile(t, hub.Connect(), "news", func() {
			spoke.Settings.Config = leafBlock("", "", remote(address, "no_randomize: true"))
			spoke.Reload()
			time.Sleep(settled)
		})
		got.expectEachOnce(t, "the subscriber", n)
		if hub.AwaitLeafs(1)[0].ID != before {
			t.Error("the leaf node has connected again")
		}
	})
}
