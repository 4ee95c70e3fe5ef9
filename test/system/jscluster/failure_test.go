//go:build integration

package jscluster

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/report"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func storeDir(s *testcluster.Server) string {
	return regexp.MustCompile(`store_dir: "(.*?)"`).FindStringSubmatch(s.Settings.Config)[1]
}

func TestPartitionedLeader(t *testing.T) { vnet.Test(t, testPartitionedLeader) }

func testPartitionedLeader(t *testing.T) {
	c := startCluster(t, 3)
	old := c.named(connect(t, c.Servers[0], "app").create("S", 3, `,"allow_direct":true`).Cluster.Leader)
	inside, outside := connect(t, old, "app"), connect(t, c.except(old.Name)[0], "app")
	outside.create("LONE", 1, on(old.Name))
	outside.publish("S", 1, 3)
	outside.must("STREAM.CREATE.OBJ_B", `{"name":"OBJ_B","subjects":["$O.B.>"],"num_replicas":3}`, nil)
	inside.settled("OBJ_B")
	outside.must("CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C"}}`, nil)
	lost := inside.subscribe("$JS.EVENT.ADVISORY.STREAM.QUORUM_LOST.S")
	heal := c.isolate(old)

	t.Run("spec 07 #122 the leader gives up", func(t *testing.T) {
		poll.Until(t, func() error {
			m, err := inside.nc.Request("S.x", []byte("never"), 100*time.Millisecond)
			if err == nil && !strings.Contains(string(m.Data), `"error"`) {
				t.Fatalf("acknowledged: %s", m.Data)
			}
			if !errors.Is(err, nats.ErrNoResponders) {
				return fmt.Errorf("want no responders, got %v", err)
			}
			return nil
		})
		_, err := lost.NextMsg(testcluster.Patience)
		check(t, err)
	})
	t.Run("spec 07 #121 requests without a quorum", func(t *testing.T) {
		inside := connect(t, old, "app")
		inside.refused("STREAM.CREATE.NEW", streamConfig("NEW", 1, ""), 10008, "")
		poll.Until(t, func() error {
			if inside.call("STREAM.NAMES", "", nil) == nil {
				return errors.New("the meta leader has not given up")
			}
			return nil
		})
		for _, operation := range []string{"STREAM.LIST", "INFO", "STREAM.LEADER.STEPDOWN.S", "CONSUMER.INFO.S.C"} {
			inside.refused(operation, "", 10008, "JetStream system temporarily unavailable")
		}
		if got := inside.request("$JS.API.DIRECT.GET.S", `{"last_by_subj":"S.x"}`); got != "3" {
			t.Errorf("the direct get returned %q", got)
		}
		if block := inside.info("S").Cluster; block.Leader != "" || len(block.Replicas) != 3 {
			t.Errorf("%+v %+v", block, block.Group)
		}
		inside.publish("LONE", 1, 1)
	})
	t.Run("an object store without a leader refuses chunks", func(t *testing.T) {
		poll.Until(t, func() error {
			m, err := inside.nc.Request("$O.B.C.x", nil, 100*time.Millisecond)
			if errors.Is(err, nats.ErrNoResponders) {
				t.Fatal("a client would repeat the chunk, and have it stored out of order")
			} else if err == nil && !strings.Contains(string(m.Data), `"err_code":10008`) {
				t.Fatalf("got %s", m.Data)
			}
			return err
		})
		if _, err := inside.nc.Request("$O.NONE.C.x", nil, testcluster.Patience); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("without a bucket: %v", err)
		}
	})
	t.Run("spec 07 #128 health without a meta leader", func(t *testing.T) {
		h := connect(t, old, "sys").healthz(old)
		if h.StatusCode != http.StatusServiceUnavailable || !strings.Contains(h.Error, "contact with a meta leader") {
			t.Errorf("%+v", h)
		}
	})
	t.Run("spec 07 #127 an unreachable stream is missing from the list", func(t *testing.T) {
		outside := connect(t, c.except(old.Name)[0], "app")
		outside.publish("S", 4, 6)
		var list api.StreamListResponse
		outside.must("STREAM.LIST", "", &list)
		isLone := func(s *api.StreamInfo) bool { return s.Config.Name == "LONE" && s.Cluster.Leader == "" }
		listed := len(list.Streams) == 3 && slices.ContainsFunc(list.Streams, isLone)
		if !listed || !slices.Equal(list.Missing, []string{"LONE"}) {
			t.Errorf("%+v", list)
		}
		outside.refused("STREAM.INFO.LONE", "", 10118, "")
	})

	heal()
	c.AwaitMesh()
	outside.settled("S")
	connect(t, old, "sys").awaitStored(old, 3, 7)
	inside.expectMessages("S", 6)
}

func TestStoppedServers(t *testing.T) { vnet.Test(t, testStoppedServers) }

func testStoppedServers(t *testing.T) {
	c := startCluster(t, 3)
	app := connect(t, c.Servers[0], "app")
	app.create("S", 3, "")
	app.create("MEMORY", 3, `,"storage":"memory"`)
	app.create("ONE", 1, on("n2"))
	app.create("GONE", 3, "")
	for _, name := range []string{"S", "MEMORY", "ONE", "GONE"} {
		app.publish(name, 1, 3)
	}

	c.named("n3").Stop()
	t.Run("spec 07 #123 a stopped replica is offline", func(t *testing.T) {
		connect(t, c.Servers[0], "app").awaitInfo("S", "an offline peer", func(info *api.StreamInfo) bool {
			return slices.ContainsFunc(info.Cluster.Replicas, func(p report.Peer) bool {
				return p.Name == "n3" && p.Offline && !p.Current
			})
		})
	})
	app.publish("S", 4, 6)
	app.must("STREAM.DELETE.GONE", "", nil)
	c.named("n3").Start()
	connect(t, c.named("n3"), "sys").awaitStored(c.named("n3"), 2, 9)
	app.settled("S")
	app.settled("MEMORY")

	c.named("n3").Stop()
	check(t, os.RemoveAll(storeDir(c.named("n3"))))
	c.named("n3").Start()
	connect(t, c.named("n3"), "sys").awaitStored(c.named("n3"), 2, 9)
	app.settled("S")
	c.awaitHealthy()

	for _, s := range c.Servers {
		s.Stop()
	}
	app = connect(t, c.start().Servers[2], "app")
	app.expectMessages("S", 6)
	app.expectMessages("ONE", 3)
	app.publish("MEMORY", 1, 1) // it lost its messages, and works again
}

func TestSingleServerJoinsWithItsStreams(t *testing.T) {
	vnet.Test(t, testSingleServerJoinsWithItsStreams)
}

func testSingleServerJoinsWithItsStreams(t *testing.T) {
	c := reserveCluster(t, 3)
	for i, names := range [][]string{{"OWN", "BOTH"}, {"BOTH"}} {
		single := virtual.Start(t, nil, server.Options{Config: c.Servers[i].Settings.Config})
		app := dial(t, single.URL(""), "app")
		for _, name := range names {
			app.must("STREAM.CREATE."+name, streamConfig(name, 1, ""), nil)
			app.publish(name, 1, 3)
		}
		single.Stop()
	}
	app, sys := connect(t, c.start().Servers[2], "app"), connect(t, c.Servers[2], "sys")
	app.awaitMessages("OWN", 3)
	app.must("STREAM.UPDATE.OWN", streamConfig("OWN", 3, ""), nil)
	app.stepDown("OWN")
	app.expectMessages("OWN", 3)

	app.awaitMessages("BOTH", 3)
	loser := c.except("n3", app.info("BOTH").Cluster.Leader)[0]
	poll.Until(t, func() error {
		if w := sys.healthz(loser).Warnings; len(w) != 1 || !strings.Contains(w[0].Error, "name already in use") {
			return fmt.Errorf("the warnings of %s: %+v", loser.Name, w)
		}
		return nil
	})
}

func TestDisabledAccountKeepsItsReplicas(t *testing.T) {
	vnet.Test(t, testDisabledAccountKeepsItsReplicas)
}

func testDisabledAccountKeepsItsReplicas(t *testing.T) {
	c := startCluster(t, 3)
	leader := c.named(connect(t, c.Servers[0], "app").create("S", 3, "").Cluster.Leader)
	app, enabled := connect(t, c.except(leader.Name)[0], "app"), leader.Settings.Config
	app.publish("S", 1, 3)
	leader.Settings.Config = strings.Replace(enabled, "APP { jetstream: enabled,", "APP {", 1)
	leader.Reload()
	app.publish("S", 4, 6)
	leader.Settings.Config = enabled
	leader.Reload()
	connect(t, leader, "sys").awaitStored(leader, 1, 6)
}

func TestMetaRescue(t *testing.T) { vnet.Test(t, testMetaRescue) }

func testMetaRescue(t *testing.T) {
	t.Run("spec 07 #120 rescue only without a leader", func(t *testing.T) {
		c := startCluster(t, 3)
		app, sys := connect(t, c.Servers[0], "app"), connect(t, c.Servers[0], "sys")
		sys.refused("META.RESCUE", `{"quorum_needed":1}`, 10224, "")
		c.isolate(c.Servers[0])
		poll.Until(t, func() error {
			if meta := sys.jsz(c.Servers[0]).Meta; meta.Leader != "" {
				return fmt.Errorf("%s still leads", meta.Leader)
			}
			return nil
		})
		c.Servers[1].Stop()
		c.Servers[2].Stop()
		sys.refused("META.RESCUE", `{"quorum_needed":0}`, 10224, "")
		sys.refused("META.RESCUE", `{"quorum_needed":2}`, 10224, "")
		sys.must("META.RESCUE", `{"quorum_needed":1}`, nil)
		app.create("AFTER", 1, "")
	})
}
