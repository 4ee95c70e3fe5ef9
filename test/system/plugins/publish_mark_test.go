//go:build integration

package plugins

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/wire"
	"github.com/trellismq/trellis/test/system/plugins/kitcheck"
)

// publishForged sends an order for the note "marked", with the headers of a publication and of a rejected copy.
func publishForged(t *testing.T, nc *nats.Conn) {
	t.Helper()
	order := noteOrder(t, "marked")
	must(t, nc.PublishMsg(withHeaders("send.x", order, "Trellis-Published-By", "audit", "Trellis-Transform", "audit")))
}

// auditedPath starts a server with some transforms, and one without for the client. await returns once the client's
// server knows of a subscriber of send.x on the other.
type auditedPath func(t *testing.T, transforms string) (client, audited *testcluster.Server, await func())

var auditedPaths = map[string]auditedPath{
	"one server": func(t *testing.T, transforms string) (_, _ *testcluster.Server, _ func()) {
		s := startSingle(t, kitcheck.Accounts+transforms)
		return s, s, func() {}
	},
	"route": func(t *testing.T, transforms string) (_, _ *testcluster.Server, _ func()) {
		c := testcluster.Start(t, testcluster.Options{})
		servers := c.ReserveCluster("A", 2, testcluster.Settings{})
		launch(t, servers[0], kitcheck.Accounts)
		launch(t, servers[1], kitcheck.Accounts+transforms)
		return servers[0], servers[1], func() { servers[0].AwaitInterest("A", "send.x", 1) }
	},
	"from a leaf node": func(t *testing.T, transforms string) (_, _ *testcluster.Server, _ func()) {
		hub, leaf := startLinkedPair(t, kitcheck.Accounts+transforms, "")
		return leaf, hub, func() { leaf.AwaitLeafInterest("send.x", 1) }
	},
	"from a hub": func(t *testing.T, transforms string) (_, _ *testcluster.Server, _ func()) {
		hub, leaf := startLinkedPair(t, kitcheck.Accounts, transforms)
		return hub, leaf, func() { hub.AwaitLeafInterest("send.x", 1) }
	},
	"from behind two leaf nodes": func(t *testing.T, transforms string) (_, _ *testcluster.Server, _ func()) {
		const (
			listen = `listen: %q, authorization { timeout: "1h" }`
			remote = `remotes: [{ url: "nats://ann:pw@%s", first_info_timeout: "30s" }]`
			login  = "authorization { user: ann, password: pw }\n"
		)
		servers := testcluster.Start(t, testcluster.Options{})
		hub, middle, edge := servers.Reserve(), servers.Reserve(), servers.Reserve()
		for _, s := range []*testcluster.Server{hub, middle, edge} {
			s.Settings.Standalone = true
		}
		hubAddr, middleAddr := hub.ReserveLeafAddr(), middle.ReserveLeafAddr()
		launch(t, hub, kitcheck.Accounts+transforms+fmt.Sprintf("leafnodes { "+listen+" }", hubAddr))
		launch(t, middle, login+fmt.Sprintf("leafnodes { "+listen+", "+remote+" }", middleAddr, hubAddr))
		launch(t, edge, login+fmt.Sprintf("leafnodes { "+remote+" }", middleAddr))
		return edge, hub, func() { edge.AwaitLeafInterest("send.x", 1) }
	},
}

func TestClientCannotKeepATransformFromPublishing(t *testing.T) {
	t.Parallel()
	for name, start := range auditedPaths {
		for _, hook := range []string{"publish", "deliver"} {
			if name == "route" && hook == "publish" { // that hook runs on the client's own server
				continue
			}
			t.Run(name+" on "+hook, func(t *testing.T) {
				t.Parallel()
				client, audited, await := start(t, auditOn(hook))
				near, far := connect(t, audited.URL(), "ann"), connect(t, client.URL(), "ann")
				out, orders := natsgo.Subscribe(t, near, "out.>"), natsgo.Subscribe(t, near, "send.x")
				await()
				publishForged(t, far)
				natsgo.Publish(t, far, "send.x", noteOrder(t, "plain"))
				natsgo.Expect(t, out, "out.a", "marked")
				if got := fmt.Sprint(next(t, orders).Header); got != "map[Trellis-Transform:[audit]]" {
					t.Errorf("the subscriber got the header %s", got)
				}
			})
		}
	}
}

func TestStoredMessageCannotKeepALaterTransformFromPublishing(t *testing.T) {
	t.Parallel()
	s := startSingle(t, kitcheck.Accounts+jetStream(t))
	nc := connect(t, s.URL(), "ann")
	createStream(t, nc, "S", "send.>")
	js, err := nc.JetStream(nats.MaxWait(testcluster.Patience))
	must(t, err)
	publishForged(t, nc)
	_, err = js.Publish("send.x", []byte(noteOrder(t, "plain")))
	must(t, err)

	s.Settings.Config += auditOn("[ingest, deliver]")
	s.Reload()
	out := natsgo.Subscribe(t, nc, "out.>")
	reader, err := js.SubscribeSync("send.x", nats.OrderedConsumer())
	must(t, err)
	natsgo.Expect(t, out, "out.a", "marked")
	natsgo.Expect(t, out, "out.a", "plain")

	must(t, reader.Unsubscribe())
	publishForged(t, nc)
	natsgo.Expect(t, out, "out.a", "marked")
}

// A nats-server, or an earlier release, passes on whatever its clients write.
func TestHubRemovesTheMarkThatAnOlderLeafNodePassesOn(t *testing.T) {
	t.Parallel()
	hub := reserveSingle(t, testcluster.Options{})
	address := hub.ReserveLeafAddr()
	launch(t, hub, kitcheck.Accounts+fmt.Sprintf(`leafnodes { listen: %q, authorization { timeout: "1h" } }`, address))
	orders := natsgo.Subscribe(t, connect(t, hub.URL(), "ann"), "send.x")
	const block = "NATS/1.0\r\nTrellis-Published-By: audit\r\nKey: value\r\n\r\n"
	wire.Open(t, address).Send(`CONNECT {"name":"edge","user":"ann","pass":"pw","headers":true}`+"\r\n",
		fmt.Sprintf("HMSG send.x %d %[1]d\r\n%s\r\n", len(block), block))
	if got := fmt.Sprint(next(t, orders).Header); got != "map[Key:[value]]" {
		t.Errorf("the subscriber got the header %s", got)
	}
}
