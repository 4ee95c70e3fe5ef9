//go:build integration

package mesh

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const edgeAccounts = `
system_account: SYS
authorization { timeout: "1h" }
accounts {
  SYS {}
  APP { jetstream: enabled, users: [{user: app, password: p}]
    imports: [{service: {account: BACK, subject: "back.>"}}]
    mappings { "in.*": "work.{{wildcard(1)}}"
      split: [{destination: left, weight: 50}, {destination: right, weight: 50}] } }
  BACK { jetstream: enabled, users: [{user: back, password: p}], exports: [{service: "back.>"}] }
}
`

// edgeCluster is a hub, and a cluster of three leaf servers that each have the remote.
type edgeCluster struct {
	t       *testing.T
	network *testcluster.Cluster
	hub     *member
	address string     // of the hub, for leaf nodes
	nc      *nats.Conn // on the hub
	servers []*domainServer
	apps    []*nats.Conn // one on each of the servers
}

func startEdgeCluster(t *testing.T, withJetStream bool) *edgeCluster {
	e := &edgeCluster{t: t, network: network(t, nil)}
	hub, address := addHub(e.network, "", "")
	e.hub, e.nc, e.servers = hub, hub.Connect(), reserveDomain(t, e.network, "EDGE", 3)
	e.address = address
	for _, s := range e.servers {
		s.Settings.Config = edgeAccounts + leafBlock("", "", remote(address, "account: APP"))
		if withJetStream {
			s.Settings.Config += fmt.Sprintf("jetstream { store_dir: %q, domain: edge }", s.dir)
		}
		s.Start()
		e.apps = append(e.apps, s.Connect(as("app")))
	}
	hub.AwaitLeafInterest("in.*", 6) // each server has a plain subscription, and is a member of the entry group
	e.sync()
	return e
}

// sync waits until the earlier interest and messages of the clients have crossed every connection.
func (e *edgeCluster) sync() {
	name := nats.NewInbox()
	var subs []*nats.Subscription
	for _, nc := range e.apps {
		subs = append(subs, natsgo.Subscribe(e.t, nc, name))
	}
	e.hub.AwaitLeafInterest(name, 3)
	for _, s := range e.servers {
		s.AwaitInterest("APP", name, 2)
	}
	for _, from := range append([]*nats.Conn{e.nc}, e.apps...) {
		natsgo.Publish(e.t, from, name, "sync")
		for _, sub := range subs {
			natsgo.Expect(e.t, sub, name, "sync")
		}
	}
	back := natsgo.Subscribe(e.t, e.nc, name+".back")
	for i, nc := range e.apps {
		e.servers[i].AwaitLeafInterest(name+".back", 1)
		natsgo.Publish(e.t, nc, name+".back", "sync")
		natsgo.Expect(e.t, back, name+".back", "sync")
	}
}

func (e *edgeCluster) publish(subject string, n int) {
	for i := range n {
		natsgo.Publish(e.t, e.nc, subject, strconv.Itoa(i))
	}
}

// expectOnce checks that a channel gets each of n published messages once, and returns the counts by subscription.
func (e *edgeCluster) expectOnce(messages chan *nats.Msg, n int) map[*nats.Subscription]int {
	e.t.Helper()
	seen, counts := map[string]bool{}, map[*nats.Subscription]int{}
	for range n {
		m := natsgo.Await(e.t, "a message", messages)
		if seen[string(m.Data)] {
			e.t.Fatalf("message %s arrived twice", m.Data)
		}
		seen[string(m.Data)] = true
		counts[m.Sub]++
	}
	e.sync()
	if len(messages) > 0 {
		e.t.Fatalf("%d surplus messages", len(messages))
	}
	return counts
}

func TestLeafClusterExecutesJetStreamRequestsOnce(t *testing.T) {
	vnet.Test(t, testLeafClusterExecutesJetStreamRequestsOnce)
}

func testLeafClusterExecutesJetStreamRequestsOnce(t *testing.T) {
	e := startEdgeCluster(t, true)
	ctx, patience := t.Context(), jetstream.WithDefaultTimeout(testcluster.Patience)
	create := func(js jetstream.JetStream, config jetstream.StreamConfig) (s jetstream.Stream) {
		poll.Until(t, func() (err error) {
			s, err = js.CreateStream(ctx, config)
			return err
		})
		return s
	}
	js := must(jetstream.NewWithDomain(e.nc, "edge", patience))(t)
	stream := create(js, jetstream.StreamConfig{Name: "S", Replicas: 3, AllowDirect: true})
	must(js.Publish(ctx, "S", []byte("stored")))(t)

	responses := make(chan *nats.Msg, 10)
	must(e.nc.ChanSubscribe("responses", responses))(t)
	for _, request := range [][2]string{
		{"INFO", ""},
		{"CONSUMER.CREATE.S", `{"stream_name":"S","config":{"inactive_threshold":3600000000000}}`},
		{"DIRECT.GET.S", `{"seq":1}`},
	} {
		if err := e.nc.PublishRequest("$JS.edge.API."+request[0], "responses", []byte(request[1])); err != nil {
			t.Fatal(err)
		}
		e.expectOnce(responses, 1)
	}
	if n := must(stream.Info(ctx))(t).State.Consumers; n != 1 {
		t.Errorf("one request created %d consumers", n)
	}
	has(t, call(t, e.nc, "$JS.edge.API.STREAM.DELETE.S", ""), "success", true)

	t.Log("A stream behind an import stores each publish once, and in order.")
	back := must(jetstream.New(e.servers[1].Connect(as("back")), patience))(t)
	stream = create(back, jetstream.StreamConfig{Name: "B", Subjects: []string{"back.>"}, Replicas: 3})
	poll.Until(t, func() error { // until every server knows the stream's subjects
		for _, s := range e.servers {
			if !s.Node().Broker().Interested("BACK", "back.x") {
				return fmt.Errorf("%s has no interest", s.Name)
			}
		}
		return nil
	})
	e.publish("back.x", 20)
	has(t, call(t, e.nc, "back.x", "20"), "seq", 21)
	for i := range 21 {
		if m := must(stream.GetMsg(ctx, uint64(i+1)))(t); string(m.Data) != strconv.Itoa(i) {
			t.Fatalf("message %d is %q", i+1, m.Data)
		}
	}
}

