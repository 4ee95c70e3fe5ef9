//go:build integration

package jscluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// pathOrigin is a tenant or a site. All have the same names for their streams and consumers.
type pathOrigin struct {
	server   *testcluster.Server // where its client connects
	account  string
	replicas int
	external string // how a source reaches it; empty if none can

	confirmed, terminated map[string]bool // payloads
}

// pathNetwork copies the stream S of two origins to three streams of the account HUB: FWD by forwards, DEAD by dead
// letters and SRC by sources.
type pathNetwork struct {
	*cluster
	origins []*pathOrigin
	hub     []*testcluster.Server // hold the three streams
	sent    int
}

// pathEntries are the subjects by which a message gets into S: directly, through a source and through a forward.
var pathEntries = []string{"S.direct", "IN.sourced", "IN.forwarded"}

func pathAccounts() string {
	var tenants, imports string
	for _, name := range []string{"T1", "T2"} {
		tenants += fmt.Sprintf(`%s { jetstream: enabled, users: [{user: %[1]s, password: %[1]s}]
			imports: [{service: {account: HUB, subject: "FWD.>"}}, {service: {account: HUB, subject: "DEAD.>"}}]
			exports: [{service: "$JS.API.CONSUMER.>"}, {service: "$JS.FC.>"}, {stream: "to.%[1]s.>"}] }
			`, name)
		imports += fmt.Sprintf(`{service: {account: %s, subject: "$JS.API.CONSUMER.>"}, to: "%[1]s.API.CONSUMER.>"}
			{service: {account: %[1]s, subject: "$JS.FC.>"}}, {stream: {account: %[1]s, subject: "to.%[1]s.>"}}
			`, name)
	}
	return fmt.Sprintf(`accounts { %s
		HUB { jetstream: enabled, users: [{user: HUB, password: HUB}]
			exports: [{service: "FWD.>"}, {service: "DEAD.>"}], imports: [%s] }
		SYS { users: [{user: sys, password: sys}] } }
		system_account: SYS
		`, tenants, imports)
}

func (n *pathNetwork) configure(s *testcluster.Server, jetStream, more string) {
	tag := "origin"
	if slices.Contains(n.hub, s) {
		tag = "hub"
	}
	s.Settings.Config = fmt.Sprintf("jetstream { store_dir: %q, lost_volume: wait, %s }\nserver_tags: [%q]\n%s%s",
		n.t.TempDir(), jetStream, "at:"+tag, pathAccounts(), more)
}

// startTenantPaths puts two tenants on the first three servers, and the hub's streams on the fourth.
func startTenantPaths(c *cluster) *pathNetwork {
	n := &pathNetwork{cluster: c, hub: c.Servers[3:]}
	for _, s := range c.Servers {
		n.configure(s, "", "")
		s.Start()
	}
	c.awaitHealthy()
	for i, name := range []string{"T1", "T2"} {
		external := fmt.Sprintf(`{"api":"%s.API","deliver":"to.%[1]s"}`, name)
		n.origins = append(n.origins, &pathOrigin{server: c.Servers[i], account: name, replicas: 3, external: external})
	}
	return n
}

func startGatewayPaths(t *testing.T) *pathNetwork {
	c := reserveCluster(t, 0)
	near, far := c.ReserveCluster("A", 3, testcluster.Settings{}), c.ReserveCluster("B", 1, testcluster.Settings{})
	far[0].Settings.Routes = []string{far[0].RouteURL()}
	for _, s := range c.Servers {
		s.Settings.Gateways = []string{testcluster.Remote(near...), testcluster.Remote(far...)}
	}
	return startTenantPaths(c)
}

// startSitePaths connects two leaf nodes to a hub of three servers.
func startSitePaths(t *testing.T, withDomains bool) *pathNetwork {
	n := &pathNetwork{cluster: reserveCluster(t, 3)}
	n.hub = slices.Clone(n.Servers)
	var urls []string
	for _, s := range n.hub {
		address := s.ReserveLeafAddr()
		urls = append(urls, fmt.Sprintf(`"nats://HUB:HUB@%s"`, address))
		n.configure(s, "domain: hub", leafListener(address))
	}
	n.start()
	for range 2 {
		o, domain := &pathOrigin{server: n.Reserve(), account: "HUB", replicas: 1}, ""
		if withDomains {
			domain = "domain: " + o.server.Name
			o.external = fmt.Sprintf(`{"api":"$JS.%s.API"}`, o.server.Name)
		}
		o.server.Settings.Standalone = true
		// A site's own subjects stay there, or the other site would store them too.
		n.configure(o.server, domain, fmt.Sprintf(
			`leafnodes { remotes: [{ account: HUB, urls: [%s], deny_imports: ["S.>", "IN.>"] }] }`,
			strings.Join(urls, ",")))
		o.server.Start()
		o.server.AwaitLeafs(1)
		n.origins = append(n.origins, o)
	}
	return n
}

