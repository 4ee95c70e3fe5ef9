//go:build integration

package mesh

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

const domainAccounts = `
system_account: SYS
accounts {
  SYS { users: [{user: sys, password: p}] }
  APP { jetstream: enabled, users: [{user: app, password: p}] }
}
`

// domainServer is a JetStream server with a store directory that outlives its restarts.
type domainServer struct {
	*member
	t       *testing.T
	dir     string
	address string // for leaf nodes
}

// reserveDomain adds the n servers of a cluster, or a single server. It must be called before they are started.
func reserveDomain(t *testing.T, c *testcluster.Cluster, name string, n int) (servers []*domainServer) {
	var routes []string
	for range n {
		s := &domainServer{member: c.Reserve(), t: t, dir: t.TempDir()}
		t.Cleanup(s.Stop)
		servers, routes = append(servers, s), append(routes, s.RouteURL())
	}
	for _, s := range servers {
		s.Settings = settings{Standalone: n == 1, Cluster: "pool_size: 1, name: " + name, Routes: routes}
	}
	return servers
}

func (s *domainServer) configure(jetStream string, remotes ...string) {
	s.Settings.Config = domainAccounts + fmt.Sprintf("jetstream { store_dir: %q\n%s }", s.dir, jetStream) +
		leafBlock(s.address, "no_advertise: true", remotes...)
}

// remotes returns the remotes for both accounts of a hub server.
func (s *domainServer) remotes(appOptions string) []string {
	return []string{
		remote("sys:p@"+s.address, "account: SYS"), remote("app:p@"+s.address, "account: APP\n"+appOptions),
	}
}

func startHubs(t *testing.T, c *testcluster.Cluster, n int, jetStream string) []*domainServer {
	hubs := reserveDomain(t, c, "HUB", n)
	for _, s := range hubs {
		s.address = s.ReserveLeafAddr()
		s.configure(jetStream)
		s.Start()
	}
	return hubs
}

// awaitAs repeats a request until it gets a JSON response without an error that satisfies check, which may be nil.
func (s *domainServer) awaitAs(user, subject, body string, check func(object) bool) (response object) {
	s.t.Helper()
	nc := s.Connect(nats.UserInfo(user, "p"))
	defer nc.Close()
	poll.Until(s.t, func() error {
		m, err := nc.Request(subject, []byte(body), 5*time.Second)
		if err != nil {
			return fmt.Errorf("%s on %s: %w", subject, s.Name, err)
		}
		response = nil
		if json.Unmarshal(m.Data, &response) != nil || response["error"] != nil || check != nil && !check(response) {
			return fmt.Errorf("%s on %s: %s", subject, s.Name, m.Data)
		}
		return nil
	})
	return response
}

func (s *domainServer) await(subject, body string) object {
	s.t.Helper()
	return s.awaitAs("app", subject, body, nil)
}

func (s *domainServer) delete(name string) {
	s.t.Helper()
	nc := s.Connect(nats.UserInfo("app", "p"))
	poll.Until(s.t, func() error {
		const notFound = 10059.0 // an earlier attempt has succeeded
		failure, _ := call(s.t, nc, "$JS.API.STREAM.DELETE."+name, "")["error"].(object)
		if failure != nil && failure["err_code"] != notFound {
			return fmt.Errorf("deleting %s: %v", name, failure)
		}
		return nil
	})
}

// create makes a stream, and returns its leader.
func (s *domainServer) create(name, options string) any {
	s.t.Helper()
	info := s.await("$JS.API.STREAM.CREATE."+name, fmt.Sprintf(`{"name":%q%s}`, name, options))
	cluster, _ := info["cluster"].(object)
	return cluster["leader"]
}

