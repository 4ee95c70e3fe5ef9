//go:build integration

package mqtt

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	memberWindow    = 50
	memberWindowSet = "max_ack_pending: 50"
)

// twoPlaces is the MQTT addresses of a server near the streams and of one further away.
type twoPlaces struct {
	cluster   *testcluster.Cluster
	server    *testcluster.Server // the near one
	near, far string
}

// link returns the link between the first two servers.
func (p twoPlaces) link() *vnet.Link { return p.cluster.Link(p.server, p.cluster.Servers[1]) }

func inOneCluster(t *testing.T, jetstream string) twoPlaces {
	c := testcluster.Start(t, testcluster.Options{})
	var addrs, routes []string
	for range 3 {
		routes = append(routes, c.Reserve().RouteURL())
	}
	for _, s := range c.Servers {
		config, addr := mqttConfig(t, jetstream, memberWindowSet)
		addrs = append(addrs, addr)
		s.Settings = testcluster.Settings{Config: config, Routes: routes}
		s.Start()
	}
	c.AwaitMesh()
	return twoPlaces{cluster: c, server: c.Servers[0], near: addrs[0], far: addrs[1]}
}

func acrossALeafNode(t *testing.T) twoPlaces {
	c := testcluster.Start(t, testcluster.Options{})
	hub := c.Reserve()
	listen := hub.ReserveLeafAddr()
	config, near := mqttConfig(t, "domain: hub", memberWindowSet)
	config += fmt.Sprintf("leafnodes { listen: %q }", listen)
	hub.Settings = testcluster.Settings{Standalone: true, Config: config}
	hub.Start()
	config, far := mqttConfig(t, "none", "js_domain: hub\n"+memberWindowSet)
	remote := fmt.Sprintf(`leafnodes { remotes: [{ url: "nats://%s" }] }`, listen)
	c.Add(testcluster.Settings{Standalone: true, Config: config + remote})
	hub.AwaitLeafs(1)
	return twoPlaces{c, hub, near, far}
}

func acrossAGateway(t *testing.T) twoPlaces {
	c := testcluster.Start(t, testcluster.Options{})
	east := c.ReserveCluster("east", 2, testcluster.Settings{})
	west := c.ReserveCluster("west", 2, testcluster.Settings{})
	var addrs []string
	for _, s := range c.Servers {
		config, addr := mqttConfig(t, "", "stream_replicas: 1\n"+memberWindowSet)
		addrs = append(addrs, addr)
		s.Settings.Config = config
		s.Settings.Gateways = []string{testcluster.Remote(east...), testcluster.Remote(west...)}
		s.Start()
	}
	c.AwaitSuperCluster()
	return twoPlaces{cluster: c, server: east[0], near: addrs[0], far: addrs[2]}
}

var placesOfMembers = map[string]func(*testing.T) twoPlaces{
	"cluster": func(t *testing.T) twoPlaces { return inOneCluster(t, "") },
	"limit that refuses a wider window": func(t *testing.T) twoPlaces {
		return inOneCluster(t, "limits { "+memberWindowSet+" }")
	},
	"leaf node": acrossALeafNode,
	"gateway":   acrossAGateway,
}

func joinJobs(t *testing.T, addr string, qos byte, request Connect) *Client {
	c, _ := openWhenReady(t, func() string { return addr }, 5, request)
	c.Subscribe("$share/g/jobs", qos)
	return c
}

func (p twoPlaces) deliveries(t *testing.T) int {
	return int((<-streamsOf(t, p.server.Connect()).Consumers("$MQTT_msgs")).Delivered.Consumer)
}

func TestHealthyMemberGoesOnWhereverAnotherHangs(t *testing.T) {
	const jobs = 500
	for name, start := range placesOfMembers {
		for qos := range byte(2) {
			t.Run(fmt.Sprint(name, ", QoS ", qos), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) {
					places := start(t)
					joinJobs(t, places.near, 1, Connect{})
					publishNumbered(Open(t, places.near, 4, Connect{}), "jobs", jobs, 0)
					healthy, seen := joinJobs(t, places.far, qos, Connect{}), make(map[string]bool)
					began := time.Now()
					for range jobs - memberWindow {
						p := healthy.Expect(PUBLISH)
						equal(t, "repeated", seen[p.Payload], false)
						seen[p.Payload] = true
						healthy.Acknowledge(p)
					}
					if took := time.Since(began); took > 5*time.Second {
						t.Errorf("the healthy member has needed %v", took)
					}
					time.Sleep(time.Minute)
					if n := places.deliveries(t); n > jobs+2*memberWindow { // those that have waited move once
						t.Errorf("%d deliveries for %d jobs", n, jobs)
					}
				})
			})
		}
	}
}