// as runs a task with a new client, since faults end connections.
func (n *pathNetwork) as(s *testcluster.Server, user string, task func(*client)) {
	c := connect(n.t, s, user)
	defer c.nc.Close()
	task(c)
}

func (n *pathNetwork) targets() []string {
	if n.origins[0].external == "" {
		return []string{"FWD", "DEAD"}
	}
	return []string{"FWD", "DEAD", "SRC"}
}

// setTargets creates or updates the hub's streams.
func (n *pathNetwork) setTargets(verb string, maxMessages int) {
	n.as(n.hub[0], "HUB", func(hub *client) {
		for _, name := range n.targets() {
			more := on("hub") + fmt.Sprintf(`,"discard":"new","max_msgs":%d`, maxMessages)
			if name == "SRC" {
				more += fmt.Sprintf(`,"sources":[{"name":"S","external":%s},{"name":"S","external":%s}]`,
					n.origins[0].external, n.origins[1].external)
			}
			hub.must("STREAM."+verb+"."+name, streamConfig(name, len(n.hub), more), nil)
		}
	})
}

func (n *pathNetwork) create() {
	for _, o := range n.origins {
		o.confirmed = make(map[string]bool)
		o.terminated = make(map[string]bool)
		n.as(o.server, o.account, func(c *client) {
			const source = `,"sources":[{"name":"IN","subject_transforms":[{"src":"IN.sourced","dest":"S.sourced"}]}]`
			c.must("STREAM.CREATE.IN", streamConfig("IN", o.replicas, on("origin")), nil)
			c.must("STREAM.CREATE.S", streamConfig("S", o.replicas, on("origin")+source), nil)
			c.putConsumer("IN", "on", `"filter_subject":"IN.forwarded","metadata":{"trellis.forward":"S.forwarded"}`)
			c.putConsumer("S", "up", `"filter_subject":"S.>","max_deliver":1,"metadata":{"trellis.forward":"FWD.>"}`)
			c.putConsumer("S", "work", `"ack_wait":2000000000,"metadata":{"trellis.dead_letter":"DEAD.jobs"}`)
		})
	}
	n.setTargets("CREATE", -1)
}

// produce publishes through each entry of each origin.
func (n *pathNetwork) produce() {
	for _, o := range n.origins {
		n.as(o.server, o.account, func(c *client) {
			for _, subject := range slices.Repeat(pathEntries, testsize.Pick(2, 30)) {
				n.sent++
				payload := fmt.Sprint(subject, n.sent)
				_, err := c.tryPublish(subject, payload)
				check(n.t, err)
				o.confirmed[payload] = true
			}
		})
	}
}

// terminate makes a dead letter of every confirmed message.
func (n *pathNetwork) terminate() {
	for _, o := range n.origins {
		n.as(o.server, o.account, func(c *client) {
			poll.Until(n.t, func() error {
				for len(o.terminated) < len(o.confirmed) {
					m, err := c.nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.work", []byte(`{"no_wait":true}`), time.Second)
					if err != nil || m.Reply == "" {
						time.Sleep(200 * time.Millisecond)
						return fmt.Errorf("%d of %d jobs have come: %v", len(o.terminated), len(o.confirmed), err)
					}
					poll.Until(n.t, func() error { return m.Term(nats.AckWait(time.Second)) })
					o.terminated[string(m.Data)] = true
				}
				return nil
			})
		})
	}
}

// expectStalls publishes during a fault, and asks doctor about each path.
func (n *pathNetwork) expectStalls(cause string) {
	time.Sleep(10 * time.Second) // of virtual time, for elections
	n.produce()
	n.terminate()
	time.Sleep(10 * time.Second)
	for _, o := range n.origins {
		n.as(o.server, "sys", func(c *client) {
			doctorClient{c}.await("forward:"+o.account+"/S/up", "is stalled", cause)
			doctorClient{c}.await("dead_letter:"+o.account+"/S/work", "is stalled", cause)
		})
	}
	if n.hub[0].Running() && slices.Contains(n.targets(), "SRC") {
		n.as(n.hub[0], "sys", func(c *client) { doctorClient{c}.await("source:HUB/SRC/S", "is stalled", cause) })
	}
}

