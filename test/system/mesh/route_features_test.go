//go:build integration

package mesh

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

const routeShops = `
accounts {
  SHOP { users: [{user: shop, password: p}], exports: [{stream: "orders.>"}, {service: price, allow_trace: true}]
    mappings { old: orders.new, "orders.new": orders.twice
      scoped: [{dest: here, weight: 100%, cluster: C1}, {dest: there, weight: 100%, cluster: C2}
        {dest: any, weight: 100%}] } }
  DESK { users: [{user: desk, password: p}], imports: [
    {stream: {account: SHOP, subject: "orders.>"}, prefix: in}
    {service: {account: SHOP, subject: price}, to: cost} ] }
}
`

func respond(t *testing.T, nc *nats.Conn, subject string) {
	t.Helper()
	if _, err := nc.Subscribe(subject, func(m *nats.Msg) { m.Respond(m.Data) }); err != nil {
		t.Fatal(err)
	}
}

func TestDeliveryAcrossServers(t *testing.T) { vnet.Test(t, testDeliveryAcrossServers) }

func testDeliveryAcrossServers(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{Servers: 3, Seed: true})
	a, b, entry := c.Servers[0], c.Servers[1], c.Servers[2]
	t.Run("spec 07 #43 publish order", func(t *testing.T) { expectOrderedFlood(t, a, b, 20000, 16) })
	// shares publishes to a group with members on each server, and returns what each server got.
	shares := func(t *testing.T, subject string, members ...int) (got [3]int) {
		const messages = 4000
		received := make(chan *nats.Msg, messages+1)
		servers := map[*nats.Subscription]int{}
		for i, n := range members {
			nc := c.Servers[i].Connect()
			for range n {
				sub, _ := nc.ChanQueueSubscribe(subject, "q", received)
				servers[sub] = i
			}
			natsgo.Flush(t, nc)
		}
		entry.AwaitInterest("$G", subject, members[0]+members[1])
		do(client(t, entry), strings.Repeat(wire.Pub(subject, ""), messages))
		for range messages {
			got[servers[natsgo.Await(t, "a message", received).Sub]]++
		}
		return got
	}
	near := func(got, want int) bool { return got > want-200 && got < want+200 } // over six standard deviations
	t.Run("spec 07 #44 queue groups are served by weight", func(t *testing.T) {
		if got := shares(t, "remote", 1, 3, 0); !near(got[0], 1000) {
			t.Errorf("shares %v", got)
		}
	})
	t.Run("local and remote queue members weigh the same", func(t *testing.T) {
		if got := shares(t, "mixed", 1, 1, 2); !near(got[0], 1000) || !near(got[2], 2000) {
			t.Errorf("shares %v", got)
		}
	})
	t.Run("auto-unsubscribe is exact with publishers on several servers", func(t *testing.T) {
		sub := client(t, entry)
		do(sub, "SUB limited 1\r\nUNSUB 1 50\r\n")
		for _, s := range []*testcluster.Server{a, b} {
			s.AwaitInterest("$G", "limited", 1)
		}
		for _, p := range []*wire.Conn{client(t, a), client(t, b)} {
			p.Send(strings.Repeat(wire.Pub("limited", ""), 40))
		}
		sub.Expect(strings.Repeat(wire.Msg("limited", "1", ""), 50))
		a.AwaitInterest("$G", "limited", 0)
		sub.Sync()
	})
	t.Run("requests are answered, or fail without responders", func(t *testing.T) {
		responder, requester := a.Connect(), b.Connect(nats.UseOldRequestStyle())
		respond(t, responder, "help")
		b.AwaitInterest("$G", "help", 1)
		for range 100 { // each has a new reply subject
			if _, err := requester.Request("help", nil, testcluster.Patience); err != nil {
				t.Fatal(err)
			}
		}
		responder.Close()
		b.AwaitInterest("$G", "help", 0)
		if _, err := requester.Request("help", nil, testcluster.Patience); err != nats.ErrNoResponders {
			t.Errorf("got %v", err)
		}
	})
}

func TestServiceSendsStoredSubjectOverRoute(t *testing.T) {
	vnet.Test(t, testServiceSendsStoredSubjectOverRoute)
}

