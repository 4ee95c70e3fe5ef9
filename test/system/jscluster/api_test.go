//go:build integration

package jscluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// run runs a parallel subtest with a client of the first server.
func (c *cluster) run(name string, test func(t *testing.T, app *client)) {
	c.t.Run(name, func(t *testing.T) {
		app := connect(t, c.Servers[0], "app")
		app.cluster = c
		test(t, app)
	})
}

// awaitInterest waits until the other servers know of a subscription on the first one.
func (c *cluster) awaitInterest(t *testing.T, account, subject string) {
	t.Helper()
	poll.Until(t, func() error {
		for _, s := range c.Servers[1:] {
			if s.Running() && !s.Node().Broker().Listens(account, subject, "") {
				return fmt.Errorf("%s knows no subscriber to %s", s.Name, subject)
			}
		}
		return nil
	})
}

func TestAPI(t *testing.T) { vnet.Test(t, testAPI) }

func testAPI(t *testing.T) {
	c := startCluster(t, 3)

	c.run("spec 07 #110 one reply per request", func(t *testing.T, app *client) {
		app.create("ONCE", 3, "")
		app.subscribe("$JS.API.>") // makes the requests cross the routes to this server too
		c.awaitInterest(t, "APP", "$JS.API.>")
		operations := []string{"INFO", "STREAM.NAMES", "STREAM.INFO.ONCE", "STREAM.INFO.NONE", "CONSUMER.LIST.ONCE"}
		for _, s := range c.Servers {
			app := connect(t, s, "app")
			inbox := nats.NewInbox()
			replies := app.subscribe(inbox + ".*")
			for round := range 3 { // a second reply would arrive in place of a later first one
				for i, operation := range operations {
					reply := fmt.Sprintf("%s.%d-%d", inbox, round, i)
					check(t, app.nc.PublishRequest("$JS.API."+operation, reply, nil))
					if m := app.next(replies); m.Subject != reply {
						t.Fatalf("%s got another reply: %s %s", s.Name, m.Subject, m.Data)
					}
				}
			}
		}
	})

	c.run("spec 07 #111 placement errors", func(_ *testing.T, app *client) {
		const create, prefix = "STREAM.CREATE.NOWHERE", "no suitable peers for placement"
		app.refused(create, streamConfig("NOWHERE", 5, ""), 10005, "")
		app.refused(create, streamConfig("NOWHERE", 6, ""), 10052, "maximum replicas is 5")
		app.refused(create, streamConfig("NOWHERE", 1, `,"placement":{"tags":["x"]}`), 10005,
			prefix+", tags not matched ['x']")
		app.refused(create, streamConfig("NOWHERE", 3, `,"placement":{"tags":["!at:n1"]}`), 10005,
			prefix+", tags excluded ['at:n1']")
		app.refused(create, streamConfig("NOWHERE", 3, `,"metadata":{"trellis.store":"x"}`), 10005, "")
	})

	c.run("spec 07 #112 preferred leader", func(_ *testing.T, app *client) {
		app.refused("STREAM.CREATE.PREFER", streamConfig("PREFER", 3, `,"placement":{"preferred":"n1"}`), 10052, "")
		next := app.create("PREFER", 3, "").Cluster.Replicas[1].Name
		app.must("STREAM.LEADER.STEPDOWN.PREFER", `{"placement":{"preferred":"`+next+`"}}`, nil)
		app.awaitInfo("PREFER", "leader "+next, func(info *api.StreamInfo) bool { return info.Cluster.Leader == next })
	})

	c.run("spec 07 #113 step-down errors", func(t *testing.T, app *client) {
		const stepDown = "STREAM.LEADER.STEPDOWN.STAY"
		leader := app.create("STAY", 3, "").Cluster.Leader
		app.refused(stepDown, `{"placement":{"preferred":"x"}}`, 10005, `preferred server "x" not known`)
		app.refused(stepDown, `{"placement":{"preferred":"`+leader+`"}}`, 10005,
			`preferred server "`+leader+`" is already leader`)
		app.refused(stepDown, `{"placement":{"tags":["x"]}}`, 10005, "no replacement peer connected")
		app.refused("STREAM.LEADER.STEPDOWN.NONE", "", 10059, "")
		dial(t, startSingle(t).URL(""), "app").refused(stepDown, "", 10010, "")
	})

	c.run("spec 07 #114 leader elected advisories", func(t *testing.T, app *client) {
		const subject = "$JS.EVENT.ADVISORY.*.LEADER_ELECTED.ELECT"
		app.create("ELECT", 3, "")
		app.must("CONSUMER.CREATE.ELECT.C", `{"stream_name":"ELECT","config":{"durable_name":"C"}}`, nil)
		sys := connect(t, c.Servers[0], "sys")
		own, system, consumer := app.subscribe(subject), sys.subscribe(subject), app.subscribe(subject+".C")
		c.awaitInterest(t, "APP", subject+".C")
		c.awaitInterest(t, "SYS", subject)
		leader := app.stepDown("ELECT")
		wanted := map[*nats.Subscription]string{own: "stream ", system: "stream APP", consumer: "consumer "}
		for sub, want := range wanted {
			var got struct {
				Type, Account, Leader string
				Replicas              []any
			}
			for got.Leader != leader { // that of the first leader may still have been on its way
				check(t, json.Unmarshal(app.next(sub).Data, &got))
			}
			kind, account, _ := strings.Cut(want, " ")
			if !strings.HasSuffix(got.Type, "."+kind+"_leader_elected") || got.Account != account ||
				len(got.Replicas) != 3 {
				t.Errorf("got %+v, want %q", got, want)
			}
		}
	})

	c.run("spec 07 #115 cluster blocks", func(t *testing.T, app *client) {
		block := app.create("BLOCK3", 3, "").Cluster
		if block.Name != "C1" || !regexp.MustCompile(`^S-R3F-\w{8}$`).MatchString(block.RaftGroup) ||
			block.LeaderSince.IsZero() || !slices.Equal(servers(block), []string{"n1", "n2", "n3"}) {
			t.Errorf("three replicas: %+v %+v", block, block.Group)
		}
		app.create("BLOCK1", 1, on("n2"))
		single := dial(t, startSingle(t).URL(""), "app")
		single.must("STREAM.CREATE.BLOCK1", streamConfig("BLOCK1", 1, ""), nil)
		for client, want := range map[*client]string{app: `{"name":"C1","leader":"n2"}`, single: `{"leader":"alone"}`} {
			var info struct{ Cluster json.RawMessage }
			if client.must("STREAM.INFO.BLOCK1", "", &info); string(info.Cluster) != want {
				t.Errorf("got %s, want %s", info.Cluster, want)
			}
		}
	})

	c.run("spec 07 #118 peer removal errors", func(_ *testing.T, app *client) {
		app.create("PEERS", 3, "")
		app.refused("STREAM.PEER.REMOVE.PEERS", `{"peer":"n2"}`, 10075, "peer remap failed")
		app.refused("STREAM.PEER.REMOVE.PEERS", `{"peer":"n9"}`, 10040, "")
		app.refused("STREAM.PEER.REMOVE.PEERS", `{"peer":""}`, 10003, "")
	})

	c.run("spec 07 #125 duplicate after a change of leader", func(t *testing.T, app *client) {
		app.create("DUP", 3, "")
		app.publish("DUP", 1, 3)
		app.stepDown("DUP")
		if ack, err := app.tryPublish("DUP.x", "2"); err != nil || !ack.Duplicate || ack.Sequence != 2 {
			t.Errorf("%+v, %v", ack, err)
		}
	})

	c.run("spec 07 #126 replicas of consumers", func(t *testing.T, app *client) {
		app.create("FEW", 3, "")
		app.publish("FEW", 1, 1)
		app.refused("CONSUMER.CREATE.FEW.C", `{"stream_name":"FEW","config":{"name":"C","num_replicas":5}}`, 10126, "")
		for replicas, others := range map[int]int{0: 2, 1: 0} {
			consumer, err := app.CreateConsumer(app.ctx, "FEW", jetstream.ConsumerConfig{Replicas: replicas})
			check(t, err)
			if block := consumer.CachedInfo().Cluster; block.Leader == "" || len(block.Replicas) != others {
				t.Errorf("num_replicas %d: %+v", replicas, block)
			}
			m, err := consumer.Next()
			check(t, err)
			check(t, m.DoubleAck(app.ctx))
		}
	})

	c.run("spec 07 #130 account purge", func(t *testing.T, _ *client) {
		other, sys := connect(t, c.Servers[1], "other"), connect(t, c.Servers[2], "sys")
		other.create("A", 3, "")
		other.create("B", 1, "")
		var purge struct{ Initiated bool }
		sys.must("ACCOUNT.PURGE.OTHER", "", &purge)
		var names api.StreamNamesResponse
		if other.must("STREAM.NAMES", "", &names); !purge.Initiated || names.Total != 0 {
			t.Errorf("%+v, %+v", purge, names)
		}
	})

	c.run("names and subjects are unique across servers", func(t *testing.T, app *client) {
		app.create("HERE", 1, on("n1"))
		far := connect(t, c.Servers[2], "app")
		far.must("STREAM.CREATE.HERE", streamConfig("HERE", 1, on("n1")), nil)
		far.refused("STREAM.CREATE.HERE", streamConfig("HERE", 1, on("n3")), 10058, "")
		far.refused("STREAM.CREATE.THERE", `{"name":"THERE","subjects":["HERE.a"]`+on("n3")+`}`, 10065, "")
		var list api.StreamListResponse
		far.must("STREAM.LIST", `{"subject":"HERE.a"}`, &list)
		if len(list.Streams) != 1 || list.Streams[0].Cluster.Leader != "n1" {
			t.Errorf("%+v", list)
		}
		far.must("STREAM.DELETE.HERE", "", nil)
		app.refused("STREAM.INFO.HERE", "", 10059, "")
		far.create("HERE", 3, "")
		far.publish("HERE", 1, 1)
	})

	c.run("an update applies at once and outlasts its leader", func(t *testing.T, app *client) {
		app.create("UPD", 3, "")
		app.publish("UPD", 1, 5)
		var info api.StreamInfo
		app.must("STREAM.UPDATE.UPD", `{"name":"UPD","subjects":["UPD2"],"num_replicas":3,"max_msgs":2}`, &info)
		if info.State.Messages != 2 {
			t.Errorf("after the update: %+v", info.State)
		}
		app.refused("STREAM.UPDATE.UPD", streamConfig("UPD", 3, `,"storage":"memory"`), 10052, "")
		app.stepDown("UPD")
		_, err := app.tryPublish("UPD2", "6")
		check(t, err)
		if state := app.info("UPD").State; state.FirstSeq != 5 || state.Messages != 2 {
			t.Errorf("on the next leader: %+v", state)
		}
	})

	c.run("an update that the leader refuses is undone", func(_ *testing.T, app *client) {
		app.create("KEEP", 1, "")
		app.refused("STREAM.UPDATE.KEEP", streamConfig("KEEP", 1, `,"metadata":{"trellis.store":"none"}`), 10069, "")
		app.must("STREAM.CREATE.KEEP", streamConfig("KEEP", 1, ""), nil)
	})

	c.run("account limits count all replicas", func(t *testing.T, _ *client) {
		small := connect(t, c.Servers[1], "small")
		small.refused("STREAM.CREATE.A", streamConfig("A", 3, `,"max_bytes":10001`), 10047, "")
		small.create("A", 3, "")
		small.create("B", 1, "")
		small.refused("STREAM.CREATE.C", streamConfig("C", 1, ""), 10027, "")
		for range 3 {
			_, err := small.Publish(small.ctx, "A.x", make([]byte, 3000))
			check(t, err)
		}
		_, err := small.Publish(small.ctx, "A.x", make([]byte, 3000))
		if refusal := new(jetstream.APIError); !errors.As(err, &refusal) || refusal.ErrorCode != 10002 {
			t.Errorf("beyond the limit: %v", err)
		}
		info, err := small.AccountInfo(small.ctx)
		check(t, err)
		if want := 3 * small.info("A").State.Bytes; info.Store != want || info.Streams != 2 {
			t.Errorf("%+v, want %d bytes", info.Tier, want)
		}
	})
}

func startSingle(t *testing.T) *server.Server {
	t.Helper()
	config := fmt.Sprintf("server_name: alone\njetstream { store_dir: %q }\n", t.TempDir())
	return virtual.Start(t, nil, server.Options{Config: config + accounts})
}

func TestServerWithoutJetStreamUsesTheOthers(t *testing.T) {
	vnet.Test(t, testServerWithoutJetStreamUsesTheOthers)
}

func testServerWithoutJetStreamUsesTheOthers(t *testing.T) {
	c := startCluster(t, 2)
	plain := c.Add(testcluster.Settings{Config: accounts, Routes: c.Servers[0].Settings.Routes})
	plain.AwaitInterest("APP", "$JS.API.>", 2)
	app := connect(t, plain, "app")
	app.create("S", 2, "")
	app.publish("S", 1, 3)
	app.expectMessages("S", 3)
}
