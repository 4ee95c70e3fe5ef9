//go:build integration

package mesh

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

const (
	ack = "$JS.ACK.S.c.1.1.1.1.0"
	// gatewayPrefix has the length of a real one.
	gatewayPrefix = "_GR_.cccccc.ssssss."
	// guarded has a user that may publish to everything except secret.> and the deletion of streams.
	guarded = `no_auth_user: a
accounts {
  A { jetstream: enabled, exports: [{stream: "up.>"}, {service: up.ask}], users: [{user: a, password: p}
    {user: edge, password: p, permissions: {publish: {deny: ["secret.>", "$JS.hub.API.STREAM.DELETE.>"]}}}] }
  B { users: [{user: b, password: p}], imports: [{stream: {account: A, subject: "up.>"}}] }
}
`
)

// presenting returns a consumer's delivery on subject that names stored.
func presenting(subject, stored, payload string) string {
	return fmt.Sprintf("LMSG %s %s@%s %d\r\n%s\r\n", subject, ack, stored, len(payload), payload)
}

// messages returns the messages that have arrived on a connection to a server, without its interest.
func messages(c *wire.Conn) (text string) {
	c.Send("PING\r\n")
	for op := c.Next(); op != "PONG\r\n"; op = c.Next() {
		if strings.Contains(op[:5], "MSG") {
			text += op
		}
	}
	return text
}

func TestStoredSubjectNeedsPublishPermission(t *testing.T) {
	vnet.Test(t, testStoredSubjectNeedsPublishPermission)
}

func testStoredSubjectNeedsPublishPermission(t *testing.T) {
	t.Run("subscribers, importers and other servers", func(t *testing.T) {
		s := network(t, nil).Reserve()
		address := s.ReserveLeafAddr()
		s.Settings.Config = quiet + strings.Replace(guarded, "jetstream: enabled,", "", 1) +
			leafBlock(address, "")
		s.Start()
		route, local, importer := wire.Open(t, s.RouteAddr), leafClient(t, s), leafClient(t, s, login("b"))
		route.Send(`CONNECT {"name":"P","cluster":"C1"}`+"\r\n",
			`INFO {"server_id":"P","server_name":"P","cluster":"C1","headers":true,"port":1}`+"\r\n", "RS+ A >\r\n")
		messages(route)
		do(local, "SUB > 1\r\n")
		do(importer, "SUB up.> 1\r\n")
		edge, other := offerLeaf(t, address, login("edge")), offerLeaf(t, address, login("a"))
		other.Send("LS+ up.x\r\n")
		messages(other)
		for reply, shown := range map[string]string{
			ack + "@fine":                                     "fine",
			ack + "@$KV.B.key":                                "$KV.B.key",
			gatewayPrefix + ack + "@fine":                     "fine",
			ack + "@secret.x":                                 "",
			ack + "@secret.x@fine":                            "",
			ack + "@not..valid":                               "",
			gatewayPrefix + ack + "@secret.x":                 "",
			gatewayPrefix + gatewayPrefix + ack + "@secret.x": "",
		} {
			edge.Send("LMSG " + gatewayPrefix + gatewayPrefix + "secret.x 0\r\n\r\n") // dropped
			edge.Send("LMSG up.x " + reply + " 1\r\nx\r\n")
			messages(edge)
			forwarded := "up.x " + ack + "@" + shown + " 1\r\nx\r\n"
			if shown == "" {
				shown, forwarded = "up.x", "up.x "+ack+" 1\r\nx\r\n"
			}
			local.Expect(wire.MsgReply(shown, "1", ack, "x"))
			importer.Expect(wire.MsgReply(shown, "1", ack, "x"))
			if got := messages(route) + messages(other); got != "RMSG A "+forwarded+"LMSG "+forwarded {
				t.Errorf("the reply %s is forwarded as %q", reply, got)
			}
		}
		if n := s.Log.Count("the stored subject of a JetStream delivery"); n != 1 {
			t.Errorf("logged %d times", n)
		}
	})
	t.Run("streams, buckets and the API", func(t *testing.T) {
		s, address := addHub(network(t, nil), "jetstream { domain: hub }\n"+guarded, "")
		nc, edge := s.Connect(), offerLeaf(t, address, login("edge"))
		call(t, nc, "$JS.API.STREAM.CREATE.S", `{"name":"S","storage":"memory","subjects":["up.x","secret.>"]}`)
		call(t, nc, "$JS.API.STREAM.CREATE.KV_B", `{"name":"KV_B","storage":"memory","subjects":["$KV.B.>"]}`)
		edge.Send(presenting("$JS.hub.API.STREAM.INFO.S", "$JS.API.STREAM.DELETE.S", ""),
			presenting("$JS.hub.API.$KV.B.mine", "$KV.B.other", "1"), presenting("up.x", "secret.x", "2"))
		messages(edge)
		for stream, want := range map[string]string{"S": "up.x", "KV_B": "$KV.B.mine"} {
			poll.Until(t, func() error {
				got := call(t, nc, "$JS.API.STREAM.MSG.GET."+stream, `{"seq":1}`)
				if m, _ := got["message"].(object); m["subject"] != want {
					return fmt.Errorf("%s has %v", stream, got)
				}
				return nil
			})
		}
	})
}

