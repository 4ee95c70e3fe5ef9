//go:build integration

package jscluster

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// EAST has three JetStream servers, WEST two, SOLO one without routes, and EDGE a server without JetStream.
func TestSuperClusterHasOneSetOfStreams(t *testing.T) {
	vnet.Test(t, testSuperClusterHasOneSetOfStreams)
}

func testSuperClusterHasOneSetOfStreams(t *testing.T) {
	dir := t.TempDir()
	c := &cluster{testcluster.Start(t, testcluster.Options{}), t}
	reserve := func(name string, n int) []*testcluster.Server {
		return c.ReserveCluster(name, n, testcluster.Settings{Config: accounts})
	}
	east, west, solo := reserve("EAST", 3), reserve("WEST", 2), reserve("SOLO", 1)
	for _, s := range c.Servers {
		s.Settings.Config += fmt.Sprintf("jetstream { store_dir: %q }\n", dir+"/"+s.Name)
	}
	edge := reserve("EDGE", 1)
	for _, s := range c.Servers {
		for _, region := range [][]*testcluster.Server{east, west, solo, edge} {
			s.Settings.Gateways = append(s.Settings.Gateways, testcluster.Remote(region...))
		}
	}
	for _, s := range c.Servers {
		s.Start()
	}
	c.AwaitSuperCluster()
	c.awaitHealthy()
	for _, s := range c.except(edge[0].Name) {
		poll.Until(t, func() error {
			if servers := s.Replication().Meta.Servers(); len(servers) != 6 {
				return fmt.Errorf("%s knows %d servers", s.Name, len(servers))
			}
			return nil
		})
	}

	app, far := connect(t, west[0], "app"), connect(t, edge[0], "app")
	near, wide := app.create("S", 2, ""), app.create("WIDE", 3, "")
	if near.Cluster.Name != "WEST" || wide.Cluster.Name != "EAST" {
		t.Fatalf("the streams are in %s and %s", near.Cluster.Name, wide.Cluster.Name)
	}
	far.publish("S", 1, 10)
	app.publish("WIDE", 1, 10)
	_, err := far.CreateConsumer(far.ctx, "S", jetstream.ConsumerConfig{Durable: "C"})
	check(t, err)
	acked := app.acknowledge("S", "C", 0, 5)

	app.must("STREAM.UPDATE.S", streamConfig("S", 2, `,"placement":{"cluster":"EAST"}`), nil)
	app.awaitInfo("S", "the move", func(info *api.StreamInfo) bool {
		return info.Cluster.Name == "EAST" && info.Cluster.Desired == nil && info.Cluster.Leader != ""
	})
	far.publish("S", 11, 20)
	sys := connect(t, east[0], "sys")
	for _, s := range west {
		sys.awaitStored(s, 0, 0)
	}
	app.acknowledge("S", "C", acked, 20)

	t.Log("a move leaves a cluster that has no other server")
	app.create("SOLO", 1, `,"placement":{"cluster":"SOLO"}`)
	app.publish("SOLO", 1, 3)
	sys.refused("ACCOUNT.STREAM.MOVE.APP.SOLO", "", 10005, "")
	app.must("STREAM.UPDATE.SOLO", streamConfig("SOLO", 1, ""), nil)
	sys.must("ACCOUNT.STREAM.MOVE.APP.SOLO", "", nil)
	sys.awaitStored(solo[0], 0, 0)
	app.awaitMessages("SOLO", 3)

	c.named(app.settled("WIDE").Cluster.Leader).Stop()
	c.AwaitSuperCluster()
	app.publish("WIDE", 11, 20)
	app.expectMessages("WIDE", 20)
}
