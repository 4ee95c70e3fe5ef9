//go:build integration

package mesh

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestLeafUserGetsNoResponseOnACommandThatItMayNotPublish(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		hub, address := addHub(network(t, nil), quiet+`jetstream {domain: hub}
			accounts {A {jetstream: enabled, users: [{user: a, password: p}
			{user: leaf, password: p, permissions {publish {
				allow: ["$JS.hub.API.INFO", "data", "$JS.FC.T.allowed"], deny: "$JS.ACK.>"}}}]}}
			`, "")
		nc := hub.Connect(as("a"))
		commands, deliveries := natsgo.Subscribe(t, nc, "$JS.*.T.>"), natsgo.Subscribe(t, nc, "data")
		leaf := offerLeaf(t, address, `"user":"leaf","pass":"p"`)
		const ack = "$JS.ACK.T.c.1.1.1.1.0"
		for _, reply := range []string{ack, "$JS.FC.T.c", "$JS.SNAPSHOT.T.c", "$JS.EVENT.T.c", "$JS.FC.T.allowed"} {
			leaf.Send("LMSG $JS.hub.API.INFO " + reply + " 0\r\n\r\n")
		}
		m, err := commands.NextMsg(natsgo.Patience)
		if err != nil || m.Subject != "$JS.FC.T.allowed" {
			t.Errorf("got %v, %v", m, err)
		}
		leaf.Send("LMSG data $JS.EVENT.x 6\r\nforged\r\nLMSG data " + ack + " 8\r\ndelivery\r\n")
		natsgo.Expect(t, deliveries, "data", "delivery")
	})
}

func TestExportTransformMakesNoCommandOfAResponseForALeafNode(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := network(t, nil)
		hub, address := addHub(c, `accounts {
			A {jetstream: enabled, users: [{user: a, password: p}], exports: [{stream: "alias.>"}]}
			B {users: [{user: b, password: p}], imports: [{stream: {account: A, subject: "alias.>"}, to: "$JS.>"}]}}
			jetstream {}
			transforms: [{name: t, on: export, subjects: "alias.in.>", emit: "alias.>", driver: rule
				config {rules: [{subject: "'alias.' + subject.substring(9)"}]}}]
			`, "")
		spoke := addSpoke(c, "", fmt.Sprintf(`{url: "nats://b:p@%s"}`, address))
		received := natsgo.Subscribe(t, spoke.Connect(), "$JS.*.*.>")
		time.Sleep(3 * time.Second) // of virtual time, in which the servers connect
		nc := hub.Connect(as("a"))
		sender := delegator{t: t, server: hub, nc: nc}
		sender.request("$JS.API.STREAM.CREATE.S", `{"name":"S","storage":"memory"}`)
		for _, target := range []string{"ACK.S.c", "EVENT.S.c", "site.API.STREAM.PURGE.S", "ordinary.S.c"} {
			replyingTo("S")(&sender, "alias.in."+target)
		}
		natsgo.Expect(t, received, "$JS.ordinary.S.c", `{"stream":"S","seq":4}`)
	})
}