// store publishes a message until it is acknowledged, and checks its sequence.
func (s *domainServer) store(subject string, seq int) {
	s.t.Helper()
	nc := s.Connect(nats.UserInfo("app", "p"))
	defer nc.Close()
	m := &nats.Msg{Subject: subject, Data: []byte(`{}`), Header: nats.Header{"Nats-Msg-Id": {fmt.Sprint(seq)}}}
	poll.Until(s.t, func() error {
		ack, err := nc.RequestMsg(m, 2*time.Second)
		if err == nil && decodeObject(s.t, ack.Data)["seq"] != float64(seq) {
			return fmt.Errorf("message %d on %s: %s", seq, subject, ack.Data)
		}
		return err
	})
}

func (s *domainServer) awaitStreams(names ...string) {
	s.t.Helper()
	s.awaitAs("app", "$JS.API.STREAM.NAMES", "", func(r object) bool {
		listed, _ := r["streams"].([]any)
		return fmt.Sprint(listed) == fmt.Sprint(names)
	})
}

// awaitObserver waits until the server is a current member of the meta group without a vote.
func (s *domainServer) awaitObserver(voters int) {
	s.t.Helper()
	m := s.Replication().Meta
	poll.Until(s.t, func() error {
		status, voting := m.Status(), []string{}
		for _, member := range status.Members {
			if member.Voter {
				voting = append(voting, member.Server)
			}
		}
		if !m.Current() || !m.Observer() || !status.Settled || len(voting) != voters ||
			slices.Contains(voting, s.Name) {
			return fmt.Errorf("%s has the meta group %+v", s.Name, status)
		}
		return nil
	})
}

func TestSingleServerExtendsTheDomain(t *testing.T) {
	vnet.Test(t, testSingleServerExtendsTheDomain)
}

