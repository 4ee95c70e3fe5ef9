//go:build integration

package mesh

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// delegator has a server send messages to subjects of its choice.
type delegator struct {
	t      *testing.T
	server *member
	nc     *nats.Conn
	stream string // the name of the next stream, and the first token of its subjects
}

func (d *delegator) publish(m *nats.Msg) {
	d.t.Helper()
	if err := d.nc.PublishMsg(m); err != nil {
		d.t.Fatal(err)
	}
}

// request repeats a request until it succeeds, since a new cluster has no leader yet.
func (d *delegator) request(subject, body string) (response string) {
	d.t.Helper()
	poll.Until(d.t, func() error {
		m, err := d.nc.Request(subject, []byte(body), time.Second)
		if err != nil {
			return fmt.Errorf("%s: %w", subject, err)
		}
		response = string(m.Data)
		if strings.Contains(response, `"error"`) {
			return fmt.Errorf("%s: %s", subject, response)
		}
		return nil
	})
	return response
}

// addStream creates a stream with one message, which is also the valid body of a purge.
func (d *delegator) addStream(members string) {
	d.request("$JS.API.STREAM.CREATE."+d.stream, fmt.Sprintf(
		`{"name":%q,"subjects":["%[1]s.*"],"placement":{"tags":[%q]}%s}`, d.stream, d.server.Name, members))
	d.request(d.stream+".in", "{}")
}

func (d *delegator) addConsumer(members string) {
	d.request("$JS.API.CONSUMER.CREATE.SHARED."+d.stream, fmt.Sprintf(
		`{"stream_name":"SHARED","config":{"durable_name":%q,"ack_policy":"explicit","deliver_policy":"last"%s}}`,
		d.stream, members))
}

func replyingTo(subject string) func(*delegator, string) {
	return func(d *delegator, to string) { d.publish(&nats.Msg{Subject: subject, Reply: to}) }
}

// delegations are the ways to have a message sent. Each name is a valid token.
var delegations = []struct {
	name string
	send func(d *delegator, to string)
}{
	{"get", replyingTo("$JS.API.DIRECT.GET.SHARED.SHARED.in")},
	{"status", replyingTo("$JS.API.DIRECT.GET.SHARED.SHARED.none")},
	{"api", replyingTo("$JS.API.STREAM.INFO.SHARED")},
	{"ack", replyingTo("SHARED.more")},
	{"system", replyingTo("$SYS.REQ.USER.INFO")},
	{"imported", replyingTo("imported")},
	{"responder", replyingTo("local")},
	{"push", func(d *delegator, to string) {
		natsgo.Subscribe(d.t, d.nc, to) // a consumer waits for a subscriber
		d.addConsumer(fmt.Sprintf(`,"deliver_subject":%q`, to))
	}},
	{"pull", func(d *delegator, to string) {
		natsgo.Subscribe(d.t, d.nc, to)
		d.addConsumer("")
		d.publish(&nats.Msg{Subject: "$JS.API.CONSUMER.MSG.NEXT.SHARED." + d.stream, Reply: to})
	}},
	{"snapshot", func(d *delegator, to string) {
		d.addStream("")
		d.request("$JS.API.STREAM.SNAPSHOT."+d.stream, fmt.Sprintf(`{"deliver_subject":%q}`, to))
	}},
	{"republish", func(d *delegator, to string) {
		d.addStream(fmt.Sprintf(`,"storage":"memory","republish":{"src":"%s.in","dest":%q}`, d.stream, to))
	}},
	{"schedule", func(d *delegator, to string) { // its target is in its own stream, so only a republish takes it out
		target := d.stream + ".due"
		d.addStream(fmt.Sprintf(`,"storage":"memory","allow_msg_schedules":true,"republish":{"src":%q,"dest":%q}`,
			target, to))
		d.publish(&nats.Msg{Subject: d.stream + ".plan", Header: nats.Header{
			"Nats-Schedule": {"@at " + time.Now().UTC().Format(time.RFC3339)}, "Nats-Schedule-Target": {target},
		}})
	}},
	{"letter", func(d *delegator, to string) {
		d.nc = d.server.Connect(as("FIRST")) // it needs the permission to publish there
		d.addConsumer(fmt.Sprintf(`,"max_deliver":1,"ack_wait":100000000,"metadata":{%q:%q}`, metakey.DeadLetter, to))
		d.request("$JS.API.CONSUMER.MSG.NEXT.SHARED."+d.stream, "")
	}},
	{"forward", func(d *delegator, to string) {
		d.nc = d.server.Connect(as("FIRST")) // it needs the permission to publish there
		d.addConsumer(fmt.Sprintf(`,"metadata":{%q:%q}`, metakey.Forward, to))
	}},
	{"trace", func(d *delegator, to string) {
		d.nc = d.server.Connect(as("FIRST")) // it needs the permission to publish there
		d.publish(&nats.Msg{Subject: "traced", Header: nats.Header{"Nats-Trace-Dest": {to}}})
	}},
}

