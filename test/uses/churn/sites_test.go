//go:build integration

package churn

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// The accounts. Both tenants have leaf node connections. In the hub, the first imports from the exporter.
const (
	importer = "A"
	tenant   = "B"
	exporter = "X"
)

// site is the hub, which may have gateways, or a leaf cluster.
type site struct {
	name    string
	servers []*server
}

// server is a server with the present values of its options.
type server struct {
	*testcluster.Server
	site        *site
	clusterName string
	leafAddr    string            // of its listener
	hub         *server           // nil in the hub
	values      map[option]string // of the options that are set
	fillIn      *strings.Replacer // for the placeholders in values
	denies      bool              // the user "guard" may not get secrets
}

func (w *world) startServers() {
	hub := w.reserveHub()
	w.sites = []*site{hub}
	for i := range w.random.IntN(3) {
		w.sites = append(w.sites, w.reserveLeafCluster(fmt.Sprint("leaf", i), hub))
	}
	all := w.servers()
	authority := certstest.NewAuthority(w.t, "churn")
	issue := func() string {
		pair := authority.Issue(w.t, certstest.Localhost())
		return fmt.Sprintf("%s, ca_file: %q", pair.Fields(), authority.Pair().CertFile)
	}
	first, second, hasTLS := issue(), issue(), w.random.IntN(2) == 0
	for i, s := range all {
		s.fillIn = strings.NewReplacer("$FIRST", first, "$SECOND", second, "$DIR", w.t.TempDir())
		w.t.Cleanup(s.Stop) // before its directory is removed
		for _, o := range fixedTLS {
			if hasTLS {
				s.values[o] = o.choices()[0]
			}
		}
		for _, other := range all[:i] {
			w.cluster.Link(s.Server, other.Server).SetLatency(w.latency(s, other))
		}
		s.values[poolSize] = oneOf(w.random, poolSize.choices()...)
		s.values[dedicatedAccounts] = oneOf(w.random, dedicatedAccounts.choices()...)
		if s != s.site.servers[0] {
			s.values[dedicatedAccounts] = s.site.servers[0].values[dedicatedAccounts]
		}
		s.configure()
		s.Start()
		w.note("%s is in %s, with %v%s", s.Name, s.clusterName, s.values, s.describeHub())
	}
	time.Sleep(recovery)
}

func (w *world) reserveHub() *site {
	hub := &site{name: "hub"}
	clusters := oneOf(w.random, 1, 1, 2, 3)
	if clusters == 1 {
		w.reserveCluster(hub, oneOf(w.random, 1, 2, 3, 4))
		return hub
	}
	for i := range clusters {
		name := fmt.Sprint("hub", i)
		for _, member := range w.cluster.ReserveCluster(name, oneOf(w.random, 1, 2, 2), testcluster.Settings{}) {
			if i > 0 {
				member.Settings.Gateways = []string{testcluster.Remote(hub.servers[0].Server)}
			}
			hub.add(member, name)
		}
	}
	return hub
}

// reserveLeafCluster returns a site whose servers connect to one cluster of the hub.
func (w *world) reserveLeafCluster(name string, hub *site) *site {
	leaf := &site{name: name}
	w.reserveCluster(leaf, oneOf(w.random, 1, 2, 3))
	cluster := oneOf(w.random, hub.servers...).clusterName
	hubs := slices.DeleteFunc(slices.Clone(hub.servers), func(s *server) bool { return s.clusterName != cluster })
	for _, s := range leaf.servers {
		s.hub = oneOf(w.random, hubs...)
	}
	return leaf
}

func (w *world) reserveCluster(to *site, size int) {
	for range size {
		member := w.cluster.Reserve()
		member.Settings.Standalone = size == 1
		member.Settings.DynamicName = true // configure names the cluster
		for _, other := range to.servers {
			member.Settings.Routes = append(member.Settings.Routes, other.RouteURL())
		}
		to.add(member, to.name)
	}
}

func (st *site) add(member *testcluster.Server, clusterName string) {
	st.servers = append(st.servers, &server{
		Server: member, site: st, clusterName: clusterName, leafAddr: member.ReserveLeafAddr(),
		values: make(map[option]string),
	})
}

func (w *world) latency(a, b *server) time.Duration {
	least := 2000
	if a.clusterName == b.clusterName {
		least = 500
	}
	return time.Duration(least+w.random.IntN(least)) * time.Microsecond
}

func (w *world) servers() (all []*server) {
	for _, st := range w.sites {
		all = append(all, st.servers...)
	}
	return all
}

func (s *server) describeHub() string {
	if s.hub == nil {
		return ""
	}
	return ", and connects to " + s.hub.Name
}

// block returns the options of one block, in a fixed order.
func (s *server) block(name block) string {
	var lines []string
	for _, o := range options {
		if o == dedicatedAccounts && s.values[poolSize] == "-1" { // they need a pool
			continue
		}
		if value := s.values[o]; o.block == name && value != "" {
			lines = append(lines, o.name+": "+value)
		}
	}
	return s.fillIn.Replace(strings.Join(lines, "\n")) + "\n"
}

// configure writes the server's settings for its next start or reload.
func (s *server) configure() {
	var imports, mappings, remotes, denied string
	if s.hub == nil {
		imports = `{stream: {account: X, subject: "feed.*"}}, {service: {account: X, subject: service}}`
		mappings = "first: second, second: third"
	} else {
		mappings = fmt.Sprintf("raw.%s: work.%[1]s", s.site.name)
		for _, account := range []string{importer, tenant} {
			remotes += fmt.Sprintf("{url: \"nats://leaf%s:p@%s\", account: %[1]s\n%[3]s}\n",
				account, s.hub.leafAddr, s.block(inRemote))
		}
	}
	if s.denies {
		denied = `permissions: {subscribe: {deny: "*.secret"}}`
	}
	s.Settings.Cluster = "name: " + s.clusterName + "\n" + s.block(inCluster)
	s.Settings.Gateway = s.block(inGateway)
	s.Settings.Config = s.block(atTop) + fmt.Sprintf(`system_account: SYS
allow_non_tls: true
leafnodes { listen: %q, reconnect: "100ms", remotes: [%s]
%s}
accounts {
  SYS {}
  A {
    users: [
      {user: A, password: p}
      {user: leafA, password: p, permissions: {subscribe: [">", "raw.leaf0 q"]}}
      {user: blind, password: p, permissions: {subscribe: {deny: "*.open"}}}
      {user: guard, password: p, %s}
    ]
    imports: [%s]
    mappings {%s}
  }
  B { users: [{user: B, password: p}, {user: leafB, password: p, %s}]
%s}
  X { users: [{user: X, password: p}], exports: [{stream: "feed.*"}, {service: service}] }
%s}`, s.leafAddr, remotes, s.block(inLeafnodes), denied, imports, mappings, s.block(inLeafUser), s.block(inTenant),
		s.block(inAccounts))
}

func (s *server) connect(user string) *nats.Conn { return s.Connect(nats.UserInfo(user, "p")) }

// messagesBetweenServers returns how many messages the open routes, gateways and leaf node connections have carried.
func (w *world) messagesBetweenServers() (n int64) {
	for _, s := range w.servers() {
		if !s.Settings.Standalone {
			for _, route := range s.Router().Routes(false) {
				n += route.Received.Messages
			}
		}
		if s.GatewayName != "" {
			for _, conn := range s.Gateways().Connections(false) {
				n += conn.Received.Messages
			}
		}
		for _, link := range s.Node().Leafs().Links(false) {
			n += link.Received.Messages
		}
	}
	return n
}
