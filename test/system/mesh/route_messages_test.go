//go:build integration

package mesh

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

const headers = "NATS/1.0\r\nK: v\r\n\r\n"

// expectOrderedFlood publishes n numbered messages of about size bytes, and expects them in order on another server.
func expectOrderedFlood(t *testing.T, from, to *testcluster.Server, n, size int) {
	t.Helper()
	subject := fmt.Sprint("flood.", n, ".", size)
	sub, publisher := natsgo.Subscribe(t, to.Connect(), subject), from.Connect()
	from.AwaitInterest("$G", subject, 1)
	filler := make([]byte, size) // half of it compresses
	rand.NewChaCha8([32]byte{}).Read(filler[:size/2])
	payload := func(i int) []byte { return append(fmt.Appendf(nil, "%d ", i), filler...) }
	for i := range n {
		if err := publisher.Publish(subject, payload(i)); err != nil {
			t.Fatal(err)
		}
	}
	for i := range n {
		if m, err := sub.NextMsg(testcluster.Patience); err != nil || !bytes.Equal(m.Data, payload(i)) {
			t.Fatalf("message %d is wrong: %v", i, err)
		}
	}
}

func TestRouteInterest(t *testing.T) { vnet.Test(t, testRouteInterest) }

func testRouteInterest(t *testing.T) {
	t.Run("spec 07 #29 plain interest is sent once", func(t *testing.T) {
		s := inA(t, "")
		p, c := joinRoute(t, s, "P"), client(t, s)
		do(c, "SUB foo 1\r\nSUB foo 2\r\nUNSUB 1\r\n")
		p.Expect("RS+ A foo\r\n")
		p.Sync()
		c.Send("UNSUB 2\r\n")
		p.Expect("RS- A foo\r\n")
	})
	t.Run("spec 07 #30 queue weights", func(t *testing.T) {
		s := inA(t, "")
		p := joinRoute(t, s, "P")
		client(t, s).Send("SUB foo q 1\r\nSUB foo q 2\r\nUNSUB 1\r\nUNSUB 2\r\n")
		p.Expect("RS+ A foo q 1\r\nRS+ A foo q 2\r\nRS+ A foo q 1\r\nRS- A foo q\r\n")
	})
	t.Run("spec 07 #39 leaf interest is separate", func(t *testing.T) {
		s := inA(t, "")
		p, c := joinRoute(t, s, "P", modern), client(t, s)
		do(p, "RS+ A a\r\nLS+ L A a\r\nLS+ _ A a\r\nLS+ L A b q 2\r\nRS- A b q\r\nRS- A a\r\nLS- L A a\r\n")
		do(c, wire.Pub("a", "1"), wire.Pub("b", "2"))
		p.Expect("RMSG A a 1\r\n1\r\n", "RMSG A b | q 1\r\n2\r\n")
		do(p, "LS- _ A a\r\nLS- L A b q\r\n")
		do(c, wire.Pub("a", "1"), wire.Pub("b", "2"))
		p.Sync()
	})
	t.Run("spec 07 #42 a lost route withdraws its interest", func(t *testing.T) {
		s := inA(t, "")
		p, c := joinRoute(t, s, "P"), client(t, s)
		do(p, "RS+ A a\r\nRS+ A a q 5\r\n")
		p.Close()
		awaitRoutes(t, s, 0)
		c.Send("SUB r 1\r\n", wire.PubReply("a", "r", ""))
		c.Expect(wire.NoResponders("a", "r", "1"))
	})
	t.Run("spec 07 #46 interest in an unknown account waits for it", func(t *testing.T) {
		s := lone(t, settings{Config: quiet + "accounts { Z { users: [{user: z, password: p}] } }"})
		p := joinRoute(t, s, "P")
		do(p, "RS+ B a\r\nRMSG B a 0\r\n\r\n")
		s.Settings.Config = quiet + "accounts { B { users: [{user: b, password: p}] } }"
		s.Reload()
		do(client(t, s, `"user":"b","pass":"p"`), wire.Pub("a", "x"))
		p.Expect("RMSG B a 1\r\nx\r\n")
	})
	t.Run("spec 07 #47 wrong argument count", func(t *testing.T) {
		p := joinRoute(t, inA(t, ""), "P")
		p.Send("RS+ A foo q\r\n")
		p.ExpectClosed()
	})
	t.Run("interest in a reply subject precedes the request", func(t *testing.T) {
		s := inA(t, "")
		p := joinRoute(t, s, "P")
		do(p, "RS+ A help\r\n")
		client(t, s).Send("SUB r 1\r\n", wire.PubReply("help", "r", ""))
		p.Expect("RS+ A r\r\n", "RMSG A help r 0\r\n\r\n")
	})
}

func TestRouteMessages(t *testing.T) { vnet.Test(t, testRouteMessages) }

