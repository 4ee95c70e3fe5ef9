//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// spread is enough virtual time for servers to reconnect, elect a meta leader and exchange their interest.
const spread = 15 * time.Second

// sites is one JetStream domain on three clusters of two servers. EAST and WEST have gateways, and EDGE is a leaf
// cluster of EAST. A further leaf node has a separate JetStream.
type sites struct {
	*cluster
	clusters map[string][]*testcluster.Server
	separate *testcluster.Server
}

// startSites adds further leaf clusters like EDGE, with the given names.
func startSites(t *testing.T, further ...string) *sites {
	const config = accounts + `transforms: [{name: brake, driver: brake, on: publish, subjects: "S.transformed"}]`
	dir := t.TempDir()
	c := &cluster{testcluster.Start(t, testcluster.Options{}), t}
	east := c.ReserveCluster("EAST", 2, testcluster.Settings{})
	west := c.ReserveCluster("WEST", 2, testcluster.Settings{})
	for _, s := range c.Servers {
		s.Settings.Gateways = []string{testcluster.Remote(east...), testcluster.Remote(west...)}
	}
	addr := east[0].ReserveLeafAddr()
	east[0].Settings.Config = leafListener(addr)
	remotes := fmt.Sprintf(`leafnodes { remotes: [
		{url: "nats://app:app@%s", account: APP}, {url: "nats://sys:sys@%[1]s", account: SYS}] }`, addr)
	clusters := map[string][]*testcluster.Server{"EAST": east, "WEST": west}
	for _, name := range append(further, "EDGE") {
		pair := []*testcluster.Server{c.Reserve(), c.Reserve()}
		for i, s := range pair {
			routes := []string{pair[1-i].RouteURL()}
			s.Settings = testcluster.Settings{Cluster: "name: " + name, Routes: routes, Config: remotes}
		}
		clusters[name] = pair
	}
	separate := c.Reserve()
	separate.Settings = testcluster.Settings{Standalone: true, Config: remotes}
	for _, s := range c.Servers {
		s.Drivers = new(testcluster.Drivers())
		s.Settings.Config += fmt.Sprintf("%s\njetstream { domain: shared, store_dir: %q }\nserver_tags: [%q]\n",
			config, dir+"/"+s.Name, "at:"+s.Name)
	}
	separate.Settings.Config = strings.Replace(separate.Settings.Config, "domain: shared", "domain: own", 1)
	addBrakes(c, 0)
	for _, s := range c.Servers {
		s.Start()
	}
	time.Sleep(spread)
	return &sites{c, clusters, separate}
}

// subscribeOn returns a subscriber to the stream's own subject on each server, once all servers know of them.
func subscribeOn(t *testing.T, servers []*testcluster.Server) (subscribers []*wire.Conn) {
	for _, s := range servers {
		subscriber := rawClient(t, s)
		subscriber.Send("SUB S.> 1\r\n")
		subscriber.Sync()
		subscribers = append(subscribers, subscriber)
	}
	time.Sleep(time.Second)
	return subscribers
}

func TestSubscribersAnywhereNeitherHideAnOutageNorGetItsQueue(t *testing.T) {
	testsize.ExtendedOnly(t)
	for _, name := range []string{"EAST", "WEST", "EDGE"} {
		t.Run("the stream is in "+name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startSites(t)
				home := c.clusters[name][1]
				app, archive := connect(t, c.Servers[0], "app"), connect(t, c.separate, "app")
				app.create("S", 1, fmt.Sprintf(`,"placement":{"cluster":%q,"tags":["at:%s"]}`, name, home.Name))
				home.Kill()
				time.Sleep(spread)

				sameSide := func(s *testcluster.Server) bool { return (s.GatewayName == "") == (name == "EDGE") }
				var published uint64
				publishEverywhere := func(subscribers []*wire.Conn) {
					for _, s := range c.except(home.Name, c.separate.Name) {
						if !sameSide(s) {
							continue
						}
						publisher := rawClient(t, s)
						for _, subject := range []string{"S.x", "S.transformed"} {
							published++
							publisher.Send(wire.Pub(subject, fmt.Sprint(published)))
							promptly(t, 100*time.Millisecond, "a ping on "+s.Name, publisher.Sync)
							for _, subscriber := range subscribers {
								subscriber.Expect(wire.Msg(subject, "1", fmt.Sprint(published)))
							}
						}
					}
				}
				publishEverywhere(nil)
				unheard := published
				archive.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
				subscribers := subscribeOn(t, c.except(home.Name))
				publishEverywhere(subscribers)

				home.Start()
				time.Sleep(spread)
				publishEverywhere(subscribers) // no queued message precedes these
				time.Sleep(time.Second)
				app.awaitMessages("S", published)
				archive.awaitMessages("S", published-unheard)
				for _, s := range c.Servers {
					if n := dropped(s, drops.NoLeader); n > 0 {
						t.Errorf("%s has counted %d messages", s.Name, n)
					}
				}
			})
		})
	}
}

