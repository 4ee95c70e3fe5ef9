//go:build integration

package jscluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/report"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestReconfiguration(t *testing.T) { vnet.Test(t, testReconfiguration) }

func testReconfiguration(t *testing.T) {
	c := startCluster(t, 3)

	c.run("spec 07 #116 scaling keeps the data", func(t *testing.T, app *client) {
		for _, storage := range []string{"file", "memory"} {
			name, more := "SCALE"+storage, `,"storage":"`+storage+`"`
			first := app.create(name, 1, more).Cluster.Leader
			app.must("CONSUMER.CREATE."+name+".C", `{"stream_name":"`+name+`","config":{"durable_name":"C"}}`, nil)
			for i, replicas := range []int{3, 1, 2} {
				app.publish(name, uint64(5*i+1), uint64(5*i+5))
				app.must("STREAM.UPDATE."+name, streamConfig(name, replicas, more), nil)
				if leader := app.settled(name).Cluster.Leader; leader != first {
					t.Errorf("%d replicas: the leader changed from %s to %s", replicas, first, leader)
				}
				if replicas > 1 {
					first = app.stepDown(name)
				}
			}
			app.expectMessages(name, 15)
			app.must("CONSUMER.INFO."+name+".C", "", nil)
		}
	})

	c.run("spec 07 #117 a new placement moves a stream", func(t *testing.T, app *client) {
		app.create("MOVE", 1, on("n1"))
		app.publish("MOVE", 1, 5)
		app.refused("STREAM.UPDATE.MOVE", streamConfig("MOVE", 3, `,"placement":{"cluster":"C1"}`), 10123, "")
		app.refused("STREAM.CANCEL_MOVE.MOVE", "", 10129, "")
		for i, to := range []string{"n2", "n1"} {
			app.must("STREAM.UPDATE.MOVE", streamConfig("MOVE", 1, on(to)), nil)
			app.publish("MOVE", uint64(5*i+6), uint64(5*i+10))
			if leader := app.settled("MOVE").Cluster.Leader; leader != to {
				t.Errorf("the stream is on %s, want %s", leader, to)
			}
		}
		app.expectMessages("MOVE", 15)
	})

	c.run("peers are replaced on request", func(t *testing.T, app *client) {
		sys := connect(t, c.Servers[1], "sys")
		app.create("SWAP", 2, "")
		app.publish("SWAP", 1, 5)
		for _, replace := range []func(server string){
			func(server string) { app.must("STREAM.PEER.REMOVE.SWAP", `{"peer":"`+server+`"}`, nil) },
			func(server string) { sys.must("ACCOUNT.STREAM.MOVE.APP.SWAP", `{"server":"`+server+`"}`, nil) },
		} {
			leader := app.settled("SWAP").Cluster.Leader
			replace(leader)
			app.awaitInfo("SWAP", "the removal of "+leader, func(info *api.StreamInfo) bool {
				return !slices.Contains(servers(info.Cluster), leader)
			})
		}
		app.settled("SWAP")
		app.expectMessages("SWAP", 5)
	})

	c.run("a move without a server chooses the replica", func(t *testing.T, app *client) {
		const move = "ACCOUNT.STREAM.MOVE.APP.ANY"
		first := app.create("ANY", 1, "").Cluster.Leader
		app.publish("ANY", 1, 5)
		app.refused(move, `{"tags":["x"]}`, 10005, "no suitable peers for placement, tags not matched ['x']")
		for _, body := range []string{"", `{"tags":["at:` + first + `"]}`} {
			app.must(move, body, nil)
			if leader := app.settled("ANY").Cluster.Leader; (leader == first) == (body == "") {
				t.Errorf("after the request %q, the stream of %s is on %s", body, first, leader)
			}
		}
		app.expectMessages("ANY", 5)
	})
}

func TestChangeInProgress(t *testing.T) { vnet.Test(t, testChangeInProgress) }

