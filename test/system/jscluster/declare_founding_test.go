//go:build integration

package jscluster

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

// startMajority starts two of three servers that declare S, and waits until they have founded a cluster.
func (c *cluster) startMajority() *client {
	for _, s := range c.Servers[1:] {
		s.Start()
	}
	c.Servers[1].Log.Await("Founding a JetStream cluster")
	time.Sleep(time.Minute)
	return connect(c.t, c.Servers[1], "app")
}

func reserveDeclaring(t *testing.T) *cluster {
	c := reserveCluster(t, 3)
	for _, s := range c.Servers {
		declare(s, declaredS(`max_msgs: 100`))
	}
	return c
}

func TestDeclaredStreamOfASingleServerSurvivesIfTheNewServersStartFirst(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveDeclaring(t)
		single := c.Servers[0]
		single.Settings.Standalone = true
		single.Start()
		connect(t, single, "app").publish("S", 1, 5)
		single.Stop()

		app := c.startMajority()
		app.must("STREAM.CREATE.OTHER", streamConfig("OTHER", 1, ""), nil)
		app.refused("STREAM.INFO.S", "", 10059, "")
		doctorOf(t, c.Servers[1]).awaitDeclared("APP/S", "missing", "routes")
		single.Settings.Standalone = false
		single.Start()
		c.awaitHealthy()
		app.publish("S", 6, 6)
		app.expectMessages("S", 6)
	})
}

func TestApplyCreatesDeclaredStreamsAlthoughARouteHasNeverAnswered(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveDeclaring(t)
		app := c.startMajority()
		doctorOf(t, c.Servers[1]).applyDeclared(false, true)
		app.publish("S", 1, 1)
	})
}

func TestDeclaredStreamIsCreatedWhileAKnownServerIsDown(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		for _, s := range c.Servers {
			s.Stop()
			declare(s, declaredS(`max_msgs: 100`))
		}
		for _, s := range c.Servers[1:] {
			s.Start()
		}
		time.Sleep(time.Minute)
		connect(t, c.Servers[1], "app").publish("S", 1, 1)
	})
}
