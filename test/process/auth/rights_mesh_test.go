//go:build integration

package auth

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestRightsHoldOnEveryServerOfACluster(t *testing.T) {
	t.Parallel()
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	var servers []*server.Server
	for i, address := range routes {
		servers = append(servers, start(t, jetStreamIn(t, "")+fmt.Sprintf(`server_name: n%d
			cluster { name: C, listen: %q, routes: ["nats://%s"] }
			authorization { users: [%s] }`, i, address, strings.Join(routes, `", "nats://`), rightsUsers)))
	}
	admin, ctx := holderAt(t, servers[0], "admin", ""), t.Context()
	admin.fill(3)
	orders := got(admin.js.Stream(ctx, "ORDERS"))(t)
	leader := int(orders.CachedInfo().Cluster.Leader[1] - '0')
	as := func(user string) *holder { return holderAt(t, servers[(leader+1)%3], user, "") }
	doAllJobs(as)
	expectNoDenial(t, servers...)
	checkReaderIsHarmless(admin, as("reader"))

	config := jetstream.ConsumerConfig{Name: "own", InactiveThreshold: 10 * server.Patience}
	got(as("reader").js.CreateConsumer(ctx, "ORDERS", config))(t)
	same(t, "a step-down", admin.call("STREAM.LEADER.STEPDOWN.ORDERS", ""), "")
	moved := holderAt(t, servers[leader], "reader", "")
	poll.Until(t, func() error {
		own, err := moved.js.Consumer(ctx, "ORDERS", "own")
		if err != nil {
			return err
		}
		m, err := own.Next()
		if err != nil {
			return err
		}
		return m.DoubleAck(ctx)
	})
	same(t, "for another reader", as("peer").call("CONSUMER.INFO.ORDERS.own", ""), "consumer not found")
}