func testSingleServerExtendsTheDomain(t *testing.T) {
	const extending = "domain: d, extension_hint: will_extend"
	c := network(t, nil)
	hubs, edge := startHubs(t, c, 2, "domain: d"), reserveDomain(t, c, "", 1)[0]
	link := c.Link(hubs[0].member, edge.member)
	hubs[0].create("BOTH", "")

	t.Run("the domain is masked after a nats-server cluster has asked for it", func(t *testing.T) {
		offerLeaf(t, hubs[0].address, `"user":"sys","pass":"p","name":"n","cluster":"N","domain":"d"`)
		hubs[0].Log.Await("Asking a nats-server to reconnect")
		has(t, wire.Open(t, hubs[0].address).Info(), "domain", "d@trellis")
	})
	t.Run("without the hint it stays separate", func(t *testing.T) {
		edge.configure("domain: d", hubs[0].remotes("")...)
		edge.Start()
		edge.Log.Await("JetStream not extended, this server is not configured")
		edge.create("OLD", "")
		edge.create("BOTH", `,"subjects":["mine"]`)
		edge.store("OLD", 1)
		edge.store("mine", 1)
		edge.awaitStreams("BOTH", "OLD")
		hubs[0].awaitStreams("BOTH")
		edge.Stop()
	})
	t.Run("spec 07 #109 the same domain and system account extend", func(t *testing.T) {
		edge.configure(extending, hubs[0].remotes("")...)
		edge.Start()
		edge.awaitObserver(2)
		edge.Log.Await(`Extending JetStream domain "d"`)
		hubs[0].Log.Await(`Extending JetStream domain "d"`)
		if leader := hubs[1].create("KV_E", fmt.Sprintf(`,"subjects":["$KV.E.>"],"allow_direct":true,`+
			`"placement":{"cluster":%q}`, edge.Name)); leader != edge.Name {
			t.Errorf("the stream is on %v", leader)
		}
		if leader := edge.create("NEAR", ""); leader != edge.Name {
			t.Errorf("the stream of the leaf node's client is on %v", leader)
		}
		edge.delete("NEAR")
		edge.create("KV_H", `,"subjects":["$KV.H.>"],"allow_direct":true,"num_replicas":2`)
		for leafClient, bucket := range map[*domainServer]string{hubs[1]: "E", edge: "H"} {
			leafClient.awaitStreams("BOTH", "KV_E", "KV_H", "OLD")
			leafClient.store("$KV."+bucket+".k", 1)
			leafClient.await("$JS.API.DIRECT.GET.KV_"+bucket+".$KV."+bucket+".k", "")
			leafClient.await("$JS.API.CONSUMER.CREATE.KV_"+bucket+".C",
				`{"stream_name":"KV_`+bucket+`","config":{"durable_name":"C","ack_wait":1000000000,"ack_policy":"all"}}`)
			leafClient.await("$JS.API.CONSUMER.MSG.NEXT.KV_"+bucket+".C", "1")
		}
	})
	t.Run("its streams join, and one with a taken name stays offline", func(t *testing.T) {
		hubs[1].store("OLD", 2)
		edge.Log.Await("A stored stream is offline")
		hubs[1].delete("BOTH")
		hubs[1].store("mine", 2)
	})
	t.Run("it never leads", func(t *testing.T) {
		admin := hubs[0].Connect(nats.UserInfo("sys", "p"))
		body := fmt.Sprintf(`{"placement":{"preferred":%q}}`, edge.Name)
		if r := call(t, admin, "$JS.API.META.LEADER.STEPDOWN", body); r["error"] == nil {
			t.Errorf("got %v", r)
		}
	})
	t.Run("both sides work during an outage, also after a restart", func(t *testing.T) {
		link.Cut()
		edge.store("OLD", 3)
		hubs[0].create("LATER", "")
		edge.Stop()
		hubs[0].delete("KV_E")
		edge.Start()
		edge.store("OLD", 4)
		edge.await("$JS.API.CONSUMER.CREATE.OLD.C", `{"stream_name":"OLD","config":{"durable_name":"C"}}`)
		r := call(t, edge.Connect(nats.UserInfo("app", "p")), "$JS.API.STREAM.CREATE.NO", `{"name":"NO"}`)
		has(t, r["error"].(object), "err_code", 10008)
		link.Heal()
		edge.awaitObserver(2)
		edge.awaitStreams("BOTH", "KV_H", "LATER", "OLD")
		hubs[1].store("OLD", 5)
	})
	t.Run("a reload cannot end it", func(t *testing.T) {
		edge.configure(extending)
		if err := edge.Node().Reload(t.Context()); err == nil || !strings.Contains(err.Error(), "restart the server") {
			t.Errorf("got %v", err)
		}
	})
	t.Run("without the hint it is a single server again", func(t *testing.T) {
		edge.Stop()
		edge.configure("domain: d")
		edge.Start()
		edge.store("OLD", 6)
	})
}

func TestLeafClusterExtendsTheDomain(t *testing.T) { vnet.Test(t, testLeafClusterExtendsTheDomain) }