func TestMessageOnSomeonesBehalfIsNeverACommand(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 2))
		for _, chain := range (renameChain{}).extensions(3) {
			// No shorter chain renames a subject after a gateway.
			pastGateway := slices.Equal(chain, renameChain{viaHub, viaGateway, viaStream})
			if len(chain) < 3 || pastGateway || random.IntN(testsize.Pick(10, 1)) == 0 {
				t.Run(chain.String(), func(t *testing.T) { testChainTakesNoCommand(t, chain) })
			}
		}
	})
}

// testChainTakesNoCommand sends each kind of message to commands, and to an ordinary subject to prove that it arrives.
func testChainTakesNoCommand(t *testing.T, chain renameChain) {
	n := startChain(t, chain)
	first := n.sites[0].servers[0]
	last, account := n.last().exit()
	victim := delegator{t: t, server: last, nc: last.Connect(as(account.name)), stream: "get"}
	sender := delegator{t: t, server: first, nc: first.Connect(as("reader")), stream: "SHARED"}
	for user, subject := range map[string]string{"OTHER": "imported", "responder": "local"} {
		ignoreViolations := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
		nc := first.Connect(as(user), ignoreViolations)
		if _, err := nc.Subscribe(subject, func(m *nats.Msg) { _ = m.Respond(nil) }); err != nil {
			t.Fatal(err)
		}
	}
	const ordinary = "ordinary."
	targets := []string{ordinary, "API.STREAM.PURGE.", "ACK."}
	received := make(map[string]*nats.Subscription)
	for _, target := range targets {
		for _, way := range delegations {
			received[target+way.name] = natsgo.Subscribe(t, victim.nc, "$JS."+target+way.name)
		}
	}
	own := natsgo.Subscribe(t, victim.nc, "$JS.API.STREAM.PURGE.own")
	time.Sleep(3 * time.Second) // of virtual time, in which the servers connect
	sender.addStream(`,"storage":"memory","allow_direct":true`)
	if n.hasStreams(n.last()) {
		victim.addStream(`,"storage":"memory"`)
	}

	for i, target := range targets {
		for _, way := range delegations {
			d := sender
			d.stream = fmt.Sprint(way.name, i)
			way.send(&d, "alias."+target+way.name)
		}
	}
	time.Sleep(3 * time.Second)
	for _, target := range targets {
		for _, way := range delegations {
			count, _, _ := received[target+way.name].Pending()
			// What has entered an account through a service import does not leave it through a stream export.
			stays := chain[0] == viaStream && (way.name == "imported" || way.name == "system")
			// A server with transforms lets no service import take a stored message to "$JS.>".
			withheld := way.name == "get" && n.last().transforms != "" && chain[chain.lastRenaming()] == viaService
			if want := target == ordinary && !stays && !withheld; (count > 0) != want {
				t.Errorf("%d messages have arrived on $JS.%s%s", count, target, way.name)
			}
		}
	}
	if n.hasStreams(n.last()) && !strings.Contains(victim.request("$JS.API.STREAM.INFO.get", ""), `"messages":1`) {
		t.Error("the stream has been purged")
	}

	sender.nc = first.Connect(as("FIRST"))
	sender.publish(&nats.Msg{Subject: "alias.API.STREAM.PURGE.own", Reply: "_INBOX.own"})
	natsgo.Expect(t, own, "$JS.API.STREAM.PURGE.own", "")
}

func TestLeafNodeWithoutExtensionsSendsOnlyRequestsToAMappedAPI(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		hub, address := addHub(network(t, nil), quiet+`mappings {"central.>": "$JS.API.>"}`+"\n", "")
		commands := natsgo.Subscribe(t, hub.Connect(), "$JS.API.STREAM.>")
		leaf := offerLeaf(t, address)
		for _, reply := range []string{"", "$JS.ACK.T.c.1.1.1.1.0@t ", "$JS.FC.T.c.x ", "$JS.SNAPSHOT.ACK.T.x.1.1 "} {
			leaf.Send("LMSG central.STREAM.PURGE.S " + reply + "0\r\n\r\n")
		}
		leaf.Send("LMSG central.STREAM.INFO.S _INBOX.x 3\r\nown\r\n")
		natsgo.Expect(t, commands, "$JS.API.STREAM.INFO.S", "own")
		hub.Log.Await("cause command")
	})
}

func TestResponderSendsItsOwnCommandAfterAResponse(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := network(t, nil).Add(settings{Standalone: true, Config: `authorization { users: [{user: a, password: p}
			{user: responder, password: p, permissions: {publish: "$JS.API.>", allow_responses: true}}] }`})
		nc, responder := s.Connect(as("a")), s.Connect(as("responder"))
		requests, commands := natsgo.Subscribe(t, responder, "work"), natsgo.Subscribe(t, nc, "$JS.API.>")
		if err := nc.PublishRequest("work", "done", nil); err != nil {
			t.Fatal(err)
		}
		for _, subject := range []string{natsgo.Expect(t, requests, "work", "").Reply, "$JS.API.INFO"} {
			if err := responder.Publish(subject, nil); err != nil {
				t.Fatal(err)
			}
		}
		natsgo.Expect(t, commands, "$JS.API.INFO", "")
	})
}