func TestASubscriberBesideAResignedLeaderDoesNotHideTheOutage(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		admin := connect(t, c.Servers[0], "app")
		group := admin.create("S", 2, "").Cluster
		admin.nc.Close()
		follower := c.named(group.Replicas[0].Name)
		subscribers := subscribeOn(t, c.except(follower.Name))
		follower.Kill()
		time.Sleep(spread)
		app := connect(t, c.except(group.Leader, follower.Name)[0], "app")
		publishNumbered(app, "S.x", 1, 1)
		follower.Start()
		app.awaitMessages("S", 1)
		for _, subscriber := range subscribers {
			subscriber.Expect(wire.Msg("S.x", "1", "1"))
			subscriber.Sync()
		}
	})
}

func TestAStreamThatImportsTheSubjectsOfAnotherDoesNotHideItsOutage(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3)
		linked := strings.NewReplacer(
			"APP { ", `APP { exports: [{stream: "S.>"}], `,
			"OTHER { ", `OTHER { imports: [{stream: {account: APP, subject: "S.>"}}], `)
		for _, s := range c.Servers {
			s.Settings.Config = linked.Replace(s.Settings.Config)
		}
		home, survivors := c.start().Servers[0], c.Servers[1:]
		app, other := connect(t, survivors[0], "app"), connect(t, survivors[0], "other")
		app.create("S", 1, on(home.Name))
		other.create("S", 1, on(survivors[0].Name))
		home.Kill()
		time.Sleep(spread)
		for _, s := range survivors {
			publishNumbered(connect(t, s, "app"), "S.x", 1, 5)
		}
		other.awaitMessages("S", 10)
		home.Start()
		app.awaitMessages("S", 10)
		time.Sleep(time.Second) // of virtual time, in which second copies would be stored
		other.awaitMessages("S", 10)
	})
}

func TestAnOutageBehindALeafNodeSparesTheStreamThatItsMessagesAreMappedTo(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startSites(t)
		hub, home := c.Servers[0], c.Servers[1]
		hub.Settings.Config = strings.Replace(hub.Settings.Config, "APP { ", `APP { mappings {"S.x": "T.x"}, `, 1)
		hub.Reload()
		app, edge := connect(t, hub, "app"), connect(t, c.clusters["EDGE"][0], "app")
		app.create("S", 1, on(home.Name))
		app.create("T", 1, on(hub.Name))
		home.Kill()
		time.Sleep(spread)
		publishNumbered(edge, "S.x", 1, 5)
		_, err := edge.nc.Request("S.x", []byte("6"), time.Second)
		check(t, err)
		app.expectMessages("T", 6)
	})
}

func TestAnotherDomainBehindAGatewayNeitherHidesAnOutageNorWaitsForItsEnd(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := &cluster{testcluster.Start(t, testcluster.Options{}), t}
		east := c.ReserveCluster("EAST", 3, testcluster.Settings{Config: accounts})
		west := c.ReserveCluster("WEST", 2, testcluster.Settings{Config: accounts})
		for _, s := range c.Servers {
			s.Settings.Config += fmt.Sprintf("jetstream { domain: %s, store_dir: %q }", s.GatewayName, dir+"/"+s.Name)
			s.Settings.Gateways = []string{testcluster.Remote(east...), testcluster.Remote(west...)}
			s.Start()
		}
		time.Sleep(spread)
		app, other := connect(t, east[0], "app"), connect(t, west[0], "app")
		app.create("S", 3, "")
		other.create("S", 1, "")
		east[1].Kill()
		east[2].Kill()
		time.Sleep(spread)
		promptly(t, 100*time.Millisecond, "publishing", func() { publishNumbered(app, "S.x", 1, 5) })
		other.awaitMessages("S", 5)
		east[1].Start()
		east[2].Start()
		time.Sleep(spread)
		app.expectMessages("S", 5)
		other.expectMessages("S", 5)
	})
}

func TestAServerThatRestartsInAnOutageQueuesDespiteALeafNodesSubscriber(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3)
		hub, others, addr := c.Servers[0], c.Servers[1:3], c.Servers[0].ReserveLeafAddr()
		hub.Settings.Config += leafListener(addr)
		admin := connect(t, c.start().Servers[0], "app")
		admin.createLedHere("S")
		admin.nc.Close()
		subscriber := wire.Ready(t, addLeaf(c.Cluster, "app:app@"+addr, "", "S.>").Addr)
		subscriber.Send("SUB S.> 1\r\n")
		for _, s := range c.Servers[:3] {
			s.Kill()
		}
		hub.Start()
		time.Sleep(spread)
		app := connect(t, hub, "app")
		publishNumbered(app, "S.x", 1, 1)
		subscriber.Expect(wire.Msg("S.x", "1", "1"))
		for _, s := range others {
			s.Start()
		}
		app.awaitMessages("S", 1)
		subscriber.Sync()
	})
}

func TestAHubDoesNotCountWhatItsLeafClusterHasQueued(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startSites(t)
		hub, edge := c.Servers[0], c.clusters["EDGE"]
		app := connect(t, edge[0], "app")
		app.create("S", 2, "")
		edge[1].Kill()
		time.Sleep(spread)
		subscriber := subscribeOn(t, c.Servers[:1])[0]
		publishNumbered(app, "S.x", 1, 1)
		subscriber.Expect(wire.Msg("S.x", "1", "1"))
		edge[1].Start()
		app.awaitMessages("S", 1)
		if n := dropped(hub, drops.NoLeader); n > 0 {
			t.Errorf("%d messages are counted", n)
		}
	})
}