func testRouteMessages(t *testing.T) {
	const interest = "RS+ A foo\r\nRS+ A *\r\nRS+ A foo q1 1\r\nRS+ A * q2 1\r\nRS+ A * q1 7\r\n"
	t.Run("spec 07 #31 one frame for plain and queue interest", func(t *testing.T) {
		s := inA(t, "")
		p := joinRoute(t, s, "P")
		do(p, interest)
		do(client(t, s), wire.Pub("foo", "hello"))
		if got := p.Next(); strings.Replace(got, "q2 q1", "q1 q2", 1) != "RMSG A foo | q1 q2 5\r\nhello\r\n" {
			t.Errorf("got %q", got)
		}
		p.Sync()
	})
	t.Run("spec 07 #32 replies with and without queues", func(t *testing.T) {
		s := inA(t, "")
		p, c := joinRoute(t, s, "P"), client(t, s)
		do(p, "RS+ A foo q1 1\r\nRS+ A foo q2 1\r\nRS+ A x.y\r\nRS+ A x.*\r\nRS+ A one q 1\r\n")
		large := strings.Repeat("x", 5000)
		do(c, wire.PubReply("foo", "rep.ly", "hello"), wire.PubReply("x.y", "rep.ly", "hello"),
			wire.PubReply("one", "r", large))
		p.Expect("RMSG A foo + rep.ly q1 q2 5\r\nhello\r\n", "RMSG A x.y rep.ly 5\r\nhello\r\n",
			"RMSG A one + r q 5000\r\n"+large+"\r\n")
		p.Sync()
	})
	t.Run("spec 07 #33 headers", func(t *testing.T) {
		s := inA(t, "")
		with, without := joinRoute(t, s, "P", modern), joinRoute(t, s, "O")
		do(with, "RS+ A foo\r\n")
		do(without, "RS+ A foo\r\n")
		do(client(t, s), wire.HPub("foo", headers, "hi"))
		with.Expect("HMSG A foo 18 20\r\n" + headers + "hi\r\n")
		without.Expect("RMSG A foo 2\r\nhi\r\n")
	})
	// subscribed returns a route and a client that has made the subscriptions.
	subscribed := func(t *testing.T, s *testcluster.Server, subs string) (p, c *wire.Conn) {
		c = client(t, s)
		do(c, subs)
		p = offerRoute(t, s, "P", modern)
		for p.Send("PING\r\n"); p.Next() != "PONG\r\n"; {
		}
		return p, c
	}
	t.Run("spec 07 #34 unnamed groups get nothing", func(t *testing.T) {
		p, c := subscribed(t, inA(t, ""), "SUB a q 1\r\nSUB b q 2\r\nSUB b 3\r\n")
		do(p, "RMSG A a 1\r\nx\r\nRMSG A a | other 1\r\nx\r\nRMSG A b 1\r\nx\r\n")
		c.Expect(wire.Msg("b", "3", "x"))
		c.Sync()
	})
	t.Run("spec 07 #35 a named group gets one copy", func(t *testing.T) {
		p, c := subscribed(t, inA(t, ""), "SUB a q 1\r\nSUB a q 2\r\nSUB a r 3\r\n")
		do(p, "RMSG A a + re q 1\r\nx\r\n")
		if got := c.Next(); got != wire.MsgReply("a", "1", "re", "x") && got != wire.MsgReply("a", "2", "re", "x") {
			t.Errorf("got %q", got)
		}
		c.Sync()
	})
	t.Run("spec 07 #36 one hop", func(t *testing.T) {
		s := inA(t, "")
		client(t, s) // puts the account in use
		third := joinRoute(t, s, "T")
		do(third, "RS+ A a\r\nRS+ A b q 1\r\n")
		p := joinRoute(t, s, "P")
		do(p, "RS+ A a\r\nRMSG A a 0\r\n\r\nRMSG A b 0\r\n\r\n")
		third.Sync()
	})
	t.Run("spec 07 #37 queue hand-over", func(t *testing.T) {
		s := inA(t, "")
		client(t, s) // puts the account in use
		third := joinRoute(t, s, "T")
		do(third, "RS+ A a q 1\r\nRS+ A a r 1\r\nRS+ A b q 1\r\nRS+ A b\r\n")
		p := joinRoute(t, s, "P")
		do(p, "RS+ A a q 100\r\nRMSG A a | q 1\r\nx\r\nRMSG A b | q 1\r\nx\r\n")
		third.Expect("RMSG A a | q 1\r\nx\r\n")
		third.Sync() // its plain subscribers to b would have had the message twice
	})
	t.Run("spec 07 #38 leaf messages", func(t *testing.T) {
		p, c := subscribed(t, inA(t, ""), "SUB a 1\r\n")
		p.Send("LMSG L A a 0 1\r\nx\r\n", "LMSG L A a re 18 19\r\n"+headers+"y\r\n")
		c.Expect(wire.Msg("a", "1", "x"), wire.HMsg("a 1 re", headers, "y"))
	})
	t.Run("spec 07 #41 the subject suffix of JetStream deliveries", func(t *testing.T) {
		const ack = "$JS.ACK.S.p.1.1.1.1795176591305624291.0"
		p, c := subscribed(t, inA(t, ""), "SUB deliv.x 7\r\n")
		p.Send("RMSG A deliv.x " + ack + "@s.one 5\r\nhello\r\n")
		c.Expect(wire.MsgReply("s.one", "7", ack, "hello"))
	})
	t.Run("spec 07 #45 a local member wins over a leaf member", func(t *testing.T) {
		p, c := subscribed(t, inA(t, ""), "SUB a q 1\r\n")
		do(p, "LS+ L A a q 1000\r\n")
		c.Send(strings.Repeat(wire.Pub("a", ""), 20))
		c.Expect(strings.Repeat(wire.Msg("a", "1", ""), 20))
		p.Sync()
	})
}