func testLeafClusterExtendsTheDomain(t *testing.T) {
	c := network(t, nil)
	hubs, edges := startHubs(t, c, 2, "domain: d"), reserveDomain(t, c, "EDGE", 3)
	links := make(map[string]*vnet.Link)
	for i, s := range edges {
		links[s.Name] = c.Link(hubs[i%2].member, s.member)
		links[s.Name].Cut()
		s.configure("domain: d", hubs[i%2].remotes("jetstream_cluster_migrate: true")...)
		s.Start()
	}
	leader := func(s *domainServer, want func(leader string) bool) string {
		info := s.awaitAs("app", "$JS.API.STREAM.INFO.S", "", func(r object) bool {
			name, _ := r["cluster"].(object)["leader"].(string)
			return name != "" && want(name)
		})
		return info["cluster"].(object)["leader"].(string)
	}
	t.Run("spec 07 #109 a cluster waits for its hub and joins as observers", func(t *testing.T) {
		for _, s := range edges {
			s.Log.Await("Error trying to connect as leafnode")
		}
		for _, link := range links {
			link.Heal()
		}
		for _, s := range edges {
			s.awaitObserver(2)
		}
		hubs[1].create("S", `,"num_replicas":3,"placement":{"cluster":"EDGE"}`)
		hubs[1].store("S", 1)
	})
	t.Run("leaders migrate to the server that is still connected", func(t *testing.T) {
		old := leader(hubs[0], func(string) bool { return true })
		connected := edges[slices.IndexFunc(edges, func(s *domainServer) bool { return s.Name != old })]
		for name, link := range links {
			if name != connected.Name {
				link.Cut()
			}
		}
		leader(connected, func(name string) bool { return name == connected.Name })
		hubs[0].store("S", 2)
		links[connected.Name].Cut()
	})
	t.Run("without any connection the hub keeps its quorum and the stream a leader", func(t *testing.T) {
		hubs[0].create("H", "")
		edges[0].store("S", 3)
		for _, link := range links {
			link.Heal()
		}
		hubs[1].store("S", 4)
		edges[2].awaitStreams("H", "S")
	})
	t.Run("three observers do not replace a voter", func(t *testing.T) {
		hubs[1].Stop()
		poll.Until(t, func() error {
			if name := edges[0].Replication().Meta.Leader(); name != "" {
				return fmt.Errorf("%s leads the meta group", name)
			}
			return nil
		})
		edges[0].store("S", 5)
		hubs[1].Start()
		edges[1].create("AFTER", "")
		edges[1].awaitObserver(2)
	})
	t.Run("no_extend is refused after joining", func(t *testing.T) {
		edges[0].Stop()
		edges[0].configure("domain: d, extension_hint: no_extend", hubs[0].remotes("")...)
		if err := edges[0].TryStart(); err == nil || !strings.Contains(err.Error(), "has joined its hub's") {
			t.Errorf("got %v", err)
		}
	})
}

func TestLeafClusterKeepsItsOwnMetaGroup(t *testing.T) {
	vnet.Test(t, testLeafClusterKeepsItsOwnMetaGroup)
}

func testLeafClusterKeepsItsOwnMetaGroup(t *testing.T) {
	c := network(t, nil)
	hubs, edges := startHubs(t, c, 2, "domain: d"), reserveDomain(t, c, "EDGE", 2)
	hubs[0].create("H", "")
	stopWithoutMeta := func(s *domainServer) {
		dir := store.Directory(s.Node().Options())
		s.Stop()
		if err := os.RemoveAll(filepath.Join(dir, "cluster-meta")); err != nil {
			t.Fatal(err)
		}
	}
	restart := func(jetStream string) {
		for _, s := range edges {
			s.Stop()
		}
		for _, s := range edges {
			s.configure(jetStream, hubs[0].remotes("")...)
			s.Start()
		}
	}
	restart("domain: d, extension_hint: no_extend")
	edges[0].create("E", "")
	edges[0].store("E", 1)
	edges[1].awaitStreams("E")

	restart("domain: d")
	edges[0].Log.Await("already has a JetStream cluster of its own")
	edges[0].store("E", 2)
	edges[1].awaitStreams("E")
	hubs[0].awaitStreams("H")

	stopWithoutMeta(edges[1]) // a replaced server prefers its own cluster to the hub's
	edges[1].Start()
	poll.Until(t, func() error {
		own, replaced := edges[0].Replication().Meta, edges[1].Replication().Meta
		if replaced.ID() != own.ID() || replaced.Observer() {
			return fmt.Errorf("the replaced server is in cluster %v, not in %v", replaced.ID(), own.ID())
		}
		return nil
	})

	for _, s := range edges { // the procedure in docs/guides/clusters/leafnodes.md
		stopWithoutMeta(s)
	}
	restart("domain: d")
	hubs[0].awaitStreams("E", "H")
	hubs[0].store("E", 3)
}

func TestMigrationWaitsForItsDelay(t *testing.T) { vnet.Test(t, testMigrationWaitsForItsDelay) }

