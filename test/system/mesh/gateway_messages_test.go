//go:build integration

package mesh

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestGatewayInterest(t *testing.T) { vnet.Test(t, testGatewayInterest) }

func testGatewayInterest(t *testing.T) {
	t.Run("spec 07 #71 every account is announced between two commands", func(t *testing.T) {
		r := newRig(t, settings{}, "B")
		do(r.client(), "SUB a 1\r\n")
		b, ops := r.inbound("B")
		at := slices.Index(ops, "RS+ X a\r\n")
		command := func(n int) string {
			return fmt.Sprintf(`"gateway":"A","gateway_cmd":%d,"gateway_cmd_payload":"WA=="`, n)
		}
		if at < 1 || !strings.Contains(ops[at-1], command(2)) || !strings.Contains(ops[at+1], command(3)) {
			t.Fatalf("got %q", ops)
		}
		// Y has no client here, so only the route's interest can activate it.
		r.route("member").Send("RS+ Y b\r\n")
		for b.Next() != "RS+ Y b\r\n" {
		}
		out := r.outbound("B")
		out.Send(`INFO {"gateway_cmd":2}` + "\r\n")
		out.ExpectFatal("Account absent from receive-all-subscriptions-start command")
	})
	t.Run("spec 07 #72 a queue group is announced once with weight 1", func(t *testing.T) {
		r := newRig(t, settings{})
		c, member := r.client(), r.route("member")
		b, _ := r.inbound("B")
		do(member, "RS+ X a q 5\r\n")
		b.Expect("RS+ X a q 1\r\n")
		do(c, "SUB a q 1\r\nSUB a q 2\r\n")
		member.Send("RS+ X a q 7\r\nRS- X a q\r\n")
		pending(member)
		do(c, "UNSUB 1\r\n")
		b.Sync()
		do(c, "UNSUB 2\r\n")
		b.Expect("RS- X a q\r\n")
	})
	t.Run("spec 07 #73 messages go out and interest comes in on the outbound connection", func(t *testing.T) {
		r := newRig(t, settings{}, "B")
		c, out := r.client(), r.outbound("B", "RS+ X a\r\n", "A- Y\r\n")
		in, _ := r.inbound("B")
		do(c, "SUB b 1\r\n", wire.Pub("a", "hi"))
		out.Expect("RMSG X a 2\r\nhi\r\n")
		out.Sync()
		in.Expect("RS+ X b\r\n")
		for _, op := range []string{"RS+ X c\r\n", "A+ X\r\n"} {
			in, _ := r.inbound("B")
			in.Send(op)
			in.ExpectFatal("interest received on an inbound gateway connection")
		}
	})
	t.Run("spec 07 #74 a subject without interest is not sent", func(t *testing.T) {
		r := newRig(t, settings{}, "B")
		c, b := r.client(), r.outbound("B", "RS+ Y a\r\n", "RS+ X a\r\n", "RS- X a\r\n", "RS- X unknown\r\n")
		c.Send("SUB r 1\r\n", wire.PubReply("a", "r", ""))
		c.Expect(wire.NoResponders("a", "r", "1"))
		b.Sync()
	})
	t.Run("the interest of one cluster is not announced to another or to routes", func(t *testing.T) {
		r := newRig(t, settings{}, "B")
		r.client()
		c, _ := r.inbound("C")
		member := r.route("member")
		r.outbound("B", "RS+ X a\r\n")
		if ops := append(pending(c), pending(member)...); slices.Contains(ops, "RS+ X a\r\n") {
			t.Errorf("got %q", ops)
		}
	})
}

func TestForwarding(t *testing.T) { vnet.Test(t, testForwarding) }

