//go:build integration

package mesh

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// clusteredHub starts a hub with a hand-driven route.
func clusteredHub(t *testing.T, support string) (s *member, address string, route *wire.Conn) {
	t.Helper()
	s = network(t, nil).Reserve()
	address = s.ReserveLeafAddr()
	s.Settings.Config = quiet + leafBlock(address, "")
	s.Start()
	route = wire.Open(t, s.RouteAddr)
	do(route, `CONNECT {"name":"P","cluster":"C1"}`+"\r\n",
		`INFO {"server_id":"P","server_name":"P","cluster":"C1","headers":true,"port":1`+support+"}\r\n")
	return s, address, route
}

const origins = `,"ln":true`

func TestLeafInterest(t *testing.T) { vnet.Test(t, testLeafInterest) }

func testLeafInterest(t *testing.T) {
	t.Run("spec 07 #89 a hub announces all interest but the leaf node's own", func(t *testing.T) {
		s, address, route := clusteredHub(t, origins)
		a, b := joinLeaf(t, address), joinLeaf(t, address)
		do(leafClient(t, s), "SUB jobs q 1\r\n")
		route.Send("RS+ $G jobs q 2\r\n")
		a.Expect("LS+ jobs q 1\r\nLS+ jobs q 3\r\n")
		do(a, "LS+ jobs q 4\r\n", "LS+ jobs q 5\r\n", "LS+ mine\r\n")
		a.Close()
		b.Expect("LS+ jobs q 1\r\nLS+ jobs q 3\r\nLS+ jobs q 7\r\nLS+ jobs q 8\r\nLS+ mine\r\n")
		b.ExpectSet("LS+ jobs q 3\r\n", "LS- mine\r\n")
	})
	t.Run("spec 07 #90 a spoke keeps the hub off its routes", func(t *testing.T) {
		s, address, route := clusteredHub(t, origins)
		do(route, "RS+ $G remote\r\n")
		hub := joinLeaf(t, address, `"is_hub":true`)
		do(hub, "LS+ up\r\n", "LMSG remote 1\r\nx\r\n")
		do(route, "RMSG $G up 1\r\nx\r\n")
		hub.Sync()
		do(leafClient(t, s), "SUB local 1\r\n", wire.Pub("up", "y"))
		hub.Expect("LS+ local\r\nLMSG up 1\r\ny\r\n")
	})
	for support, want := range map[string]string{
		origins:                     "LS+ L $G a\r\nLS+ _ $G b\r\nLS- L $G a\r\n",
		`,"lnoc":true,"lnocu":true`: "LS+ L $G a\r\nRS+ $G b\r\nLS- L $G a\r\n",
		"":                          "RS+ $G a\r\nRS+ $G b\r\nRS- $G a\r\n",
	} {
		t.Run("spec 07 #40 leaf interest on a route", func(t *testing.T) {
			_, address, route := clusteredHub(t, support)
			named, nameless := joinLeaf(t, address, `"cluster":"L"`), joinLeaf(t, address, `"isolate":true`)
			do(named, "LS+ a\r\n")
			do(nameless, "LS+ b\r\n")
			named.Send("LS- a\r\n")
			route.Expect(want)
		})
	}
	t.Run("spec 07 #98 an isolated leaf node", func(t *testing.T) {
		s, address, route := clusteredHub(t, origins)
		isolated := joinLeaf(t, address, `"isolate":true`)
		do(route, "LS+ M $G far\r\n")
		other := offerLeaf(t, address)
		other.Send("LS+ near\r\n")
		route.Expect("LS+ _ $G near\r\n")
		do(leafClient(t, s), "SUB local 1\r\n")
		isolated.Expect("LS+ local\r\n")
	})
	t.Run("spec 07 #94 the own loop subject", func(t *testing.T) {
		_, address := addHub(network(t, nil), quiet, "")
		c := offerLeaf(t, address)
		c.ExpectInfo()
		c.Send("LS+ " + loopSubject(t, c) + "\r\n")
		c.ExpectFatal(`Loop detected for leafnode account="$G". Delaying attempt to reconnect for 30s`)
	})
}