// Until 0.14.
func TestRollingUpgradeRefusesWhatAnOldLeaderCannotCheck(t *testing.T) {
	t.Parallel()
	released := os.Getenv("TRELLIS_TEST_RELEASED")
	if released == "" {
		t.Skip("runs with the program of the last release in TRELLIS_TEST_RELEASED")
	}
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	config := func(i int, users string) string {
		return jetStreamIn(t, "") + fmt.Sprintf(`server_name: n%d, server_tags: n%[1]d
			cluster { name: C, listen: %q, routes: ["nats://%s"] }
			authorization { users: [%s] }`, i, routes[i], strings.Join(routes, `", "nats://`), users)
	}
	upgraded := start(t, config(0, rightsUsers))
	for _, i := range []int{1, 2} {
		server.Start(t, server.Options{Program: released, Config: config(i, "{user: admin, password: p}")})
	}
	as := func(user string) *holder { return holderAt(t, upgraded, user, "") }
	admin, reader, worker, ctx := as("admin"), as("reader"), as("worker"), t.Context()
	poll.Until(t, func() error {
		_, err := admin.js.CreateStream(ctx, jetstream.StreamConfig{
			Name: "ORDERS", Subjects: []string{"orders.*"}, Placement: &jetstream.Placement{Tags: []string{"n1"}},
		})
		return err
	})
	got(admin.js.Publish(ctx, "orders.new", []byte("data")))(t)
	admin.create("ORDERS", "push", `"durable_name": "push"`, "")

	reader.create("ORDERS", "mine", `"max_deliver": 1`, "release 0.12")
	worker.create("ORDERS", "push", `"durable_name": "push", "filter_subject": "orders.old"`, "release 0.12")
	same(t, "another's consumer", reader.call("CONSUMER.DELETE.ORDERS.push", ""), "consumer not found")
	succeeds(t, reader.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.ORDERS.push", reader.NewInbox(), nil))

	same(t, "a get", reader.call("STREAM.MSG.GET.ORDERS", `{"seq": 1}`), "")
	succeeds(t, got(got(worker.js.Consumer(ctx, "ORDERS", "push"))(t).Next())(t).DoubleAck(ctx))
	as("manager").manage()
}

// startHub starts a filled server with the domain hub, and returns a function that starts a leaf node of it.
func startHub(t *testing.T) (hub *server.Server, config string, startLeaf func(user, config string) *server.Server) {
	address := freeport.Addr(t)
	config = jetStreamIn(t, "domain: hub") + fmt.Sprintf(`server_name: hub
		leafnodes { listen: %q }
		accounts { A { jetstream: enabled, users: [%s] } }`, address, rightsUsers)
	hub = start(t, config)
	holderAt(t, hub, "admin", "").fill(1)
	return hub, config, func(user, config string) *server.Server {
		leaf := start(t, fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s:p@%s"}] }
			%s`, user, address, config))
		probe := holderAt(t, leaf, "admin", "hub")
		poll.Until(t, func() error {
			_, err := probe.js.AccountInfo(t.Context())
			return err
		})
		return leaf
	}
}

func TestRightsHoldForTheUserOfALeafNode(t *testing.T) {
	t.Parallel()
	hub, config, startLeaf := startHub(t)
	as := func(user string) *holder { return holderAt(t, startLeaf(user, ""), "admin", "hub") }
	admin, reader := holderAt(t, hub, "admin", ""), as("reader")
	reader.readStream()
	reader.readKeys()
	reader.readObjects()
	as("writer").writeKeys()
	as("worker").work()
	as("manager").manage()
	expectNoDenial(t, hub)
	checkReaderIsHarmless(admin, reader)

	succeeds(t, reader.PublishRequest("$JS.hub.API.STREAM.INFO.ORDERS", "jobs.new", nil))
	hub.WaitFor(`names "jobs.new", which the leafnode user may not use`)

	wide := natsgo.Subscribe(t, reader.Conn, "_INBOX.>")
	same(t, "a request after the subscription", reader.call("INFO", ""), "")
	got(wide.NextMsg(server.Patience))(t)
	same(t, "a request at the hub", admin.call("STREAM.NAMES", ""), "")
	same(t, "a later request", reader.call("STREAM.INFO.ORDERS", ""), "")
	next := got(wide.NextMsg(server.Patience))(t)
	same(t, "the next reply is its own", strings.Contains(string(next.Data), "stream_info_response"), true)

	hub.Reload(strings.Replace(config, "ORDERS: read, JOBS: read", "JOBS: consume", 1))
	poll.Until(t, func() error {
		_, err := reader.Request("$JS.hub.API.CONSUMER.NAMES.JOBS", nil, time.Second)
		return err
	})
	_, err := reader.Request("$JS.hub.API.STREAM.INFO.ORDERS", nil, 100*time.Millisecond)
	same(t, "a request without its former right fails", err != nil, true)
}

func TestRightsHoldOnALeafNodeUnderItsDefaultDomain(t *testing.T) {
	t.Parallel()
	hub, _, startLeaf := startHub(t)
	leaf := startLeaf("admin", `default_js_domain { "$G": hub }, authorization { users: [`+rightsUsers+"] }")
	doAllJobs(func(user string) *holder { return holderAt(t, leaf, user, "") })
	expectNoDenial(t, hub, leaf)
	checkReaderIsHarmless(holderAt(t, hub, "admin", ""), holderAt(t, leaf, "reader", ""))
}

func TestRightsHoldThroughAnImportOfTheAPI(t *testing.T) {
	t.Parallel()
	const tenant = `default_permissions { streams { ORDERS: read, JOBS: read } }, imports: [
		{service: {account: SHOP, subject: "$JS.API.>"}}, {service: {account: SHOP, subject: "$JS.ACK.>"}}]`
	s := start(t, jetStreamIn(t, "")+fmt.Sprintf(`accounts {
		SHOP { jetstream: enabled, users: [{user: admin, password: p}]
			exports: [{service: "$JS.API.>", response: stream}, {service: "$JS.ACK.>"}] }
		A { %s, users: [{user: ann, password: p}] }
		B { %[1]s, users: [{user: bob, password: p}] } }`, tenant))
	admin, ann, bob := holderAt(t, s, "admin", ""), holderAt(t, s, "ann", ""), holderAt(t, s, "bob", "")
	admin.fill(1)
	config := jetstream.ConsumerConfig{Name: "own", InactiveThreshold: server.Patience}
	own := got(ann.js.CreateConsumer(t.Context(), "ORDERS", config))(t)
	succeeds(t, got(own.Next())(t).DoubleAck(t.Context()))
	same(t, "for another tenant", bob.call("CONSUMER.DELETE.ORDERS.own", ""), "consumer not found")
	checkReaderIsHarmless(admin, bob)
}
