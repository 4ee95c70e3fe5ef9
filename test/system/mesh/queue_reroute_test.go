//go:build integration

package mesh

import (
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	// workerUsers has a user who may join the group of "jobs.*", but may not get "jobs.open".
	workerUsers = `no_auth_user: app
authorization { users: [{user: app, password: p}
  {user: blind, password: p, permissions: {subscribe: {deny: jobs.open}}}] }
`
	// settled exceeds the time that interest or a message needs on the in-memory network.
	settled = 100 * time.Millisecond
)

// tally counts the copies of numbered messages.
type tally struct {
	mu     sync.Mutex
	copies map[string]int
}

func (c *tally) subscribe(t *testing.T, nc *nats.Conn, subject, queue string) *nats.Subscription {
	return must(nc.QueueSubscribe(subject, queue, func(m *nats.Msg) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.copies == nil {
			c.copies = make(map[string]int)
		}
		c.copies[string(m.Data)]++
	}))(t)
}

func (c *tally) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.copies)
}

// expectEachOnce checks that exactly the first n messages have arrived, each once.
func (c *tally) expectEachOnce(t *testing.T, who string, n int) {
	t.Helper()
	time.Sleep(settled)
	c.mu.Lock()
	defer c.mu.Unlock()
	byCopies := make(map[int]int)
	for i := range n {
		byCopies[c.copies[strconv.Itoa(i)]]++
	}
	if byCopies[1] != n || len(c.copies) != n {
		t.Errorf("%s got %d of %d messages; by the number of copies: %v", who, len(c.copies), n, byCopies)
	}
}

// publishWhile sends numbered messages until change returns, and returns their number.
func publishWhile(t *testing.T, nc *nats.Conn, subject string, change func()) (n int) {
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for ; ; n++ {
			select {
			case <-stop:
				return
			case <-time.After(200 * time.Microsecond):
			}
			if err := nc.Publish(subject, []byte(strconv.Itoa(n))); err != nil {
				t.Error(err)
			}
		}
	}()
	change()
	close(stop)
	<-stopped
	return n
}

// addLeafCluster starts n servers that each connect to a hub.
func addLeafCluster(t *testing.T, c *testcluster.Cluster, n int, config, hub string) (servers []*member) {
	for _, s := range reserveDomain(t, c, "EDGE", n) {
		s.Settings.Config = config + leafBlock("", "", remote(hub, ""))
		s.Start()
		servers = append(servers, s.member)
	}
	return servers
}

// workerSites are the places of a publisher, of a worker that gets its jobs first, and of another worker.
var workerSites = map[string]func(*testing.T) (publisher, first, other *member){
	"back over a route": func(t *testing.T) (_, _, _ *member) {
		s := testcluster.Start(t, testcluster.Options{Servers: 2, Config: workerUsers}).Servers
		return s[0], s[1], s[0]
	},
	"on to a third server": func(t *testing.T) (_, _, _ *member) {
		s := testcluster.Start(t, testcluster.Options{Servers: 3, Config: workerUsers}).Servers
		return s[0], s[1], s[2]
	},
	"on to the hub": func(t *testing.T) (_, _, _ *member) {
		c := network(t, nil)
		hub, address := addHub(c, workerUsers, "")
		s := addLeafCluster(t, c, 2, workerUsers, address)
		return s[0], s[1], hub
	},
	"through the hub to another leaf node": func(t *testing.T) (_, _, _ *member) {
		c := network(t, nil)
		hub, address := addHub(c, workerUsers, "")
		return hub, addSpoke(c, workerUsers, remote(address, "")), addSpoke(c, workerUsers, remote(address, ""))
	},
	"on to a third cluster": func(t *testing.T) (_, _, _ *member) {
		c, s := network(t, nil), settings{Config: workerUsers}
		a := startCluster(c, "A", 1, s)[0]
		near, far := startCluster(c, "B", 1, s, a)[0], startCluster(c, "C", 1, s, a)[0]
		c.Link(a, far).SetLatency(5 * time.Millisecond)
		return a, near, far
	},
}