func TestLeafMessages(t *testing.T) { vnet.Test(t, testLeafMessages) }

func testLeafMessages(t *testing.T) {
	t.Run("spec 07 #99 a cluster's messages do not return to it", func(t *testing.T) {
		_, address, route := clusteredHub(t, origins)
		a, b := joinLeaf(t, address, `"cluster":"L"`), joinLeaf(t, address, `"cluster":"L"`)
		do(b, "LS+ x\r\n")
		route.Expect("LS+ L $G x\r\n")
		do(route, "LS+ L $G x\r\n", "LMSG L $G x 0 1\r\n1\r\n")
		do(a, "LMSG x 1\r\n2\r\n")
		do(route, "LMSG M $G x 0 1\r\n3\r\n", "RS+ $G y\r\n")
		b.ExpectSet("LMSG x 1\r\n3\r\n", "LS+ y\r\n")
		a.Send("LMSG y reply 1\r\n4\r\n")
		route.Expect("LMSG L $G y reply 0 1\r\n4\r\n")
	})
	t.Run("spec 07 #45 a local member comes before a leaf node", func(t *testing.T) {
		s, address := addHub(network(t, nil), quiet, "")
		leaf, local := joinLeaf(t, address), leafClient(t, s)
		do(leaf, "LS+ jobs q 100\r\n")
		local.Send("SUB jobs q 1\r\n", strings.Repeat(wire.Pub("jobs", ""), 20), "UNSUB 1\r\n", wire.Pub("jobs", "x"))
		local.Expect(strings.Repeat(wire.Msg("jobs", "1", ""), 20))
		leaf.Expect("LS+ jobs q 1\r\nLS- jobs q\r\nLMSG jobs | q 1\r\nx\r\n")
	})
	t.Run("only the named groups get a message, or all after a mapping", func(t *testing.T) {
		s, address := addHub(network(t, nil), quiet+"mappings { old: jobs }\n", "")
		leaf, local := joinLeaf(t, address), leafClient(t, s)
		do(local, "SUB jobs q 1\r\n")
		leaf.Expect("LS+ old\r\nLS+ jobs q 1\r\n")
		leaf.Send("LMSG jobs 1\r\n1\r\nLMSG jobs | other 1\r\n2\r\nLMSG jobs | q 1\r\n3\r\nLMSG old 1\r\n4\r\n")
		local.Expect(wire.Msg("jobs", "1", "3"), wire.Msg("jobs", "1", "4"))
	})
}

func TestLeafPermissions(t *testing.T) { vnet.Test(t, testLeafPermissions) }

func testLeafPermissions(t *testing.T) {
	t.Run("spec 07 #92 violations close the connection", func(t *testing.T) {
		_, address := addHub(network(t, nil), quiet+users, "")
		for input, want := range map[string]string{
			"LS+ down.secret\r\n": `Subscription to "down.secret"`, "LMSG other 0\r\n\r\n": `Publish to "other"`,
			"LMSG _GR_.a.b.other 0\r\n\r\n": `Publish to "_GR_.a.b.other"`,
		} {
			c := joinLeaf(t, address, login("few"))
			c.Send(input)
			c.ExpectFatal("Permissions Violation for " + want)
		}
	})
	t.Run("spec 07 #93 a wildcard is filtered per message", func(t *testing.T) {
		s, address := addHub(network(t, nil), quiet+users, "")
		c := joinLeaf(t, address, login("few"), `"deny_pub":["down.unwanted"]`)
		do(c, "LS+ >\r\n", "LS+ $LDS.>\r\n")
		do(leafClient(t, s, login("b")), wire.Pub("down.fine", "b"))
		do(leafClient(t, s, login("a")), "SUB hidden 1\r\n", wire.Pub("other", ""), wire.Pub("down.secret", ""),
			wire.Pub("down.unwanted", ""), wire.Pub("$LDS.x", ""), wire.Pub("down.fine", "a"))
		c.Expect("LMSG down.fine 1\r\na\r\n")
	})
	t.Run("spec 07 #91 deny lists", func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, "", "")
		spoke := addSpoke(c, "", remote(address, `deny_imports: "no.in", deny_exports: "no.out"`))
		center, edge := hub.Connect(), spoke.Connect()
		natsgo.Subscribe(t, edge, "no.in")
		up := natsgo.Subscribe(t, center, "no.*")
		expectFlow(t, hub, center, edge, "ready")
		hub.AwaitLeafInterest("no.in", 0)
		spoke.AwaitLeafInterest("no.*", 1)
		natsgo.Publish(t, edge, "no.out", "1")
		natsgo.Publish(t, edge, "no.problem", "2")
		natsgo.Expect(t, up, "no.problem", "2")
	})
	t.Run("a reload applies changed users", func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, quiet+users, "")
		narrowed, removed := joinLeaf(t, address, login("few")), joinLeaf(t, address, login("b"))
		kept := joinLeaf(t, address, login("a"))
		hub.Settings.Config = strings.NewReplacer(`"up.>"`, "up.x", "user: b,", "user: c,").Replace(hub.Settings.Config)
		hub.Reload()
		narrowed.ExpectClosed()
		removed.ExpectFatal("Authorization Violation")
		kept.Sync()
	})
}