func testServiceSendsStoredSubjectOverRoute(t *testing.T) {
	s := inA(t, "")
	p := joinRoute(t, s, "P")
	do(p, "RS+ A deliver\r\n")
	service, err := s.Node().Broker().NewService(broker.ServiceOptions{Name: "test", Handle: func(*broker.Message) {}})
	if err != nil {
		t.Fatal(err)
	}
	const ack = "$JS.ACK.S.c.1.1.1.17.0"
	err = service.Send("A", []broker.Outgoing{{To: []byte("deliver"), Subject: []byte("stored"), Reply: []byte(ack)}})
	if err != nil {
		t.Fatal(err)
	}
	p.Expect("RMSG A deliver " + ack + "@stored 0\r\n\r\n")
}

func TestAccountsAcrossServers(t *testing.T) { vnet.Test(t, testAccountsAcrossServers) }

func testAccountsAcrossServers(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{Servers: 2, Seed: true, Config: routeShops})
	a, b := c.Servers[0], c.Servers[1]
	t.Run("a mapping and a stream import apply once", func(t *testing.T) {
		imported, shop := natsgo.Subscribe(t, b.Connect(as("desk")), "in.>"), a.Connect(as("shop"))
		a.AwaitInterest("SHOP", "orders.>", 1)
		natsgo.Publish(t, shop, "old", "1")
		natsgo.Publish(t, shop, "orders.end", "2")
		natsgo.Expect(t, imported, "in.orders.new", "1")
		natsgo.Expect(t, imported, "in.orders.end", "2")
	})
	t.Run("spec 03 #105 cluster-scoped mappings", func(t *testing.T) {
		shop := a.Connect(as("shop"))
		sub := natsgo.Subscribe(t, shop, "*")
		for range 10 {
			natsgo.Publish(t, shop, "scoped", "")
			natsgo.Expect(t, sub, "here", "")
		}
	})
	t.Run("a service import applies once and its reply returns", func(t *testing.T) {
		service, watcher := client(t, b, `"user":"shop","pass":"p"`), client(t, b, `"user":"desk","pass":"p"`)
		do(service, "SUB price 1\r\n")
		do(watcher, "SUB cost 1\r\nSUB elsewhere 2\r\n")
		a.AwaitInterest("SHOP", "price", 1)
		a.AwaitInterest("DESK", "elsewhere", 1)
		do(client(t, a, `"user":"desk","pass":"p"`), wire.PubReply("cost", "elsewhere", "?"))
		watcher.Expect(wire.MsgReply("cost", "1", "elsewhere", "?"))
		request := service.Next()
		if !strings.Contains(request, `Nats-Request-Info: {"acc":"DESK"`) {
			t.Errorf("got %q", request)
		}
		do(service, wire.Pub(strings.Fields(request)[3], "5"))
		watcher.Expect(wire.Msg("elsewhere", "2", "5"))
		service.Sync()
	})
}

func TestTracingAcrossServers(t *testing.T) { vnet.Test(t, testTracingAcrossServers) }

func testTracingAcrossServers(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{Servers: 2, Seed: true, Config: routeShops})
	a, b := c.Servers[0], c.Servers[1]
	received := natsgo.Subscribe(t, b.Connect(as("shop")), "price")
	a.AwaitInterest("SHOP", "price", 1)
	for _, test := range []struct{ user, account, subject, only, first string }{
		{"shop", "SHOP", "price", "true", "n1 hops=1 hop=[] in/0/ eg/1/1"},
		{"desk", "DESK", "cost", "true", "n1 hops=1 hop=[] in/0/ si/0/ eg/1/1"},
		{"desk", "DESK", "cost", "false", "n1 hops=1 hop=[] in/0/ si/0/ eg/1/1"},
	} {
		nc, dest := a.Connect(as(test.user)), nats.NewInbox()
		events := natsgo.Subscribe(t, nc, dest)
		b.AwaitInterest(test.account, dest, 1)
		header := nats.Header{"Nats-Trace-Dest": {dest}, "Nats-Trace-Only": {test.only}}
		nc.PublishMsg(&nats.Msg{Subject: test.subject, Header: header, Data: []byte(test.only)})
		var got []string
		for range 2 {
			m, err := events.NextMsg(testcluster.Patience)
			if err != nil {
				t.Fatalf("%+v: after %q: %v", test, got, err)
			}
			got = append(got, summarizeTrace(t, m.Data))
		}
		if slices.Sort(got); !slices.Equal(got, []string{test.first, "n2 hops=0 hop=[1] in/1/ eg/0/"}) {
			t.Errorf("%+v: got %q", test, got)
		}
	}
	natsgo.Expect(t, received, "price", "false")
}