func testForwarding(t *testing.T) {
	t.Run("spec 07 #75 a queue group prefers the local cluster and then the nearest", func(t *testing.T) {
		r := newRig(t, settings{Config: patient}, "B", "C")
		far := r.out["B"]
		far.ShowPings()
		far.Send(gatewayInfo("B"), "RS+ X a q 1\r\nRS+ X a only 1\r\n")
		for far.Next() != "PING\r\n" {
		}
		vnet.Elapse(r.clock, 100*time.Millisecond)
		do(far, "PONG\r\n")
		near, c := r.outbound("C", "RS+ X a q 1\r\n"), r.client()
		do(c, wire.Pub("a", "1"))
		expectMessages(t, near, "RMSG X a | q 1\r\n1\r\n")
		expectMessages(t, far, "RMSG X a | only 1\r\n1\r\n")

		member := r.route("member")
		member.Send("RS+ X a q 1\r\n")
		pending(member)
		do(near, "RS+ X *\r\n")
		do(c, wire.Pub("a", "2"))
		expectMessages(t, member, "RMSG X a | q 1\r\n2\r\n")
		expectMessages(t, near, "RMSG X a 1\r\n2\r\n")
		expectMessages(t, far, "RMSG X a | only 1\r\n2\r\n")
	})
	t.Run("spec 07 #76 a message from a gateway reaches routes but no gateway", func(t *testing.T) {
		r := newRig(t, settings{}, "C")
		c, third, member := r.client(), r.outbound("C", "RS+ X a\r\nRS+ X a gone 1\r\n"), r.route("member")
		do(c, "SUB a 1\r\nSUB a unnamed 2\r\n")
		member.Send("RS+ X a\r\nRS+ X a q 1\r\nRS+ X a unnamed 1\r\n")
		pending(member)
		b, _ := r.inbound("B")
		do(b, "RMSG X a | q gone 1\r\n1\r\n")
		expectMessages(t, c, wire.Msg("a", "1", "1"))
		expectMessages(t, member, "RMSG X a | q 1\r\n1\r\n")
		member.Send("RMSG X a | gone 1\r\n2\r\n")
		pending(member)
		expectMessages(t, third)
	})
	t.Run("spec 07 #9 a gateway without headers gets the body", func(t *testing.T) {
		r := newRig(t, settings{}, "B")
		b := r.out["B"]
		b.Send(`INFO {"server_id":"b","gateway":"B","gateway_nrp":true,"gateway_iom":true}`+"\r\n", "RS+ X a\r\n")
		pending(b)
		do(r.client(), "HPUB a 18 20\r\nNATS/1.0\r\nA: b\r\n\r\nhi\r\n")
		expectMessages(t, b, "RMSG X a 2\r\nhi\r\n")
	})
}

func TestReplyMapping(t *testing.T) { vnet.Test(t, testReplyMapping) }

