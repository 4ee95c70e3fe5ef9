//go:build integration

package paths

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// startHub returns a server with transforms, and a client of its leaf node, which has none.
func startHub(t *testing.T, transforms string) (*site, *nats.Conn) {
	c := testcluster.Start(t, testcluster.Options{})
	hub := c.Reserve()
	address := hub.ReserveLeafAddr()
	hub.Settings = testcluster.Settings{Standalone: true, Config: fmt.Sprintf(`
		jetstream { domain: hub }
		leafnodes { listen: %q, authorization { timeout: 30 } }
		authorization { timeout: 30 }
		accounts { A { jetstream: enabled, mappings { "mapped.*": "pay.$1" }, users: [
			{user: owner, password: p}
			{user: branch, password: p, permissions { publish { deny: "orders.>" } }}
		] } }
		transforms: [%s]`, address, transforms)}
	hub.Start()
	leaf := c.Add(testcluster.Settings{Standalone: true, Config: fmt.Sprintf(
		`leafnodes { remotes: [{url: "nats://branch:p@%s", first_info_timeout: "30s"}] }`, address)})
	s := &site{T: t, server: hub}
	s.owner = s.connect(owner)
	s.addStream(s.owner, "S", `"subjects": ["pay.>", "open.>"], "allow_msg_schedules": true`)
	client := leaf.Connect()
	poll.Until(t, func() error {
		_, err := client.Request("open.first", []byte("first"), patience)
		return err
	})
	return s, client
}

func TestAnOriginFromALeafNodeAddsMasksButSwitchesNoneOff(t *testing.T) {
	t.Parallel()
	s, client := startHub(t, `{name: mask, driver: rule, on: deliver, subjects: "pay.>",
		config: {rules: [{when: 'subject != "pay.public"', payload: '"****"'}]}}`)
	live := natsgo.Subscribe(t, s.owner, "*.*")
	for _, c := range []struct {
		subject, arrives string
		origins          []string
	}{
		{"pay.a", "pay.a", []string{"pay.public"}},
		{"mapped.b", "pay.b", []string{"pay.public", "pay.b"}},
		{"pay.c", "pay.c", []string{"(leaf node)", "pay.public"}},
		{"open.copy", "open.copy", []string{"pay.secret"}},
	} {
		m := &nats.Msg{Subject: c.subject, Header: nats.Header{"Trellis-Origin": c.origins}, Data: []byte(card)}
		must(client.RequestMsg(m, patience))(t)
		natsgo.Expect(t, live, c.arrives, masked)
		s.expect(textOf(s.last(s.owner, "S", c.arrives)), masked)

		must(s.owner.RequestMsg(schedule("open.x.when", c.arrives, "open.x."+c.arrives), patience))(t)
		s.expect(textOf(s.last(s.owner, "S", "open.x."+c.arrives)), masked)
	}
}

func TestALeafNodeCannotDeliverWhereItsUserMayNotPublish(t *testing.T) {
	t.Parallel()
	s, client := startHub(t, identityOn)
	orders := natsgo.Subscribe(t, s.owner, "orders.>")
	s.addConsumer(s.owner, "S", "pull", `"description": ""`)
	const next = "$JS.hub.API.CONSUMER.MSG.NEXT.S.pull"
	s.must(client.PublishRequest(next, "orders.pull", nil))
	s.server.Log.Await("which the leafnode user may not use")
	m := must(client.Request(next, nil, patience))(t)
	s.expect(textOf(m), "first")

	s.call(client, "open.second", "second")
	s.must(client.PublishRequest(m.Reply, "orders.next", []byte("+NXT")))
	_, push := consumerRequest("S", "push", `"deliver_subject": "orders.push"`)
	s.must(client.PublishRequest("$JS.hub.API.CONSUMER.CREATE.S.push", client.NewInbox(), []byte(push)))
	s.expect(s.ask(client, next, ""), "second") // the connection has stayed
	s.expectPart(s.ask(client, "$JS.hub.API.CONSUMER.INFO.S.push", ""), "consumer not found")
	natsgo.Publish(t, s.owner, "orders.end", "")
	natsgo.Expect(t, orders, "orders.end", "")
}
