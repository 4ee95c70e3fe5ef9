//go:build integration

package jscluster

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestLargeMessageOverNarrowLinksKeepsItsLeader(t *testing.T) {
	vnet.Test(t, testLargeMessageOverNarrowLinksKeepsItsLeader)
}

func testLargeMessageOverNarrowLinksKeepsItsLeader(t *testing.T) {
	size := testsize.Pick(1_000_000, 8_000_000)
	c := reserveCluster(t, 3, "max_payload: 8MB").start()
	created := connect(t, c.Servers[0], "app").create("S", 3, "")
	leader := c.named(created.Cluster.Leader)
	app := connect(t, leader, "app")
	app.publish("S", 1, 1)
	for _, follower := range c.except(leader.Name) {
		c.Link(leader, follower).Narrow(size / 4)
	}
	ack, err := app.nc.Request("S.x", make([]byte, size), testcluster.Patience)
	check(t, err)
	if !strings.Contains(string(ack.Data), `"seq":2`) {
		t.Errorf("the acknowledgement is %s", ack.Data)
	}
	if now := app.info("S").Cluster.Leader; now != leader.Name {
		t.Errorf("%s has replaced the leader %s", now, leader.Name)
	}
}