func testMigrationWaitsForItsDelay(t *testing.T) {
	c := network(t, nil)
	hub, edge := startHubs(t, c, 1, "")[0], reserveDomain(t, c, "", 1)[0]
	await := func(accounts ...string) {
		t.Helper()
		poll.Until(t, func() error {
			if got := edge.Node().Leafs().DisconnectedAccounts(); !slices.Equal(got, accounts) {
				return fmt.Errorf("the leaders of %v migrate, want %v", got, accounts)
			}
			return nil
		})
	}
	reload := func(options string) {
		edge.configure("", hub.remotes(options)...)
		edge.Reload()
	}
	c.Link(hub.member, edge.member).Cut()
	edge.configure("", hub.remotes("jetstream_cluster_migrate: true")...)
	edge.Start()
	await("APP")
	reload(`jetstream_cluster_migrate { leader_migrate_delay: "1h" }`)
	await()
	reload(`jetstream_cluster_migrate { leader_migrate_delay: "10ms" }`)
	await("APP")
	reload("jetstream_cluster_migrate: true, disabled: true")
	await()
}

func TestSystemAccountLinkKeepsJetStreamApart(t *testing.T) {
	vnet.Test(t, testSystemAccountLinkKeepsJetStreamApart)
}

func testSystemAccountLinkKeepsJetStreamApart(t *testing.T) {
	for name, test := range map[string]struct {
		hubs, edges    int
		hub, edge, log string
	}{
		"spec 07 #109 different domains": {2, 2, "domain: d", "domain: e", "JetStream not extended, domains differ"},
		"clusters without a domain":      {2, 2, "", "", ""},
		"a single hub": {1, 1, "domain: d", "domain: d, extension_hint: will_extend",
			"the hub does not run clustered JetStream"},
	} {
		t.Run(name, func(t *testing.T) {
			c := network(t, nil)
			hubs, edges := startHubs(t, c, test.hubs, test.hub), reserveDomain(t, c, "EDGE", test.edges)
			for _, s := range edges {
				s.configure(test.edge, hubs[0].remotes("")...)
				s.Start()
				s.AwaitLeafs(2)
				s.Log.Await(test.log)
			}
			hubs[0].create("KV_H", `,"subjects":["$KV.H.>"]`)
			edges[0].create("E", "")
			hubs[0].store("E", 1)
			hubs[0].awaitStreams("KV_H")
			edges[0].awaitStreams("E")
			_, err := edges[0].Connect(nats.UserInfo("app", "p")).Request("$KV.H.k", nil, testcluster.Patience)
			if !errors.Is(err, nats.ErrNoResponders) {
				t.Errorf("a key-value put has crossed: %v", err)
			}
		})
	}
}

func TestASingleLeafNodeTakesStreamsByItsClusterName(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := network(t, nil)
		hubs, edge := startHubs(t, c, 2, "domain: d"), reserveDomain(t, c, "", 1)[0]
		placed := func(cluster string) string { return fmt.Sprintf(`,"placement":{"cluster":%q}`, cluster) }
		edge.configure("domain: d, extension_hint: will_extend", hubs[0].remotes("")...)
		edge.Start()
		edge.awaitObserver(2)
		hubs[1].create("OLD", placed(edge.Name))
		edge.store("OLD", 1)
		edge.Stop()

		edge.Settings.Config += "cluster { name: north }"
		edge.Start()
		edge.awaitObserver(2)
		for stream, cluster := range map[string]string{"BY_CLUSTER": "north", "BY_SERVER": edge.Name} {
			if leader := hubs[1].create(stream, placed(cluster)); leader != edge.Name {
				t.Errorf("the stream %s is on %v", stream, leader)
			}
		}
		if leader := edge.create("NEAR", ""); leader != edge.Name {
			t.Errorf("the stream of the leaf node's client is on %v", leader)
		}
		hubs[1].store("OLD", 2)
		hubs[1].await("$JS.API.STREAM.UPDATE.OLD", `{"name":"OLD"`+placed("north")+"}")
		hubs[1].store("OLD", 3)
	})
}