func testChangeInProgress(t *testing.T) {
	c := startCluster(t, 5)
	app := connect(t, c.Servers[0], "app")
	const pair = `,"placement":{"tags":["!at:n3","!at:n4","!at:n5"]}`
	const other = `,"placement":{"tags":["!at:n4","!at:n5"]}`
	app.create("GROW", 2, pair)
	app.create("MOVE", 3, `,"placement":{"tags":["!at:n2","!at:n5"]}`)
	for _, name := range []string{"GROW", "MOVE"} {
		app.publish(name, 1, 3)
	}
	app.must("STREAM.UPDATE.GROW", streamConfig("GROW", 2, ""), nil)
	c.named("n2").Stop() // without it, neither stream can complete a change

	responses := app.subscribe(nats.NewInbox()) // that of GROW comes only after the wait for a leader
	for name, config := range map[string]string{
		"GROW": streamConfig("GROW", 3, ""), "MOVE": streamConfig("MOVE", 3, other),
	} {
		check(t, app.nc.PublishRequest("$JS.API.STREAM.UPDATE."+name, responses.Subject, []byte(config)))
	}
	app.next(responses)
	app.next(responses)
	t.Run("spec 07 #116 desired and pending show the progress", func(t *testing.T) {
		connect(t, c.Servers[0], "app").awaitInfo("GROW", "a pending peer", func(info *api.StreamInfo) bool {
			pending := slices.ContainsFunc(info.Cluster.Replicas, func(p report.Peer) bool { return p.Pending })
			return pending && info.Cluster.Desired != nil && len(info.Cluster.Desired.Replicas) == 3
		})
	})
	t.Run("spec 07 #117 concurrent changes are refused", func(t *testing.T) {
		app := connect(t, c.Servers[0], "app")
		app.refused("STREAM.UPDATE.GROW", streamConfig("GROW", 3, other), 10226, "")
		app.refused("STREAM.UPDATE.MOVE", streamConfig("MOVE", 2, other), 10124, "")
	})
	app.call("STREAM.CANCEL_MOVE.MOVE", "", nil)

	c.named("n2").Start()
	if got := servers(app.settled("MOVE").Cluster); !slices.Equal(got, []string{"n1", "n3", "n4"}) {
		t.Errorf("after the cancelled move: %v", got)
	}
	if got := servers(app.settled("GROW").Cluster); len(got) != 3 {
		t.Errorf("after scaling: %v", got)
	}
	app.expectMessages("MOVE", 3)
}

func TestServerRemoval(t *testing.T) { vnet.Test(t, testServerRemoval) }

func testServerRemoval(t *testing.T) {
	t.Run("spec 07 #119 server remove", func(t *testing.T) {
		c := startCluster(t, 4)
		app, sys := connect(t, c.Servers[0], "app"), connect(t, c.Servers[0], "sys")
		app.create("S", 3, `,"placement":{"tags":["!at:n1"]}`)
		app.must("STREAM.UPDATE.S", streamConfig("S", 3, ""), nil)
		app.publish("S", 1, 5)
		_, err := app.nc.Request("$JS.API.SERVER.REMOVE", []byte(`{"peer":"n4"}`), 200*time.Millisecond)
		if !errors.Is(err, nats.ErrTimeout) {
			t.Errorf("outside the system account: %v", err)
		}
		sys.refused("SERVER.REMOVE", `{"peer":"n9"}`, 10044, "")
		advisory := sys.subscribe("$JS.EVENT.ADVISORY.SERVER.REMOVED")
		c.awaitInterest(t, "SYS", advisory.Subject)
		sys.must("SERVER.REMOVE", `{"peer":"n4"}`, nil)
		sys.next(advisory)
		poll.Until(t, func() error {
			if meta := sys.jsz(c.Servers[0]).Meta; meta.Size != 3 {
				return fmt.Errorf("%+v", meta)
			}
			return nil
		})
		sys.awaitStored(c.Servers[0], 1, 5)
		if got := servers(app.settled("S").Cluster); !slices.Equal(got, []string{"n1", "n2", "n3"}) {
			t.Errorf("the stream is on %v", got)
		}
		connect(t, c.named("n4"), "app").expectMessages("S", 5) // its clients use the other servers
	})
}