func TestOnlyADenyEntryForAcknowledgementsStopsThem(t *testing.T) {
	vnet.Test(t, testOnlyADenyEntryForAcknowledgementsStopsThem)
}

func testOnlyADenyEntryForAcknowledgementsStopsThem(t *testing.T) {
	t.Run("the connection stays", func(t *testing.T) {
		config := strings.NewReplacer("jetstream: enabled,", "", `"secret.>"`, `"$JS.*.T.>", "$JS.ACK.S.>"`).
			Replace(guarded)
		s, address := addHub(network(t, nil), config, "")
		local, edge := leafClient(t, s), offerLeaf(t, address, login("edge"))
		do(local, "SUB $JS.ACK.> 1\r\n")
		const metadata = ".c.1.1.1.1700000000000000000.0"
		edge.Send("LMSG $JS.ACK.S"+metadata+" 1\r\nx\r\n", "LMSG $JS.ACK.T"+metadata+" 1\r\ny\r\n")
		messages(edge)
		local.Expect(wire.Msg("$JS.ACK.T"+metadata, "1", "y"))
	})
}

// awaitMirror waits until the stream M has a number of messages, a lag, and an error with a text or none.
func awaitMirror(t *testing.T, s *member, messages, lag int, failure string) {
	t.Helper()
	nc := s.Connect()
	poll.Until(t, func() error {
		info := call(t, nc, "$JS.API.STREAM.INFO.M", "")
		mirror := info["mirror"].(object)
		if info["state"].(object)["messages"] != float64(messages) || mirror["lag"] != float64(lag) ||
			(failure == "") != (mirror["error"] == nil) || !strings.Contains(fmt.Sprint(mirror["error"]), failure) {
			return fmt.Errorf("M has %v and %v", info["state"], mirror)
		}
		return nil
	})
}

func TestMirrorOfARestrictedLeafNodeSaysWhatBlocksIt(t *testing.T) {
	vnet.Test(t, testMirrorOfARestrictedLeafNodeSaysWhatBlocksIt)
}

func testMirrorOfARestrictedLeafNodeSaysWhatBlocksIt(t *testing.T) {
	for name, test := range map[string]struct{ denied, failure string }{
		"the stored subject":   {"orders", "needs permission to publish"},
		"the delivery subject": {"$JS.M.>", "permissions or imports block the deliveries"},
	} {
		t.Run(name, func(t *testing.T) {
			c := network(t, nil)
			accounts := strings.Replace(guarded, "secret.>", test.denied, 1)
			hub, address := addHub(c, "jetstream { domain: hub }\n"+accounts, "")
			spoke := addSpoke(c, "jetstream { domain: edge }", remote("edge:p@"+address, ""))
			edge := spoke.Connect()
			call(t, edge, "$JS.API.STREAM.CREATE.S", `{"name":"S","storage":"memory","subjects":["orders"]}`)
			for range 3 {
				call(t, edge, "orders", "x")
			}
			call(t, hub.Connect(), "$JS.API.STREAM.CREATE.M",
				`{"name":"M","storage":"memory","mirror":{"name":"S","external":{"api":"$JS.edge.API"}}}`)
			awaitMirror(t, hub, 0, 3, test.failure)
			call(t, edge, "orders", "x")
			awaitMirror(t, hub, 0, 4, test.failure) // a new consumer refreshes the lag, and the error stays
			hub.Settings.Config = strings.Replace(hub.Settings.Config, `"`+test.denied+`"`, "other", 1)
			hub.Reload()
			awaitMirror(t, hub, 4, 0, "")
			last := call(t, hub.Connect(), "$JS.API.STREAM.MSG.GET.M", `{"seq":4}`)
			has(t, last["message"].(object), "subject", "orders")
		})
	}
}

func TestMirrorCountsLostDeliveriesAsLag(t *testing.T) {
	vnet.Test(t, testMirrorCountsLostDeliveriesAsLag)
}

func testMirrorCountsLostDeliveriesAsLag(t *testing.T) {
	s, address := addHub(network(t, nil), "jetstream { domain: hub }", "")
	nc, edge := s.Connect(), offerLeaf(t, address)
	edge.Send("LS+ $JS.edge.API.>\r\n")
	messages(edge)
	call(t, nc, "$JS.API.STREAM.CREATE.M",
		`{"name":"M","storage":"memory","mirror":{"name":"S","external":{"api":"$JS.edge.API"}}}`)
	await := func(prefix string) []string {
		for {
			if op := edge.Next(); strings.HasPrefix(op, prefix) {
				return strings.Fields(op)
			}
		}
	}
	for _, response := range []string{`{"name":"no config"}`, `{"name":"c","config":{}}`} { // the first is retried
		reply := await("HMSG $JS.edge.API.CONSUMER.CREATE.S")[2]
		edge.Send(fmt.Sprintf("LMSG %s %d\r\n%s\r\n", reply, len(response), response))
	}
	deliver := await("LS+ $JS.M.")[1]
	edge.Send("LMSG "+deliver+" $JS.ACK.S.c.1.1.1.1.0@s 0\r\n\r\n", "LMSG "+deliver+" $JS.ACK.S.c.1.5.5.1.7@s 0\r\n\r\n")
	awaitMirror(t, s, 1, 11, "")
	edge.Close()
	s.AwaitLeafs(0)
	awaitMirror(t, s, 1, 11, "lag is as of the last contact")
}
