package paths

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/server"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// The users. All have the same password.
const (
	owner    = "owner"    // in account A, without restrictions
	limited  = "limited"  // in account A; denied every subject that ends with "closed"
	stranger = "stranger" // in account B, which shares nothing with A
	importer = "importer" // in account C, which imports the subjects of A

	password   = "p"
	maxPayload = 4096 // of account A
)

var accountOf = map[string]string{owner: "A", limited: "A", stranger: "B", importer: "C"}

// subjectsOf returns the patterns of all cells' subjects that end with a name.
func subjectsOf(name string) string { return fmt.Sprintf(`"p.*.%s", "spBv1//0.*.NBIRTH.%[1]s"`, name) }

// commonConfig returns the accounts, and for each hook a transform of the subjects that end with its name.
func commonConfig(limitedPermissions string) string {
	var transforms []string
	for _, hook := range transform.HookNames() {
		transforms = append(transforms,
			fmt.Sprintf("{name: on_%s, driver: stamp, on: %[1]s, subjects: [%s]}", hook, subjectsOf(hook)))
	}
	return fmt.Sprintf(`
		authorization { timeout: 30 }
		accounts {
			A { jetstream: enabled, limits { max_payload: %d }, exports: [{stream: "p.>"}], users: [
				{user: owner, password: p}, {user: limited, password: p, permissions { %s }}
				{user: stan, password: p, permissions { publish { deny: "p.*.closed" } }}
			] }
			B { jetstream: enabled, users: [{user: stranger, password: p}] }
			C { jetstream: enabled, users: [{user: importer, password: p}]
				imports: [{stream: {account: A, subject: "p.>"}}] }
		}
		transforms: [%s]
	`, maxPayload, limitedPermissions, strings.Join(transforms, "\n"))
}

// stamp appends the name of its hook to each payload, so a receiver sees how often each hook has run.
type stamp struct{}

func (stamp) Describe() transform.Description {
	return transform.Description{
		Name: "stamp", Summary: "stamps payloads", Reads: transform.Payload, Writes: transform.Payload,
		Options: option.NewTable(),
		Hooks: transform.OnPublish | transform.OnIngest | transform.OnDeliver |
			transform.OnExport | transform.OnImport,
	}
}

func (s stamp) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return s, nil
}

func (stamp) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		answer.Replace(transform.Change{}.WithPayload(fmt.Appendf(nil, "%s %v", m.Payload, batch.Hook)))
	}
	return nil
}

func (stamp) Close(context.Context) error { return nil }

func startWithStamp(s *testcluster.Server) {
	drivers := server.BuiltinDrivers()
	drivers.Transform = append(drivers.Transform, stamp{})
	s.Drivers = &drivers
	s.Start()
}

// place returns the server that a user's client connects to.
type place func(user string) *testcluster.Server

// dialMQTT connects to the MQTT listener of a user's server.
func (p place) dialMQTT(c cell, user string) net.Conn {
	return overTCP(fmt.Sprint("127.0.0.1:", p(user).Node().Options().MQTT.Port))(c, user)
}

func at(s *testcluster.Server) place { return func(string) *testcluster.Server { return s } }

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
}

// startNetwork starts the servers. bridges is the content of the streaming server's bridge block.
func startNetwork(t *testing.T, bridges string) *network {
	c := testcluster.Start(t, testcluster.Options{})
	home := c.Reserve()
	n := &network{home: at(home), mqttAddr: freeport.Addr(t), webSocketAddr: freeport.Addr(t)}
	leafAddr := home.ReserveLeafAddr()
	closed := subjectsOf("closed")
	home.Settings = testcluster.Settings{Standalone: true, Config: commonConfig(
		fmt.Sprintf(`publish { deny: [%s, "_STAN.pub.*.p.*.closed"] }, subscribe { deny: [%[1]s] }`, closed),
	) + fmt.Sprintf(`
		jetstream { domain: home }
		mqtt { listen: %q, js_api_timeout: "30s" }
		websocket { listen: %q, no_tls: true, handshake_timeout: "30s" }
		leafnodes { listen: %q, authorization { timeout: 30 } }
		streaming { user: stan, store_limits { max_bytes: 1MB }, bridge { %s } }
	`, n.mqttAddr, n.webSocketAddr, leafAddr, bridges)}
	startWithStamp(home)
	n.addLeafs(t, c, leafAddr)
	n.addSuperCluster(c)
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
	near := c.ReserveCluster("near", 2, testcluster.Settings{Config: commonConfig("") + "jetstream {}\n"})
	far := c.ReserveCluster("far", 1, testcluster.Settings{Config: commonConfig("")})[0]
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