func testReplyMapping(t *testing.T) {
	prefix := func(cluster, id string) string { return string(replypath.Prefix(cluster, id)) }
	t.Run("spec 07 #77 a new reply subject gets a prefix that the responder does not see", func(t *testing.T) {
		r := newRig(t, settings{}, "B")
		c, out := r.client(), r.outbound("B", "RS+ X a\r\n")
		do(c, "SUB inbox.* 1\r\nSUB service 2\r\n", wire.PubReply("a", "inbox.1", ""), wire.PubReply("a", "other", ""))
		expectMessages(t, out, "RMSG X a "+prefix("A", r.ID())+"inbox.1 0\r\n\r\n", "RMSG X a other 0\r\n\r\n")
		vnet.Elapse(r.clock, 2*time.Second)
		do(c, wire.PubReply("a", "inbox.1", ""))
		expectMessages(t, out, "RMSG X a inbox.1 0\r\n\r\n")

		member := r.route("member")
		member.Send("RS+ X service\r\n")
		pending(member)
		in, _ := r.inbound("B")
		requestText := "RMSG X service _GR_.zvIETV.abcdef.r 0\r\n\r\n"
		do(in, requestText)
		expectMessages(t, c, wire.MsgReply("service", "2", "r", ""))
		expectMessages(t, member, requestText)

		const ack = "$JS.ACK.S.C.1.1.1.1.0"
		do(in, "RMSG X service _GR_.zvIETV.abcdef."+ack+"@stored 0\r\n\r\n")
		expectMessages(t, c, wire.MsgReply("stored", "2", ack, ""))
	})
	t.Run("spec 07 #78 a response follows the prefix for 2 s", func(t *testing.T) {
		r := newRig(t, settings{Config: patient}, "B", "C")
		c, observer, b, third := r.client(), r.client(), r.outbound("B"), r.outbound("C", "RS+ X r\r\n")
		do(c, "SUB service 1\r\n", wire.Pub("r", "0")) // the match for r is cached before the request
		expectMessages(t, third, "RMSG X r 1\r\n0\r\n")
		in, _ := r.inbound("B")
		do(in, "RMSG X service "+prefix("B", "idB")+"r 0\r\n\r\n")
		c.Expect(wire.MsgReply("service", "1", "r", ""))
		do(observer, "SUB r 1\r\n")
		do(c, wire.Pub("r", "1"))
		expectMessages(t, b, "RMSG X "+prefix("B", "idB")+"r 1\r\n1\r\n")
		expectMessages(t, third)
		expectMessages(t, observer)

		vnet.Elapse(r.clock, 2500*time.Millisecond)
		eventually(t, "the prefix has expired", func() bool {
			vnet.Elapse(r.clock, 10*time.Millisecond)
			do(c, wire.Pub("r", "2"))
			return len(pending(b)) == 0
		})
		expectMessages(t, third, "RMSG X r 1\r\n2\r\n")
		expectMessages(t, observer, wire.Msg("r", "1", "2"))
	})
	t.Run("spec 07 #79 a response goes to the server that its prefix names", func(t *testing.T) {
		r := newRig(t, settings{}, "C")
		c, third, member := r.client(), r.outbound("C", "RS+ X r\r\n"), r.route("member")
		do(c, "SUB r q 1\r\n")
		in, _ := r.inbound("B")
		forwarded := "RMSG X " + prefix("A", "member") + "r 1\r\n2\r\n"
		do(in, "RMSG X "+prefix("C", r.ID())+"r 1\r\n1\r\n", forwarded,
			"RMSG X "+prefix("A", r.ID())+"r 1\r\n3\r\n", "RMSG X "+prefix("A", "gone")+"r 1\r\n4\r\n")
		expectMessages(t, member, forwarded)
		do(member, "RMSG X "+prefix("A", r.ID())+"r 1\r\n5\r\n")
		expectMessages(t, c, wire.Msg("r", "1", "3"), wire.Msg("r", "1", "4"), wire.Msg("r", "1", "5"))
		expectMessages(t, third, "RMSG X r 1\r\n3\r\n", "RMSG X r 1\r\n4\r\n", "RMSG X r 1\r\n5\r\n")
	})
	t.Run("spec 07 #80 clients cannot publish to a prefix", func(t *testing.T) {
		c := newRig(t, settings{}).client()
		for _, subject := range []string{"_GR_.x", "$GR.x"} {
			c.Send(wire.Pub(subject, ""))
			c.ExpectErr(fmt.Sprintf("Permissions Violation for Publish to %q", subject))
		}
	})
}

func TestAWildcardGroupInBothClustersLeavesAResponseItsWay(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := network(t, nil)
		there := startCluster(c, "A", 2, settings{})
		here := startCluster(c, "B", 1, settings{}, there[0])[0]
		c.AwaitSuperCluster()
		c.Link(there[0], there[1]).SetLatency(20 * time.Millisecond) // so a new inbox is not known in time
		var audit tally
		audit.subscribe(t, here.Connect(), ">", "audit")
		for _, s := range there {
			audit.subscribe(t, s.Connect(), ">", "audit")
		}
		must(here.Connect().Subscribe("ask", func(m *nats.Msg) { _ = m.Respond(nil) }))(t)
		time.Sleep(settled)
		for _, s := range there {
			must(s.Connect().Request("ask", nil, time.Second))(t)
		}
	})
}

func TestARequestDoesNotDivertTheJobsOnItsReplySubject(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := network(t, nil)
		there := startCluster(c, "A", 1, settings{})[0]
		here := startCluster(c, "B", 1, settings{}, there)[0]
		c.AwaitSuperCluster()
		var local, remote tally
		local.subscribe(t, here.Connect(), "done", "q")
		requests := natsgo.Subscribe(t, here.Connect(), "ask")
		time.Sleep(settled)
		requester := there.Connect()
		remote.subscribe(t, requester, "done", "q")
		if err := requester.PublishRequest("ask", "done", nil); err != nil {
			t.Fatal(err)
		}
		natsgo.Expect(t, requests, "ask", "")
		n := publishWhile(t, here.Connect(), "done", func() { time.Sleep(10 * time.Millisecond) })
		local.expectEachOnce(t, "the local member", n)
		remote.expectEachOnce(t, "the member in the other cluster", 0)
	})
}
