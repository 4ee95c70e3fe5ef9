//go:build integration

package paths

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// network is the servers that all cells share.
type network struct {
	// home speaks all protocols.
	home                    place
	mqttAddr, webSocketAddr string
	// leafs are leaf nodes of home, each logged in as one user. They have no rules of their own. In denyingLeafs, the
	// one of the limited user is logged in as owner, and has deny lists instead.
	leafs, denyingLeafs place
	// domainLeafs are like leafs, but keep MQTT's state in JetStream domains of their own, not in that of home.
	domainLeafs place
	// member is in a cluster with neighbour, and has a gateway to abroad. It has route permissions, and no user of
	// these three servers is limited.
	member, neighbour, abroad place
	// tenants is like home, but its accounts have deployed transforms. So it has backlogs, and a script that asks.
	tenants place
}

// startNetwork starts the servers.
func startNetwork(t *testing.T) *network {
	c := testcluster.Start(t, testcluster.Options{})
	home := c.Reserve()
	n := &network{home: at(home), mqttAddr: freeport.Addr(t), webSocketAddr: freeport.Addr(t)}
	leafAddr := home.ReserveLeafAddr()
	home.Settings = testcluster.Settings{Standalone: true, Config: homeConfig() + fmt.Sprintf(`
		jetstream { domain: home }
		mqtt { listen: %q, js_api_timeout: "30s" }
		websocket { listen: %q, no_tls: true, handshake_timeout: "30s" }
		leafnodes { listen: %q, authorization { timeout: 30 } }
	`, n.mqttAddr, n.webSocketAddr, leafAddr)}
	startWithStamp(home)
	n.addLeafs(t, c, leafAddr)
	n.addSuperCluster(c)
	n.addTenants(t, c)
	return n
}

func (n *network) addLeafs(t *testing.T, c *testcluster.Cluster, hub string) {
	add := func(user, remoteOptions, options string) *testcluster.Server {
		return c.Add(testcluster.Settings{Standalone: true, Config: options + fmt.Sprintf(
			`leafnodes { remotes: [{url: "nats://%s:p@%s", first_info_timeout: "30s", %s}] }`,
			user, hub, remoteOptions)})
	}
	mqttIn := func(domain string) string {
		return fmt.Sprintf("mqtt { listen: %q, js_domain: %s, js_api_timeout: \"30s\" }\n", freeport.Addr(t), domain)
	}
	leafs := make(map[string]*testcluster.Server)
	domainLeafs := make(map[string]*testcluster.Server)
	for user := range accountOf {
		leafs[user] = add(user, "", mqttIn("home"))
		domainLeafs[user] = add(user, "", mqttIn(user)+fmt.Sprintf("jetstream { domain: %s }\n", user))
	}
	denying := add(owner, `deny_imports: "p.*.closed", deny_exports: "p.*.closed"`, "")
	n.home(owner).AwaitLeafs(len(leafs) + len(domainLeafs) + 1)
	n.leafs = func(user string) *testcluster.Server { return leafs[user] }
	n.domainLeafs = func(user string) *testcluster.Server { return domainLeafs[user] }
	n.denyingLeafs = func(user string) *testcluster.Server {
		if user == limited {
			return denying
		}
		return leafs[user]
	}
}

func (n *network) addSuperCluster(c *testcluster.Cluster) {
	const everything = `publish: ">", subscribe: ">"`
	near := c.ReserveCluster("near", 2, testcluster.Settings{Config: commonConfig(everything) + "jetstream {}\n"})
	far := c.ReserveCluster("far", 1, testcluster.Settings{Config: commonConfig(everything)})[0]
	near[0].Settings.Config += "server_tags: " + streamTag
	near[0].Settings.Cluster = `permissions { import { deny: "p.*.closed" }, export { deny: "p.*.closed" } }`
	far.Settings.Gateways = []string{testcluster.Remote(near[0])}
	for _, s := range near {
		s.Settings.Gateways = []string{testcluster.Remote(far)}
		startWithStamp(s)
	}
	startWithStamp(far)
	c.AwaitSuperCluster()
	n.member, n.neighbour, n.abroad = at(near[0]), at(near[1]), at(far)
}

// streamTag places the streams of the cluster on its server network.member.
const streamTag = "member"

func (n *network) addTenants(t *testing.T, c *testcluster.Cluster) {
	s := c.Reserve()
	s.Settings = testcluster.Settings{Standalone: true, Config: homeConfig() + `
		jetstream {}
		budgets { max_cpu: 10000 } # it counts elapsed time, also on a busy machine
		deployments { accounts: [A, B, C, D], max_grants { ask: [">"] }, rollback_window: 0s }`}
	startWithStamp(s)
	n.tenants = at(s)
	for _, user := range []string{owner, importer, renamer} {
		tenantOn(t, s, user).deployRule("idle", `"on": "deliver", "subjects": "idle"`, `{"drop": true}`)
	}
	tenantOn(t, s, owner).deployAsker()
}
