//go:build integration

package jscluster

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestReplicationRegainsItsRateAfterALinkSlowsDown(t *testing.T) {
	testsize.ExtendedOnly(t)
	vnet.Test(t, func(t *testing.T) {
		const size, ahead = 100_000, 40 // less than a socket holds
		c := startCluster(t, 3)
		created := connect(t, c.Servers[0], "app").create("S", 3, `,"max_msgs":10`)
		leader := c.named(created.Cluster.Leader)
		app, payload := connect(t, leader, "app"), make([]byte, size)
		acks := app.subscribe("acks")
		store := func(messages int) (megabytesPerSecond float64) {
			began := time.Now()
			for range messages {
				check(t, app.nc.PublishRequest("S.x", "acks", payload))
				app.next(acks)
			}
			return float64(messages) * size / 1e6 / time.Since(began).Seconds()
		}
		store(5)
		for _, follower := range c.except(leader.Name) {
			c.Link(leader, follower).SetLatency(100 * time.Millisecond)
		}
		for range ahead - 1 {
			check(t, app.nc.PublishRequest("S.x", "acks", payload))
		}
		store(3 * ahead)
		rate := store(4 * ahead)
		t.Logf("%.1f MB/s", rate)
		if rate < 14 {
			t.Error("the rate is far below the 20 MB/s that the publisher offers")
		}
	})
}
