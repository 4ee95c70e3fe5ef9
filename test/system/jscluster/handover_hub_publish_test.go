//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// hubAccounts has a user for leaf nodes that may receive only some subjects.
const hubAccounts = `
accounts {
  APP { users: [
    {user: app, password: app}
    {user: narrow, password: narrow, permissions: {subscribe: {allow: ["S.>"], deny: ["S.secret"]}}}
  ] }
  OTHER { users: [{user: other, password: other}] }
  SYS { users: [{user: sys, password: sys}] }
}
system_account: SYS
`

func freeLeafAddrs(n int) (addrs []string) {
	for range n {
		addrs = append(addrs, fmt.Sprint("127.0.0.1:", vnet.Current().FreePort()))
	}
	return addrs
}

// addHub starts a hub with a server for each address. Only a single one has JetStream.
func addHub(t *testing.T, c *testcluster.Cluster, addrs []string) (hubs []*testcluster.Server) {
	for i, addr := range addrs {
		s := c.Reserve()
		hubs = append(hubs, s)
		s.Settings = testcluster.Settings{
			Standalone: len(addrs) == 1, Cluster: "name: HUB", Routes: []string{hubs[0].RouteURL()},
			Config: hubAccounts + fmt.Sprintf("leafnodes { listen: %q, no_advertise: true }", addr),
		}
		if s.Settings.Standalone {
			s.Settings.Config = strings.Replace(s.Settings.Config, "APP {", "APP { jetstream: enabled,", 1)
			s.Settings.Config += fmt.Sprintf("\njetstream { domain: hub, store_dir: %q }", t.TempDir())
		}
		s.Start()
		for _, other := range hubs[:i] {
			c.Link(s, other).SetLatency(15 * time.Millisecond)
		}
	}
	time.Sleep(3 * time.Second) // for the routes
	return hubs
}

// startBehindHub starts a hub, and a leaf cluster of the first three servers, each further from the hub than the last.
// The leaf cluster renames MAPPED.* and RENAMED.* to S.*.
func startBehindHub(t *testing.T, addrs []string) (c *cluster, hubs []*testcluster.Server) {
	c = reserveCluster(t, 3, `transforms: [{name: rename, driver: mapping, on: publish, subjects: "RENAMED.>",
		emit: "S.>", config: {mappings: {"RENAMED.>": "S.>"}}}]`)
	spokes := c.Servers
	edits := strings.NewReplacer(
		"store_dir", "domain: edge, store_dir", "APP {", `APP { mappings: {"MAPPED.*": "S.{{wildcard(1)}}"},`)
	for i, s := range spokes {
		url := "nats://app:app@" + addrs[i%len(addrs)]
		s.Settings.Config = edits.Replace(s.Settings.Config)
		s.Settings.Config += fmt.Sprintf("\nleafnodes { remotes: [{url: %q, account: APP}] }", url)
	}
	hubs = addHub(t, c.start().Cluster, addrs)
	for i, s := range spokes {
		s.AwaitLeafs(1)
		c.Link(hubs[i%len(hubs)], s).SetLatency(time.Duration(10+60*i) * time.Millisecond)
	}
	return c, hubs
}

func (c *client) stepDownTo(s *testcluster.Server) {
	c.t.Helper()
	c.must("STREAM.LEADER.STEPDOWN.S", fmt.Sprintf(`{"placement":{"preferred":%q}}`, s.Name), nil)
}

func TestAChangeOfLeaderInALeafClusterStoresTheHubsPublishesOnceAndInOrder(t *testing.T) {
	for name, test := range map[string]struct {
		hubs       int
		subscribed bool
	}{
		"one hub": {1, false}, "a hub cluster": {3, false}, "subscribers on every server": {3, true},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { testPublishesFromTheHub(t, test.hubs, test.subscribed) })
		})
	}
}

func testPublishesFromTheHub(t *testing.T, size int, subscribed bool) {
	addrs := freeLeafAddrs(size)
	c, hubs := startBehindHub(t, addrs)
	near, far, app := c.Servers[0], c.Servers[2], connect(t, c.Servers[1], "app")
	if app.create("S", 3, `,"storage":"memory"`).Cluster.Leader != near.Name {
		app.stepDownTo(near)
	}
	if subscribed {
		for _, s := range c.Servers {
			connect(t, s, "app").subscribe("S.>")
		}
	}
	remote := fmt.Sprintf("leafnodes { remotes: [{url: %q}] }", "nats://app:app@"+addrs[0])
	sibling := c.Add(testcluster.Settings{Standalone: true, Config: remote})
	l := newHandoverLoad(app)
	time.Sleep(time.Second) // for the interest
	l.publish(connect(t, app.server, "app"), "S")
	for i, prefix := range []string{"MAPPED", "S", "RENAMED"} {
		l.publish(connect(t, hubs[i%size], "app"), prefix)
	}
	if size == 1 {
		upstream := connect(t, hubs[0], "app")
		upstream.create("UP", 1, `,"storage":"memory","republish":{"src":"UP.*","dest":"S.{{wildcard(1)}}"}`)
		l.publish(upstream, "UP")
	}
	l.publish(connect(t, sibling, "app"), "S")
	l.use(func() *client {
		worker := connect(t, hubs[0], "app")
		js, err := jetstream.NewWithDomain(worker.nc, "edge")
		check(t, err)
		worker.JetStream = js
		return worker
	})
	time.Sleep(100 * time.Millisecond)
	app.stepDownTo(far)
	time.Sleep(300 * time.Millisecond)
	far.Stop()
	time.Sleep(300 * time.Millisecond)
	l.expectNoLoss()
}

func TestAStepDownInALeafClusterThatExtendsTheDomainLosesNoPublish(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 4)
		hub, spokes, addr := c.Servers[0], c.Servers[2:], c.Servers[0].ReserveLeafAddr()
		hub.Settings.Config += fmt.Sprintf("leafnodes { listen: %q }", addr)
		for _, s := range spokes {
			s.Settings.Cluster = "name: EDGE"
			s.Settings.Config += fmt.Sprintf(`leafnodes { remotes: [
				{url: "nats://app:app@%s", account: APP}, {url: "nats://sys:sys@%[1]s", account: SYS}] }`, addr)
		}
		for i, s := range c.Servers {
			s.Settings.Config = strings.Replace(s.Settings.Config, "store_dir", "domain: d, store_dir", 1)
			s.Settings.Routes = s.Settings.Routes[i/2*2:][:2]
			s.Start()
		}
		time.Sleep(10 * time.Second) // for the meta group
		app := connect(t, hub, "app")
		app.create("S", 2, `,"storage":"memory","placement":{"cluster":"EDGE"}`)
		l := newHandoverLoad(app)
		for _, s := range spokes {
			c.Link(hub, s).SetLatency(40 * time.Millisecond)
		}
		time.Sleep(time.Second) // for the interest
		for _, s := range c.Servers {
			l.publish(connect(t, s, "app"), "S")
		}
		app.stepDownRepeatedly()
		l.expectNoLoss()
	})
}

func TestASilentHubDoesNotPreventAStepDown(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, hubs := startBehindHub(t, freeLeafAddrs(1))
		app := connect(t, c.Servers[0], "app")
		leader := c.named(app.create("S", 3, `,"storage":"memory"`).Cluster.Leader)
		for _, s := range c.Servers[:3] {
			c.Link(hubs[0], s).Stall()
		}
		vnet.ExpectDuration(t, 0, 3*time.Second, func() { app.must("STREAM.LEADER.STEPDOWN.S", "", nil) })
		leader.Log.Await("A hub does not hold messages")
	})
}