// eachWorkerSite runs test with a plain subscriber on each server, which must get each job once.
func eachWorkerSite(t *testing.T, test func(t *testing.T, publisher, first, other *member) (published int)) {
	for name, start := range workerSites {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				publisher, first, other := start(t)
				time.Sleep(10 * time.Second) // gateways measure their distance
				subscribers := map[*member]*tally{publisher: {}, first: {}, other: {}}
				for s, got := range subscribers {
					got.subscribe(t, s.Connect(), "jobs.open", "")
				}
				n := test(t, publisher, first, other)
				for s, got := range subscribers {
					got.expectEachOnce(t, "the subscriber on "+s.Name, n)
				}
			})
		})
	}
}

func TestDrainingAWorkerLosesNoJob(t *testing.T) {
	eachWorkerSite(t, func(t *testing.T, publisher, first, other *member) int {
		var group tally
		group.subscribe(t, other.Connect(), "jobs.open", "q")
		worker := first.Connect()
		time.Sleep(settled)
		n := publishWhile(t, publisher.Connect(), "jobs.open", func() {
			for range 10 {
				sub := group.subscribe(t, worker, "jobs.open", "q")
				time.Sleep(10 * time.Millisecond)
				if err := sub.Drain(); err != nil {
					t.Fatal(err)
				}
				time.Sleep(5 * time.Millisecond)
			}
		})
		group.expectEachOnce(t, "the group", n)
		return n
	})
}

func TestAJobPassesDeniedMembers(t *testing.T) {
	eachWorkerSite(t, func(t *testing.T, publisher, first, other *member) int {
		var group, denied tally
		group.subscribe(t, other.Connect(), "jobs.open", "q")
		denied.subscribe(t, first.Connect(as("blind")), "jobs.*", "q")
		time.Sleep(settled)
		n := publishWhile(t, publisher.Connect(), "jobs.open", func() { time.Sleep(10 * time.Millisecond) })
		group.expectEachOnce(t, "the group", n)
		denied.expectEachOnce(t, "the denied member", 0)
		return n
	})
}

func TestAJobThatNoMemberAcceptsVisitsEachServerOnce(t *testing.T) {
	for _, size := range []int{3, 8} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, testcluster.Options{
					Servers: size, Config: quiet + workerUsers, Cluster: "pool_size: 1",
				})
				for _, s := range c.Servers {
					new(tally).subscribe(t, s.Connect(as("blind")), "jobs.*", "q")
				}
				time.Sleep(settled)
				natsgo.Publish(t, c.Servers[0].Connect(), "jobs.open", "0")
				time.Sleep(settled)
				var frames int64
				for _, s := range c.Servers {
					for _, route := range s.Router().Routes(false) {
						frames += route.Received.Messages
					}
				}
				if frames != int64(size) {
					t.Errorf("the routes have carried %d messages", frames)
				}
			})
		})
	}
}

func TestAJobDoesNotReturnToAPublisherWithoutEcho(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := testcluster.Start(t, testcluster.Options{Servers: 3, Config: workerUsers}).Servers
		var own, group tally
		publisher := s[0].Connect(nats.NoEcho())
		own.subscribe(t, publisher, "jobs.open", "q")
		new(tally).subscribe(t, s[1].Connect(as("blind")), "jobs.*", "q")
		group.subscribe(t, s[2].Connect(), "jobs.open", "q")
		time.Sleep(settled)
		n := publishWhile(t, publisher, "jobs.open", func() { time.Sleep(10 * time.Millisecond) })
		group.expectEachOnce(t, "the other member", n)
		own.expectEachOnce(t, "the publisher", 0)
	})
}