func TestLeafClusterRunsServiceImportsOnce(t *testing.T) {
	vnet.Test(t, testLeafClusterRunsServiceImportsOnce)
}

func testLeafClusterRunsServiceImportsOnce(t *testing.T) {
	e := startEdgeCluster(t, false)
	requests := make(chan *nats.Msg, 100)
	must(e.servers[2].Connect(as("back")).ChanSubscribe("back.x", requests))(t)
	e.servers[0].AwaitInterest("BACK", "back.x", 1)
	e.servers[1].AwaitInterest("BACK", "back.x", 1)
	e.publish("back.x", 10)
	e.expectOnce(requests, 10)

	t.Log("Another server takes over when a connection is lost.")
	for i, s := range e.servers[:2] {
		e.network.Link(e.hub, s.member).Cut()
		e.hub.AwaitLeafs(2 - i)
		natsgo.Publish(t, e.nc, "back.x", s.Name)
		if m := natsgo.Await(t, "a request", requests); string(m.Data) != s.Name {
			t.Fatalf("got %q", m.Data)
		}
	}
}

func TestLeafClusterServesMappedSubjectsOnce(t *testing.T) {
	vnet.Test(t, testLeafClusterServesMappedSubjectsOnce)
}

func testLeafClusterServesMappedSubjectsOnce(t *testing.T) {
	e := startEdgeCluster(t, false)
	jobs, halves := make(chan *nats.Msg, 1000), make(chan *nats.Msg, 1000)
	var plain []*nats.Subscription
	for _, nc := range e.apps {
		must(nc.ChanQueueSubscribe("work.*", "workers", jobs))(t)
		plain = append(plain, natsgo.Subscribe(t, nc, "work.*"))
	}
	must(e.apps[0].ChanSubscribe("left", halves))(t)
	must(e.apps[1].ChanSubscribe("right", halves))(t)
	e.sync()

	e.publish("in.a", 100)
	if counts := e.expectOnce(jobs, 100); len(counts) != 3 {
		t.Errorf("%d of three members got a job", len(counts))
	}
	for _, sub := range plain {
		for i := range 100 {
			natsgo.Expect(t, sub, "work.a", strconv.Itoa(i))
		}
		if n, _, _ := sub.Pending(); n > 0 {
			t.Errorf("%d duplicates", n)
		}
	}

	t.Log("A weighted mapping draws one outcome for the cluster.")
	e.publish("split", 100)
	e.expectOnce(halves, 100)
}

func TestResponseReturnsThroughTheEntryServer(t *testing.T) {
	vnet.Test(t, testResponseReturnsThroughTheEntryServer)
}

func testResponseReturnsThroughTheEntryServer(t *testing.T) {
	e := startEdgeCluster(t, false)
	must(e.apps[0].QueueSubscribe("work.*", "workers", func(m *nats.Msg) {
		_ = m.Respond([]byte(m.Reply)) // a failure shows as a timeout
	}))(t)
	e.sync()
	e.network.Link(e.hub, e.servers[0].member).Cut() // the responder's server never learns of the inbox
	e.hub.AwaitLeafs(2)
	inbox := natsgo.Subscribe(t, e.nc, "inbox")
	if err := e.nc.PublishRequest("in.a", "inbox", nil); err != nil {
		t.Fatal(err)
	}
	natsgo.Expect(t, inbox, "inbox", "inbox")
}

func TestClientsCannotJoinAnEntryGroup(t *testing.T) {
	vnet.Test(t, testClientsCannotJoinAnEntryGroup)
}

func testClientsCannotJoinAnEntryGroup(t *testing.T) {
	hub, _ := addHub(network(t, nil), quiet, "")
	c := leafClient(t, hub)
	c.Send("SUB in.* _sys_leaf_abcdefgh 1\r\n")
	c.ExpectErr(`Permissions Violation for Subscription to "in.*" using queue "_sys_leaf_abcdefgh"`)
}