// leafStamp appends the hook to each payload. It blocks, so connections wait for it.
type leafStamp struct{ server string }

func (leafStamp) Describe() transform.Description {
	return transform.Description{
		Name: "stamp", Summary: "stamps payloads", Reads: transform.Payload, Writes: transform.Payload,
		Options:      noOptions,
		Hooks:        transform.OnPublish | transform.OnImport | transform.OnExport | transform.OnDeliver,
		Capabilities: transform.Waits,
	}
}

func (s leafStamp) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return s, nil
}
func (leafStamp) Close(context.Context) error { return nil }

func (s leafStamp) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		answer.Alter(transform.Payload, &transform.Message{Payload: fmt.Appendf(nil, "%s %v@%s", m.Payload, batch.Hook,
			s.server)})
	}
	return nil
}

func TestTransformsRunOnceInEachSystem(t *testing.T) {
	vnet.Test(t, testTransformsRunOnceInEachSystem)
}

func testTransformsRunOnceInEachSystem(t *testing.T) {
	c := network(t, nil)
	entry, other := c.Reserve(), c.Reserve()
	address := entry.ReserveLeafAddr()
	for _, s := range c.Servers {
		drivers := testcluster.Drivers()
		drivers.Transform = append(drivers.Transform, leafStamp{s.Name})
		s.Drivers, s.Settings = &drivers, settings{Routes: []string{entry.RouteURL()}, Config: `accounts {
		  A { users: [{user: a, password: p}], exports: [{stream: news}] }
		  B { users: [{user: b, password: p}], imports: [{stream: {account: A, subject: news}, prefix: in}] } }
		transforms: [{name: stamp, driver: stamp, on: [publish, import, deliver], subjects: [news, in.news], timeout: "30s"}]`}
	}
	entry.Settings.Config += leafBlock(address, "")
	entry.Start()
	other.Start()
	sender, importer := addSpoke(c, "", remote("a:p@"+address, "")), addSpoke(c, "", remote("b:p@"+address, ""))
	routed, _ := other.Connect(as("a")).QueueSubscribeSync("news", "q")
	edge := importer.Connect()
	imported := natsgo.Subscribe(t, edge, "in.>")
	queued, _ := edge.QueueSubscribeSync("in.news", "r")
	sender.AwaitLeafInterest("news", 3)
	nc := sender.Connect()
	for i := range 200 {
		if err := nc.Publish("news", fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 200 {
		natsgo.Expect(t, routed, "news", fmt.Sprint(i, " publish@n1 deliver@n2"))
		natsgo.Expect(t, imported, "in.news", fmt.Sprint(i, " publish@n1 import@n1 deliver@n1"))
		natsgo.Expect(t, queued, "in.news", fmt.Sprint(i, " publish@n1 import@n1 deliver@n1"))
	}
}