func TestAReroutedRequestFollowsTheInterestInItsInbox(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, workerUsers, "")
		s := addLeafCluster(t, c, 2, workerUsers, address)
		c.Link(s[0], hub).SetLatency(10 * time.Millisecond)
		time.Sleep(5 * time.Second)
		must(hub.Connect().QueueSubscribe("jobs.open", "q", func(m *nats.Msg) { _ = m.Respond(nil) }))(t)
		new(tally).subscribe(t, s[1].Connect(as("blind")), "jobs.*", "q")
		time.Sleep(settled)
		requester := s[0].Connect(nats.UseOldRequestStyle())
		for range 10 {
			must(requester.Request("jobs.open", nil, time.Second))(t)
		}
	})
}

// The race needs real time: a publisher's batch must be under way while the worker's connection is read.
func TestADrainWaitsForJobsThatAPublisherHasStaged(t *testing.T) {
	t.Parallel()
	s := network(t, nil).Add(settings{Standalone: true})
	var group tally
	stays, worker, publisher := s.Connect(), s.Connect(), s.Connect()
	last := group.subscribe(t, stays, "jobs", "q")
	natsgo.Flush(t, stays)
	n := 0
	for range 100 {
		sub := group.subscribe(t, worker, "jobs", "q")
		closed := sub.StatusChanged(nats.SubscriptionClosed)
		natsgo.Flush(t, worker)
		for i := range 1000 {
			if err := publisher.Publish("jobs", []byte(strconv.Itoa(n+i))); err != nil {
				t.Fatal(err)
			}
		}
		n += 1000
		if err := sub.Drain(); err != nil {
			t.Fatal(err)
		}
		natsgo.Await(t, "the end of the drain", closed)
	}
	natsgo.Flush(t, publisher)
	closed := last.StatusChanged(nats.SubscriptionClosed)
	if err := last.Drain(); err != nil {
		t.Fatal(err)
	}
	natsgo.Await(t, "the end of the last drain", closed)
	group.expectEachOnce(t, "the group", n)
}

const mappedJobs = "mappings { jobs: work }\n"

func TestAnAllowedQueueGroupLeavesTheEntryServerItsJobs(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, `no_auth_user: app, authorization { users: [{user: app, password: p}
			{user: edge, password: p, permissions: {subscribe: [">", "jobs q"]}}] }`, "")
		var group tally
		for _, s := range addLeafCluster(t, c, 3, mappedJobs, "edge:p@"+address) {
			group.subscribe(t, s.Connect(), "work", "q")
		}
		time.Sleep(5 * time.Second)
		n := publishWhile(t, hub.Connect(), "jobs", func() { time.Sleep(5 * time.Millisecond) })
		group.expectEachOnce(t, "the group", n)
	})
}

func TestAnEntryServerWithoutRoutesServesTheGroupsOfItsCluster(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, "", "")
		s := addLeafCluster(t, c, 2, mappedJobs, address)
		time.Sleep(5 * time.Second)
		c.Link(s[0], s[1]).Cut()
		var remote, everywhere, plain tally
		remote.subscribe(t, s[1].Connect(), "work", "remote")
		plain.subscribe(t, s[1].Connect(), "work", "")
		for _, server := range s {
			everywhere.subscribe(t, server.Connect(), "work", "everywhere")
		}
		time.Sleep(settled)
		const publishers = 30 // each keeps to one entry server
		for i := range publishers {
			natsgo.Publish(t, hub.Connect(), "jobs", strconv.Itoa(i))
		}
		remote.expectEachOnce(t, "the group on one server", publishers)
		everywhere.expectEachOnce(t, "the group on both servers", publishers)
		plain.expectEachOnce(t, "the subscriber", publishers)
	})
}