func summarizeTrace(t *testing.T, document []byte) string {
	var trace struct {
		Server  struct{ Name string }
		Request struct{ Header nats.Header }
		Hops    int
		Events  []struct {
			Type, Hop string
			Kind      int
		}
	}
	if err := json.Unmarshal(document, &trace); err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("%s hops=%d hop=%v", trace.Server.Name, trace.Hops, trace.Request.Header["Nats-Trace-Hop"])
	for _, e := range trace.Events {
		text += fmt.Sprintf(" %s/%d/%s", e.Type, e.Kind, e.Hop)
	}
	return text
}

// routeStamp is a transform that appends its hook and its server to the payload.
type routeStamp struct{ server string }

var noOptions = option.NewTable()

func (routeStamp) Describe() transform.Description {
	return transform.Description{
		Name: "stamp", Summary: "stamps payloads", Reads: transform.Payload, Writes: transform.Payload,
		Options: noOptions,
		Hooks:   transform.OnPublish | transform.OnImport | transform.OnExport | transform.OnDeliver,
	}
}

func (s routeStamp) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return s, nil
}

func (s routeStamp) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		stamped := fmt.Appendf(nil, "%s %v@%s", m.Payload, batch.Hook, s.server)
		answer.Alter(transform.Payload, &transform.Message{Payload: stamped})
	}
	return nil
}

func (routeStamp) Close(context.Context) error { return nil }

func TestTransformsRunExactlyOnce(t *testing.T) { vnet.Test(t, testTransformsRunExactlyOnce) }

func testTransformsRunExactlyOnce(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{})
	a, b := c.Reserve(), c.Reserve()
	for _, s := range c.Servers {
		drivers := testcluster.Drivers()
		drivers.Transform = append(drivers.Transform, routeStamp{s.Name})
		s.Drivers, s.Settings = &drivers, settings{Routes: []string{a.RouteURL()}, Config: routeShops + `transforms: [{
			name: stamp, driver: stamp, on: [publish, import, export, deliver], kinds: [STANDARD],
			subjects: ["orders.>", "in.>", price, cost] }]`}
		s.Start()
	}
	c.AwaitMesh()
	local := natsgo.Subscribe(t, a.Connect(as("shop")), "orders.x")
	remote := natsgo.Subscribe(t, b.Connect(as("shop")), "orders.x")
	imported := natsgo.Subscribe(t, b.Connect(as("desk")), "in.>")
	respond(t, b.Connect(as("shop")), "price")
	for _, subject := range []string{"orders.x", "orders.>", "price"} {
		a.AwaitInterest("SHOP", subject, 1)
	}
	natsgo.Publish(t, a.Connect(as("shop")), "orders.x", "m")
	natsgo.Expect(t, local, "orders.x", "m publish@n1 deliver@n1")
	natsgo.Expect(t, remote, "orders.x", "m publish@n1 deliver@n2")
	natsgo.Expect(t, imported, "in.orders.x", "m publish@n1 export@n2 import@n2 deliver@n2")
	answer, err := a.Connect(as("desk")).Request("cost", []byte("m"), testcluster.Patience)
	if want := "m publish@n1 import@n1 export@n1 deliver@n2"; err != nil || string(answer.Data) != want {
		t.Errorf("got %+v, %v; want %q", answer, err, want)
	}
}

// interlude is a transform that calls a function in the middle of a client's batch.
type interlude struct {
	routeStamp
	run func()
}

func (i interlude) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return i, nil
}

func (i interlude) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	i.run()
	return i.routeStamp.Transform(ctx, batch, answer)
}

func TestInfoUpdateDoesNotOvertakeTheFirstPong(t *testing.T) {
	vnet.Test(t, testInfoUpdateDoesNotOvertakeTheFirstPong)
}

func testInfoUpdateDoesNotOvertakeTheFirstPong(t *testing.T) {
	s := testcluster.Start(t, testcluster.Options{}).Reserve()
	drivers := testcluster.Drivers()
	drivers.Transform = append(drivers.Transform, interlude{run: func() {
		s.Node().Broker().SetConnectURLs(nil, []string{"peer:4222"})
	}})
	s.Drivers = &drivers
	s.Settings.Config = `transforms: [{name: stamp, driver: stamp, on: publish, subjects: a}]`
	s.Start()
	c := wire.Open(t, s.Addr)
	c.Send(`CONNECT {"protocol":1,"verbose":false}` + "\r\nPING\r\nPUB a 0\r\n\r\n")
	c.Expect("PONG\r\n")
	has(t, c.ExpectInfo(), "connect_info", true)
	has(t, c.ExpectInfo(), "connect_urls", []string{"peer:4222"})
}