func (n *pathNetwork) eachHubLink(change func(*vnet.Link)) {
	for _, s := range n.Servers {
		for _, hub := range n.hub {
			if !slices.Contains(n.hub, s) {
				change(n.Link(s, hub))
			}
		}
	}
}

// killLeader kills the leader of a stream while copies or their acknowledgements are on a slow link.
func (n *pathNetwork) killLeader(s *testcluster.Server, user, stream string, after time.Duration) {
	if !s.Settings.Standalone {
		n.as(s, user, func(c *client) { s = n.named(c.settled(stream).Cluster.Leader) })
	}
	n.eachHubLink(func(l *vnet.Link) { l.SetLatency(300 * time.Millisecond) })
	n.produce()
	n.terminate()
	time.Sleep(after)
	s.Kill()
	n.eachHubLink(func(l *vnet.Link) { l.SetLatency(time.Millisecond) })
	time.Sleep(5 * time.Second)
	s.Start()
}

var pathFaults = []struct {
	name  string
	cause func(*pathNetwork)
}{
	{"none", func(*pathNetwork) {}},
	{"full", func(n *pathNetwork) {
		n.setTargets("UPDATE", n.sent)
		n.expectStalls("maximum messages exceeded")
		n.setTargets("UPDATE", -1)
	}},
	{"offline", func(n *pathNetwork) {
		for _, s := range n.hub {
			s.Stop()
		}
		n.expectStalls("")
		for _, s := range n.hub {
			s.Start()
		}
	}},
	{"the target's leader is killed", func(n *pathNetwork) { n.killLeader(n.hub[0], "HUB", "FWD", 0) }},
	{"the origin's leader is killed", func(n *pathNetwork) {
		n.killLeader(n.origins[1].server, n.origins[1].account, "S", 350*time.Millisecond)
	}},
	{"link cut", func(n *pathNetwork) {
		n.eachHubLink((*vnet.Link).Cut)
		n.expectStalls("")
		n.eachHubLink((*vnet.Link).Heal)
	}},
}

// expectAllOnce waits until no message is pending, and compares each target with what was confirmed.
func (n *pathNetwork) expectAllOnce() {
	var want []string
	for _, o := range n.origins {
		want = slices.AppendSeq(want, maps.Keys(o.confirmed))
		n.as(o.server, o.account, func(c *client) { c.awaitSettled("S", "up") })
	}
	slices.Sort(want)
	n.as(n.hub[0], "HUB", func(hub *client) {
		for _, name := range n.targets() {
			hub.awaitInfo(name, fmt.Sprint(len(want), " messages"), func(info *api.StreamInfo) bool {
				time.Sleep(200 * time.Millisecond)
				return info.State.Messages >= uint64(len(want))
			})
			if got := slices.Sorted(slices.Values(hub.storedPayloads(name))); !slices.Equal(got, want) {
				n.t.Fatalf("%s has %v, want %v", name, got, want)
			}
		}
	})
}

func (c *client) storedMessages(name string) (all []*jetstream.RawStreamMsg) {
	c.t.Helper()
	stream, err := c.Stream(c.ctx, name)
	check(c.t, err)
	state := stream.CachedInfo().State
	for seq := max(state.FirstSeq, 1); seq <= state.LastSeq; seq++ {
		m, err := stream.GetMsg(c.ctx, seq)
		check(c.t, err)
		all = append(all, m)
	}
	return all
}

func (c *client) storedPayloads(stream string) (all []string) {
	c.t.Helper()
	for _, m := range c.storedMessages(stream) {
		all = append(all, string(m.Data))
	}
	return all
}

func TestSafePathsDeliverEveryConfirmedMessageOnce(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *pathNetwork{
		"tenants":                  func(t *testing.T) *pathNetwork { return startTenantPaths(reserveCluster(t, 4)) },
		"tenants behind a gateway": startGatewayPaths,
		"sites":                    func(t *testing.T) *pathNetwork { return startSitePaths(t, true) },
		"sites without domains":    func(t *testing.T) *pathNetwork { return startSitePaths(t, false) },
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				n := start(t)
				n.create()
				for _, fault := range pathFaults {
					t.Log("fault:", fault.name)
					fault.cause(n)
					time.Sleep(15 * time.Second) // of virtual time, in which the servers connect and elect
					n.produce()
					n.terminate()
					n.expectAllOnce()
				}
				for _, s := range []*testcluster.Server{n.hub[0], n.origins[0].server, n.origins[1].server} {
					doctorOf(t, s).awaitWell()
				}
			})
		})
	}
}
