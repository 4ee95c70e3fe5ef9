//go:build integration

package jscluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// group returns a server's replica of a stream.
func group(t *testing.T, s *testcluster.Server, stream string) *consensus.Group {
	t.Helper()
	for _, g := range s.Replication().Node.Groups() {
		if g.Name() == "APP/"+stream {
			return g
		}
	}
	t.Fatalf("%s has no replica of %s", s.Name, stream)
	return nil
}

// send makes a request below $JS.API without waiting for the response.
func (c *client) send(operation, body string) *nats.Subscription {
	c.t.Helper()
	response, err := c.nc.SubscribeSync(nats.NewInbox())
	check(c.t, err)
	check(c.t, c.nc.PublishRequest("$JS.API."+operation, response.Subject, []byte(body)))
	return response
}

// code returns the error code of the next response, or 0.
func (c *client) code(response *nats.Subscription) int {
	c.t.Helper()
	var head api.Response
	check(c.t, json.Unmarshal(c.next(response).Data, &head))
	if head.Error == nil {
		return 0
	}
	return head.Error.Code
}

// sendCreate sends the request for a durable consumer. more begins with a comma.
func (c *client) sendCreate(stream, name, more string) *nats.Subscription {
	c.t.Helper()
	return c.send("CONSUMER.CREATE."+stream+"."+name,
		fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":%q,"ack_policy":"explicit"%s}}`, stream, name, more))
}

func TestRequestsToASilentServerHoldUpNoOthers(t *testing.T) {
	vnet.Test(t, testRequestsToASilentServerHoldUpNoOthers)
}

func testRequestsToASilentServerHoldUpNoOthers(t *testing.T) {
	c := startCluster(t, 3)
	near := c.named(c.Servers[0].Replication().Meta.Leader())
	silent := c.except(near.Name)[0]
	app := connect(t, near, "app")
	app.create("SILENT", 1, on(silent.Name))
	app.create("NEAR", 1, on(near.Name))
	link := c.Link(near, silent)
	link.Stall()
	defer link.Heal()

	var stuck []*nats.Subscription
	for i := range 300 {
		stuck = append(stuck, app.send("CONSUMER.INFO.SILENT.x", ""), app.sendCreate("SILENT", fmt.Sprint("c", i), ""))
	}
	stuck = append(stuck, app.send("STREAM.UPDATE.SILENT", streamConfig("SILENT", 1, on(silent.Name))))
	app.must("STREAM.NAMES", "", nil)
	app.info("NEAR")
	app.must("STREAM.CREATE.NEW", streamConfig("NEW", 1, on(near.Name)), nil)
	if code := app.code(app.sendCreate("NEAR", "c", "")); code != 0 {
		t.Errorf("the creation of a consumer has failed with %d", code)
	}
	for _, response := range stuck {
		// On a starved machine the server can give up on the silent one first.
		if pending, _, _ := response.Pending(); pending != 0 && near.Replication().Node.Up(silent.Name) {
			t.Fatalf("a request to the silent server was answered: %s", app.next(response).Data)
		}
	}
}

func TestStreamWhoseServerIsDownIsAnsweredAtOnce(t *testing.T) {
	vnet.Test(t, testStreamWhoseServerIsDownIsAnsweredAtOnce)
}

func testStreamWhoseServerIsDownIsAnsweredAtOnce(t *testing.T) {
	c := startCluster(t, 3)
	near, down := c.Servers[0], c.Servers[1]
	app := connect(t, near, "app")
	app.create("S", 1, on(down.Name))
	down.Stop()
	poll.Until(t, func() error {
		return errorUnless(near.Replication().Node.Down(down.Name), "the server counts as up")
	})
	// These run one after the other, so half a second for each would be far beyond the client's timeout.
	var last *nats.Subscription
	for range 400 {
		last = app.sendCreate("S", "c", "")
	}
	if code := app.code(last); code != api.ErrStreamOffline.Code {
		t.Errorf("got the error %d", code)
	}
}

func TestPipelinedRequestsForOneNameKeepTheirOrder(t *testing.T) {
	vnet.Test(t, testPipelinedRequestsForOneNameKeepTheirOrder)
}

func testPipelinedRequestsForOneNameKeepTheirOrder(t *testing.T) {
	c := startCluster(t, 3)
	app := connect(t, c.Servers[0], "app")
	type step struct {
		response *nats.Subscription
		want     int
	}
	app.create("S", 3, "")
	var steps []step
	missing := api.ErrConsumerNotFound.Code
	for i := range 20 {
		name := fmt.Sprint("c", i%5)
		named := fmt.Sprintf(`{"stream_name":"S","config":{"name":%q,"inactive_threshold":3600000000000}}`, name)
		info, remove := "CONSUMER.INFO.S."+name, "CONSUMER.DELETE.S."+name
		steps = append(steps,
			step{app.send(info, ""), missing}, step{app.sendCreate("S", name, ""), 0}, step{app.send(info, ""), 0},
			step{app.send(remove, ""), 0}, step{app.send(remove, ""), missing},
			step{app.send("CONSUMER.CREATE.S", named), 0}, step{app.send(remove, ""), 0})
	}
	steps = append(steps, step{app.send("STREAM.DELETE.S", ""), 0},
		step{app.sendCreate("S", "late", ""), api.ErrStreamNotFound.Code})
	for i, s := range steps {
		if got := app.code(s.response); got != s.want {
			t.Fatalf("request %d: got the error %d, want %d", i, got, s.want)
		}
	}
}

func TestConcurrentConsumerCreations(t *testing.T) { vnet.Test(t, testConcurrentConsumerCreations) }

func testConcurrentConsumerCreations(t *testing.T) {
	c := reserveCluster(t, 3, `accounts {
		APP { jetstream: enabled, users: [{user: app, password: app}] }
		OTHER { users: [{user: other, password: other}] }
		SMALL { users: [{user: small, password: small}] }
		FEW { jetstream { max_consumers: 4 }, users: [{user: few, password: few}] }
		SYS { users: [{user: sys, password: sys}] }
	}`).start()
	const requests = 100
	createAll := func(app *client, stream, more string, refusal *api.Error) (created int) {
		var responses []*nats.Subscription
		for i := range requests {
			responses = append(responses, app.sendCreate(stream, fmt.Sprint("c", i), more))
		}
		for _, response := range responses {
			if code := app.code(response); code == 0 {
				created++
			} else if code != refusal.Code {
				app.t.Fatalf("got the error %d", code)
			}
		}
		if have := app.info(stream).State.Consumers; have != created {
			app.t.Errorf("%d were created, and the stream has %d", created, have)
		}
		return created
	}

	t.Run("share commits", func(t *testing.T) {
		app := connect(t, c.Servers[0], "app")
		leader := c.named(app.create("MANY", 3, "").Cluster.Leader)
		g := group(t, leader, "MANY")
		before := g.Status().Applied
		for _, follower := range c.except(leader.Name) {
			c.Link(leader, follower).Narrow(1 << 20) // so that a commit takes longer than a request
			defer c.Link(leader, follower).Narrow(0)
		}
		created := createAll(connect(t, leader, "app"), "MANY", "", api.ErrMaximumConsumersLimit)
		if entries := g.Status().Applied - before; created != requests || entries >= requests {
			t.Errorf("%d consumers were created with %d entries", created, entries)
		}
	})
	for name, test := range map[string]struct {
		user, stream, consumer string
		refusal                *api.Error
		want                   int
	}{
		"stream_limit":  {"app", `,"max_consumers":7`, "", api.ErrMaximumConsumersLimit, 7},
		"account_limit": {"few", "", "", api.ErrMaximumConsumersLimit, 4},
		"work_queue": {
			"app", `,"retention":"workqueue"`, `,"filter_subject":"work_queue.x"`,
			api.ErrConsumerWQConsumerNotUnique, 1,
		},
	} {
		t.Run("obey the "+name, func(t *testing.T) {
			app := connect(t, c.Servers[0], test.user)
			app.create(name, 3, test.stream)
			if created := createAll(app, name, test.consumer, test.refusal); created != test.want {
				t.Errorf("%d were created, want %d", created, test.want)
			}
		})
	}
}

func TestRequestsThatChangeNothingWriteNothing(t *testing.T) {
	vnet.Test(t, testRequestsThatChangeNothingWriteNothing)
}

func testRequestsThatChangeNothingWriteNothing(t *testing.T) {
	c := startCluster(t, 3)
	app := connect(t, c.Servers[0], "app")
	kv, err := app.CreateKeyValue(app.ctx, jetstream.KeyValueConfig{Bucket: "B", Replicas: 3})
	check(t, err)
	g := group(t, c.named(app.settled("KV_B").Cluster.Leader), "KV_B")
	_, err = kv.Create(app.ctx, "k", nil)
	check(t, err)
	// A follower that has only just started confirms nothing, and a state check can come at any time.
	poll.Until(t, func() error {
		before := g.Status().Applied
		for range 10 {
			if _, err := kv.Create(app.ctx, "k", nil); !errors.Is(err, jetstream.ErrKeyExists) {
				t.Fatalf("creating the key again: %v", err)
			}
			if code := app.code(app.sendCreate("KV_B", "c", "")); code != 0 {
				t.Fatalf("creating the consumer again has failed with %d", code)
			}
		}
		return errorUnless(g.Status().Applied == before, "the log grows")
	})
}

func TestLeaderThatIsCutOffConfirmsNothingFromItsOwnState(t *testing.T) {
	vnet.Test(t, testLeaderThatIsCutOffConfirmsNothingFromItsOwnState)
}

func testLeaderThatIsCutOffConfirmsNothingFromItsOwnState(t *testing.T) {
	c := startCluster(t, 3)
	leader := c.named(connect(t, c.Servers[0], "app").create("S", 3, "").Cluster.Leader)
	app := connect(t, leader, "app")
	app.publish("S", 1, 1)
	if code := app.code(app.sendCreate("S", "c", "")); code != 0 {
		t.Fatalf("the creation has failed with %d", code)
	}
	for _, follower := range c.except(leader.Name) {
		c.Link(leader, follower).Stall()
		defer c.Link(leader, follower).Heal()
	}
	refusal := app.subscribe(nats.NewInbox())
	check(t, app.nc.PublishMsg(&nats.Msg{
		Subject: "S.x", Reply: refusal.Subject, Header: nats.Header{jetstream.ExpectedLastSubjSeqHeader: {"0"}},
	}))
	if code := app.code(app.sendCreate("S", "c", "")); code != api.ErrClusterNotAvailable.Code {
		t.Errorf("creating the consumer that exists: got the error %d", code)
	}
	if m, err := refusal.NextMsg(0); err == nil && len(m.Data) > 0 {
		t.Errorf("the conditional publish was answered: %s", m.Data)
	}
}