func TestWhatAnEntryServerLeavesToItsHubStaysInItsCluster(t *testing.T) {
	const sharedWork = `no_auth_user: a, accounts {
		A { users: [{user: a, password: p}], exports: [{stream: work}] }
		B { users: [{user: b, password: p}], imports: [{stream: {account: A, subject: work}}] } }
	`
	for name, secondHub := range map[string]int{"one hub": 0, "two hubs": 1} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := network(t, nil)
				var own, others tally
				var hubs []*member
				var addresses []string
				for _, hub := range reserveDomain(t, c, "HUB", 2) {
					address := hub.ReserveLeafAddr()
					hub.Settings.Config = sharedWork + leafBlock(address, "no_advertise: true")
					hub.Start()
					hubs = append(hubs, hub.member)
					addresses = append(addresses, "a:p@"+address)
					for _, nc := range []*nats.Conn{
						hub.Connect(), hub.Connect(as("b")), addSpoke(c, "", remote("a:p@"+address, "")).Connect(),
					} {
						others.subscribe(t, nc, "work", "q")
					}
				}
				edge := reserveDomain(t, c, "EDGE", 2)
				for i, s := range edge {
					s.Settings.Config = mappedJobs + leafBlock("", "", remote(addresses[i*secondHub], ""))
					s.Start()
				}
				time.Sleep(5 * time.Second)
				c.Link(edge[0].member, edge[1].member).Cut()
				own.subscribe(t, edge[1].Connect(), "work", "q")
				time.Sleep(5 * time.Second)
				const publishers = 30 // each chooses its own entry server
				for i := range publishers {
					natsgo.Publish(t, hubs[0].Connect(), "jobs", strconv.Itoa(i))
				}
				own.expectEachOnce(t, "the group in the leaf cluster", publishers)
				others.expectEachOnce(t, "the groups of that name elsewhere", 0)
			})
		})
	}
}

func TestAnEntryServerWithAllItsRoutesSendsNothingBack(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, quiet, "")
		s := addLeafCluster(t, c, 3, quiet+mappedJobs, address)
		var group tally
		group.subscribe(t, s[1].Connect(), "work", "q")
		time.Sleep(5 * time.Second)
		c.Link(s[0], s[1]).Cut()
		time.Sleep(time.Second)
		c.Link(s[0], s[1]).Heal()
		time.Sleep(10 * time.Second)
		const publishers = 30
		for i := range publishers {
			natsgo.Publish(t, hub.Connect(), "jobs", strconv.Itoa(i))
		}
		group.expectEachOnce(t, "the group", publishers)
		for _, link := range hub.AwaitLeafs(3) {
			if link.Received.Messages > 0 {
				t.Errorf("a leaf node has sent %d messages to the hub", link.Received.Messages)
			}
		}
	})
}

func TestTheGroupsOfALeafClusterLeaveRoomForTheInterestOfItsHub(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, "", "")
		s := addLeafCluster(t, c, 2, "max_subscriptions: 20\n", address)
		time.Sleep(5 * time.Second)
		var got tally
		for i := range 30 {
			got.subscribe(t, s[i%2].Connect(), fmt.Sprint("jobs.", i), "q")
		}
		time.Sleep(settled)
		got.subscribe(t, hub.Connect(), "up", "")
		time.Sleep(settled)
		n := publishWhile(t, s[0].Connect(), "up", func() { time.Sleep(5 * time.Millisecond) })
		got.expectEachOnce(t, "the subscriber on the hub", n)
	})
}

const reroutingLeaf = `"trellis_extensions":{"groups_only":true,"reroutes":true}`

func TestARestrictedLeafNodeCannotKeepAJobFromPlainSubscribers(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		hub, address := addHub(network(t, nil), quiet+restrictedEdge, "")
		var worker, audit tally
		worker.subscribe(t, hub.Connect(), "jobs.a", "q")
		audit.subscribe(t, hub.Connect(), "jobs.>", "")
		time.Sleep(settled)
		edge := offerLeaf(t, address, login("edge"), reroutingLeaf)
		edge.Send("LMSG jobs.a | q q ^rAAAAAA $ $ 1\r\n0\r\n")
		worker.expectEachOnce(t, "the worker", 0)
		audit.expectEachOnce(t, "the subscriber", 0)
		edge.Send("LMSG jobs.a | q 1\r\n0\r\n")
		worker.expectEachOnce(t, "the worker", 1)
		audit.expectEachOnce(t, "the subscriber", 1)
	})
}