func TestRoutePermissions(t *testing.T) { vnet.Test(t, testRoutePermissions) }

func testRoutePermissions(t *testing.T) {
	t.Run("spec 07 #64 import permissions", func(t *testing.T) {
		s := inA(t, `permissions { import: {allow: "im.>", deny: "im.no"} }`)
		p := joinRoute(t, s, "P")
		has(t, p.Info(), "import", map[string]any{"allow": []any{"im.>"}, "deny": []any{"im.no"}}, "export", nil)
		do(client(t, s), "SUB other 1\r\nSUB *.a 2\r\nSUB im.no 3\r\nSUB im.* 4\r\n")
		p.Expect("RS+ A im.*\r\n")
		p.Sync()
	})
	t.Run("a wildcard subscription gets only what may be imported", func(t *testing.T) {
		s := inA(t, `permissions { import: {allow: "in.*", deny: "in.secret"} }`)
		p, c := joinRoute(t, s, "P"), client(t, s)
		do(c, "SUB in.> 1\r\n")
		p.Expect("RS+ A in.>\r\n")
		messages := "RMSG A in.secret 0\r\n\r\nRMSG A in.too.deep 0\r\n\r\nRMSG A in.open 0\r\n\r\n"
		do(p, messages)
		c.Expect(wire.Msg("in.open", "1", ""))
		s.Settings.Cluster = `permissions { import: {allow: "in.*", deny: "in.open"} }`
		s.Reload()
		p.ExpectInfo()
		do(p, messages)
		c.Expect(wire.Msg("in.secret", "1", ""))
		c.Sync()
	})
	t.Run("what a peer does not import is not sent to it, nor lost to a queue group", func(t *testing.T) {
		s := inA(t, "")
		p, c := joinRoute(t, s, "P", `"import":{"deny":["in.secret"]}`), client(t, s)
		do(p, "RS+ A in.* q 1000\r\n")
		do(c, "SUB in.secret q 1\r\n")
		p.Expect("RS+ A in.secret q 1\r\n")
		c.Send(strings.Repeat(wire.Pub("in.secret", ""), 20), wire.Pub("in.open", ""))
		c.Expect(strings.Repeat(wire.Msg("in.secret", "1", ""), 20))
		p.Expect("RMSG A in.open | q 0\r\n\r\n")
		do(p, routeInfo(t, "P", `"import":{"deny":["in.open"]}`))
		do(c, wire.Pub("in.open", ""), wire.Pub("in.other", ""))
		p.Expect("RMSG A in.other | q 0\r\n\r\n")
	})
	t.Run("spec 07 #65 export permissions", func(t *testing.T) {
		s := inA(t, `permissions { export: {allow: "ex.>", deny: "ex.no"} }`)
		p := joinRoute(t, s, "P")
		do(p, "RS+ A other\r\nRS+ A ex.*\r\n")
		do(client(t, s), wire.Pub("other", ""), wire.Pub("ex.no", ""), wire.Pub("ex.yes", ""))
		p.Expect("RMSG A ex.yes 0\r\n\r\n")
		p.Sync()
	})
	t.Run("spec 07 #66 reloaded permissions", func(t *testing.T) {
		s := inA(t, `permissions { import: [a, b] }`)
		p, c := joinRoute(t, s, "P", `"export":{"allow":["a"]}`), client(t, s)
		do(p, "RS+ A x\r\nRS+ A y\r\n")
		do(c, "SUB a 1\r\nSUB b 2\r\nSUB c 3\r\n")
		p.Expect("RS+ A a\r\nRS+ A b\r\n")
		s.Settings.Cluster = `permissions { import: [b, c], export: y }`
		s.Reload()
		p.ExpectSet("RS- A a\r\n", "RS+ A c\r\n")
		has(t, p.ExpectInfo(), "export", map[string]any{"allow": []any{"y"}}, "compression", nil)
		do(c, wire.Pub("x", ""), wire.Pub("y", ""))
		p.Expect("RMSG A y 0\r\n\r\n")
		p.Send(routeInfo(t, "P", `"export":{"allow":["a","b"]}`))
		p.Expect("RS+ A b\r\n")
		p.Sync()
	})
}