func TestSlowMemberNeitherThrottlesItsGroupNorReturnsJobs(t *testing.T) {
	const jobs = 1000
	for name, start := range placesOfMembers {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				places := start(t)
				slow := joinJobs(t, places.near, 1, Connect{Props: Properties{ReceiveMaximum: new(uint16(1))}})
				healthy := joinJobs(t, places.far, 1, Connect{})
				g := newGroup(t)
				g.work(slow, 200*time.Millisecond)
				g.work(healthy, 0)
				began := time.Now()
				publishNumbered(Open(t, places.near, 4, Connect{}), "jobs", jobs, 0)
				for range jobs - 3*memberWindow {
					g.next()
				}
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("the group has needed %v", took)
				}
				for range 3 * memberWindow {
					g.next()
				}
				equal(t, "deliveries", places.deliveries(t), jobs)
			})
		})
	}
}

func TestServerOfAHungMemberTakesJobsAgainWhenItIsTheLast(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		places := acrossALeafNode(t)
		hung := joinJobs(t, places.near, 1, Connect{Props: Properties{ReceiveMaximum: new(uint16(1))}})
		other, pub := joinJobs(t, places.far, 1, Connect{}), Open(t, places.near, 4, Connect{})
		publishNumbered(pub, "jobs", 2, 0)
		other.Acknowledge(other.Receive("jobs", "1 "))
		other.Disconnect()
		time.Sleep(time.Second)
		bound := (<-streamsOf(t, places.server.Connect()).Consumers("$MQTT_msgs")).PushBound
		equal(t, "the consumer is active", bound, true)
		pub.Publish(at(1, "jobs", "later"))
		hung.Acknowledge(hung.Receive("jobs", "0 "))
		hung.Receive("jobs", "later")
	})
}

// startSites starts a hub and a leaf node, whose users are "worker" by default. The leaf node logs in as "site".
func startSites(t *testing.T, sitePermissions, leafDomain, leafOptions string) (hubAddr, leafAddr string) {
	c := testcluster.Start(t, testcluster.Options{})
	hub := c.Reserve()
	listen := hub.ReserveLeafAddr()
	config, hubAddr := mqttConfig(t, "domain: hub", memberWindowSet)
	config += fmt.Sprintf(`leafnodes { listen: %q }
		authorization { users: [{ user: worker, password: p }, { user: site, password: p, %s }] }
		no_auth_user: worker`, listen, sitePermissions)
	hub.Settings = testcluster.Settings{Standalone: true, Config: config}
	hub.Start()
	if leafDomain == "" {
		config, leafAddr = mqttConfig(t, "none", "js_domain: hub\n"+memberWindowSet)
	} else {
		config, leafAddr = mqttConfig(t, "domain: "+leafDomain, memberWindowSet)
	}
	config += fmt.Sprintf("leafnodes { remotes: [{ url: \"nats://site:p@%s\" }] }\n%s", listen, leafOptions)
	startScripted(c.Reserve(), config)
	hub.AwaitLeafs(1)
	return hubAddr, leafAddr
}

func TestJobsOfABusyMemberAreNotLostToAServerThatMayNotHaveThem(t *testing.T) {
	const jobs = 4 * memberWindow
	const denies = `permissions { subscribe { deny: ["jobs.secret"] } }`
	const limitedUser = `authorization { users: [{ user: limited, password: p, ` + denies + ` }] }
		no_auth_user: limited`
	const transform = `transforms: [{ name: hide, driver: scripted, on: deliver, subjects: "jobs.secret" }]`
	for name, c := range map[string]struct{ site, domain, options string }{
		"leaf user":                 {denies, "", ""},
		"leaf user, own domain":     {denies, "leaf", ""},
		"member's user":             {"", "", limitedUser},
		"member's user, own domain": {"", "leaf", limitedUser},
		"transform":                 {"", "", transform},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				hub, leaf := startSites(t, c.site, c.domain, c.options)
				busy, idle := Open(t, hub, 5, Connect{}), Open(t, leaf, 5, Connect{})
				busy.Subscribe("$share/g/jobs/+", 1)
				idle.Subscribe("$share/g/jobs/+", 1)
				pub := Open(t, hub, 4, Connect{})
				for range jobs {
					pub.Publish(at(1, "jobs/secret", "drop"))
				}
				time.Sleep(20 * time.Second)
				for range jobs {
					busy.Acknowledge(busy.Receive("jobs/secret", "drop"))
				}
			})
		})
	}
}

func TestJobsThatTheOnlyLeafNodeMayNotHaveDoNotStopItsMember(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		hub, leaf := startSites(t, `permissions { subscribe { deny: ["jobs.secret"] } }`, "", "")
		member, pub := Open(t, leaf, 5, Connect{}), Open(t, hub, 4, Connect{})
		member.Subscribe("$share/g/jobs/+", 1)
		publishNumbered(pub, "jobs/secret", 10*memberWindow, 0)
		pub.Publish(at(1, "jobs/open", "last"))
		member.Receive("jobs/open", "last")
	})
}

// work is watch for a member that acknowledges each message after a pause.
func (g *group) work(member *Client, pause time.Duration) {
	must(g.t, member.Conn.SetReadDeadline(time.Time{}))
	go func() {
		for {
			p, err := readPacket(member.reader, member.Level)
			if err != nil {
				return
			}
			time.Sleep(pause)
			_, _ = member.Conn.Write(Packet{Type: PUBACK, ID: p.ID}.Encode(member.Level)) // the next read fails too
			g.received <- p
		}
	}()
}
