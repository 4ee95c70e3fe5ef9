//go:build integration

package mesh

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// hubAccounts has a system account, which a hub with gateways needs. The user edge may not publish to secret.
const hubAccounts = `system_account: SYS, no_auth_user: x
accounts {
  SYS {}
  X { users: [{user: x, password: p}, {user: edge, password: p, permissions: {publish: {deny: secret}}}] }
}
`

func leafListener(address string) string {
	return fmt.Sprintf("leafnodes { listen: %q, authorization { timeout: \"1h\" } }\n", address)
}

func TestResponsesReturnFromLeafNodes(t *testing.T) {
	vnet.Test(t, testResponsesReturnFromLeafNodes)
}

func testResponsesReturnFromLeafNodes(t *testing.T) {
	address := freeport.Addr(t)
	r := newRig(t, settings{Config: hubAccounts + leafListener(address)}, "B")
	c, out, leaf := r.client(), r.out["B"], wire.Open(t, address)
	out.Send(gatewayInfo("B"), "RS+ X wanted\r\n")
	pending(out)
	do(c, "SUB secret 1\r\nSUB r 2\r\n")
	leaf.Send(`CONNECT {"user":"edge","pass":"p","name":"edge","server_id":"E"}`+"\r\n", "LS+ service\r\n")
	if ops := pending(leaf); !slices.Contains(ops, "LS+ _GR_.>\r\n") || !slices.Contains(ops, "LS+ wanted\r\n") {
		t.Fatalf("the leaf node got %q", ops)
	}
	in, _ := r.inbound("B")
	prefix := string(replypath.Prefix("B", "idB"))
	send := func(c *wire.Conn, op string) {
		c.Send(op)
		pending(c)
	}
	t.Run("spec 07 #76 a request from a gateway reaches a leaf node", func(t *testing.T) {
		send(in, "RMSG X service "+prefix+"r 0\r\n\r\n")
		expectMessages(t, leaf, "LMSG service "+prefix+"r 0\r\n\r\n")
		send(leaf, "LMSG "+prefix+"r 1\r\n1\r\n")
		expectAccountMessages(t, out, "RMSG X "+prefix+"r 1\r\n1\r\n")
		expectMessages(t, c)
	})
	t.Run("a response without the prefix follows the interest", func(t *testing.T) {
		send(leaf, "LMSG r 1\r\n2\r\n")
		expectAccountMessages(t, out)
		expectMessages(t, c, wire.Msg("r", "2", "2"))
	})
	t.Run("a leaf node cannot divert a subject or pass its permissions with a prefix", func(t *testing.T) {
		send(leaf, "LMSG nobody "+prefix+"secret 0\r\n\r\n")
		c.Send(wire.Pub("secret", "3"))
		expectMessages(t, c, wire.Msg("secret", "1", "3"))
		leaf.Send("LMSG " + prefix + "secret 1\r\n4\r\n")
		r.Log.Await("Violation")
		expectAccountMessages(t, out)
		expectMessages(t, c)
	})
}

// expectAccountMessages is expectMessages without those of the system account.
func expectAccountMessages(t *testing.T, c *wire.Conn, want ...string) {
	t.Helper()
	got := slices.DeleteFunc(pending(c), func(op string) bool { return len(op) < 7 || op[:7] != "RMSG X " })
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLeafNodeAnswersANewInboxInAnotherCluster(t *testing.T) {
	vnet.Test(t, testLeafNodeAnswersANewInboxInAnotherCluster)
}

func testLeafNodeAnswersANewInboxInAnotherCluster(t *testing.T) {
	c, address := testcluster.Start(t, testcluster.Options{}), freeport.Addr(t)
	hubs := c.ReserveCluster("A", 2, settings{Config: hubAccounts})
	hubs[1].Settings.Config += leafListener(address)
	hubs[0].Start()
	hubs[1].Start()
	b := startCluster(c, "B", 1, settings{Config: hubAccounts}, hubs[0])[0]
	c.AwaitSuperCluster()
	edge := c.Add(settings{Standalone: true, Config: fmt.Sprintf(
		`leafnodes { remotes: [{url: "nats://edge:p@%s", first_info_timeout: "30s"}] }`, address)})
	_, _ = edge.Connect().Subscribe("service", func(m *nats.Msg) { _ = m.Respond([]byte(m.Reply)) })
	b.AwaitGatewayInterest("X", "service", 1)
	edge.AwaitLeafInterest("_GR_.>", 1)
	nc := b.Connect()
	for range 50 {
		inbox, _ := nc.SubscribeSync(nats.NewInbox())
		_ = nc.PublishRequest("service", inbox.Subject, nil) // a failure shows as a missing response
		natsgo.Expect(t, inbox, inbox.Subject, inbox.Subject)
	}
}

func TestLeafNodeEvents(t *testing.T) { vnet.Test(t, testLeafNodeEvents) }

func testLeafNodeEvents(t *testing.T) {
	t.Run("spec 04 #77 another cluster learns that a leaf node has connected", func(t *testing.T) {
		c, address := testcluster.Start(t, testcluster.Options{}), freeport.Addr(t)
		hub := startCluster(c, "A", 1, settings{Config: gatewayShops + leafListener(address)})[0]
		b := startCluster(c, "B", 1, settings{Config: gatewayShops}, hub)[0]
		events := natsgo.Subscribe(t, b.Connect(as("sys")), "$SYS.ACCOUNT.SHOP.LEAFNODE.CONNECT")
		hub.AwaitGatewayInterest("SYS", events.Subject, 1)
		wire.Open(t, address).Send(`CONNECT {"user":"shop","pass":"p","name":"edge","server_id":"E"}` + "\r\n")
		if m, err := events.NextMsg(testcluster.Patience); err != nil || !strings.Contains(string(m.Data), `"acc":"SHOP"`) {
			t.Errorf("got %v, %v", m, err)
		}
	})
}