// drainBehindHub publishes on the hub, while a worker on one leaf node drains and one on another leaf node stays.
func drainBehindHub(t *testing.T, hubConfig, user, published, delivered string) {
	c := network(t, nil)
	hub, address := addHub(c, hubConfig, "")
	first, other := addSpoke(c, "", remote(user+address, "")), addSpoke(c, "", remote(user+address, ""))
	var group tally
	group.subscribe(t, other.Connect(), delivered, "q")
	worker := first.Connect()
	time.Sleep(5 * time.Second)
	n := publishWhile(t, hub.Connect(), published, func() {
		for range 10 {
			sub := group.subscribe(t, worker, delivered, "q")
			time.Sleep(10 * time.Millisecond)
			if err := sub.Drain(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
	group.expectEachOnce(t, "the group", n)
}

func TestAJobThatReturnsToItsHubIsNotMappedAgain(t *testing.T) {
	for name, test := range map[string]struct{ mappings, published, delivered string }{
		"a chain":   {"jobs: work, work: other", "jobs", "work"},
		"wildcards": {`"jobs.*": "work.{{wildcard(1)}}", "work.*": "other.$1"`, "jobs.a", "work.a"},
		"weights":   {"jobs.a: [{destination: jobs.b, weight: 50}]", "jobs.a", "jobs.*"},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				drainBehindHub(t, "mappings {"+test.mappings+"}\n", "", test.published, test.delivered)
			})
		})
	}
}

const restrictedEdge = `no_auth_user: app, authorization { users: [
	{user: app, password: p}, {user: edge, password: p, permissions: {publish: "jobs.>"}}] }
`

func TestARestrictedLeafNodeReturnsTheJobsThatItMayPublish(t *testing.T) {
	vnet.Test(t, func(t *testing.T) { drainBehindHub(t, restrictedEdge, "edge:p@", "jobs.a", "jobs.a") })
}

func TestALeafNodeCannotBypassAMappingByReturningAJob(t *testing.T) {
	for name, mappings := range map[string]string{
		"no mapping leads to the subject":       "jobs.a: sink",
		"the user may not publish what does so": "jobs.a: sink, approved: jobs.a",
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				hub, address := addHub(network(t, nil), quiet+restrictedEdge+"mappings {"+mappings+"}\n", "")
				var worker tally
				worker.subscribe(t, hub.Connect(), "jobs.a", "q")
				time.Sleep(settled)
				edge := offerLeaf(t, address, login("edge"), reroutingLeaf)
				edge.Send("LMSG jobs.a | q q ^hAAAAAA $ $ 1\r\n0\r\n")
				worker.expectEachOnce(t, "the worker", 0)
			})
		})
	}
}

func TestAJobFindsTheOnlyPermittedMemberBehindAnyHub(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := network(t, nil)
		var servers []*member
		for _, hub := range reserveDomain(t, c, "HUB", 4) {
			address := hub.ReserveLeafAddr()
			hub.Settings.Config = workerUsers + leafBlock(address, "no_advertise: true")
			hub.Start()
			servers = append(servers, hub.member)
			for range 2 {
				servers = append(servers, addSpoke(c, workerUsers, remote(address, "")))
			}
		}
		for _, s := range servers {
			new(tally).subscribe(t, s.Connect(as("blind")), "jobs.*", "q")
		}
		var group tally
		group.subscribe(t, servers[len(servers)-1].Connect(), "jobs.open", "q")
		time.Sleep(5 * time.Second)
		n := publishWhile(t, servers[0].Connect(), "jobs.open", func() { time.Sleep(settled) })
		group.expectEachOnce(t, "the group", n)
	})
}