func TestEvacuationMovesAllStreams(t *testing.T) { vnet.Test(t, testEvacuationMovesAllStreams) }

func testEvacuationMovesAllStreams(t *testing.T) {
	c := startCluster(t, 3)
	app, sys := connect(t, c.Servers[0], "app"), connect(t, c.Servers[0], "sys")
	for name, replicas := range map[string]int{"ONE": 1, "TWO": 2} {
		app.create(name, replicas, map[int]string{1: on("n3"), 2: `,"placement":{"tags":["!at:n1"]}`}[replicas])
		app.must("STREAM.UPDATE."+name, streamConfig(name, replicas, ""), nil)
		app.publish(name, 1, 5)
	}
	sys.must("SERVER.EVACUATE", `{"peer":"n3"}`, nil)
	sys.awaitStored(c.named("n3"), 0, 0)
	app.expectMessages("ONE", 5)
	app.expectMessages("TWO", 5)
}

func TestNewServersWaitForTheSingleServerThatHasTheStreams(t *testing.T) {
	vnet.Test(t, func(t *testing.T) { growIntoCluster(t, func(*testcluster.Server) {}) })
}

func TestNewClusterWaitsForAFounderThatStopsBeforeItsStreamsAreAdopted(t *testing.T) {
	testsize.ExtendedOnly(t)
	vnet.Test(t, func(t *testing.T) {
		growIntoCluster(t, func(s *testcluster.Server) {
			s.Log.Await("Founding a JetStream cluster")
			s.Stop()
			time.Sleep(10 * time.Second)
			s.Start()
		})
	})
}

// growIntoCluster adds two servers to a single one, which is passed to restarted once it has the new configuration.
func growIntoCluster(t *testing.T, restarted func(*testcluster.Server)) {
	const streams = 20
	c := reserveCluster(t, 3)
	single := virtual.Start(t, nil, server.Options{Config: c.Servers[0].Settings.Config})
	app := dial(t, single.URL(""), "app")
	for i := range streams {
		app.must(fmt.Sprint("STREAM.CREATE.S", i), streamConfig(fmt.Sprint("S", i), 1, ""), nil)
		app.publish(fmt.Sprint("S", i), 1, 3)
	}
	for _, s := range c.Servers {
		s.Settings.Config = strings.Replace(s.Settings.Config, "jetstream {", "jetstream { found_with_all: true,", 1)
	}
	c.Servers[1].Start()
	c.Servers[2].Start()
	c.Servers[1].Log.Await("found_with_all is set")
	time.Sleep(time.Minute)
	if h := connect(t, c.Servers[1], "sys").healthz(c.Servers[1]); h.Status == "ok" {
		t.Fatal("the new servers are healthy without the streams")
	}

	// Applications create their streams whenever they connect.
	eager := connect(t, c.Servers[2], "app")
	var creators sync.WaitGroup
	for i := range streams {
		creators.Go(func() {
			name := fmt.Sprint("S", i)
			for range 10_000 {
				request := []byte(streamConfig(name, 1, ""))
				response, err := eager.nc.Request("$JS.API.STREAM.CREATE."+name, request, 10*time.Second)
				if err == nil && !strings.Contains(string(response.Data), `"error"`) {
					return
				}
				time.Sleep(10 * time.Millisecond)
			}
			t.Errorf("%s was never created", name)
		})
	}
	single.Stop()
	c.Servers[0].Start()
	restarted(c.Servers[0])
	creators.Wait()
	c.awaitHealthy()
	for i := range streams {
		eager.expectMessages(fmt.Sprint("S", i), 3)
	}
}
