//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func (c *cluster) stallLinksOf(frozen *testcluster.Server) {
	for _, s := range c.except(frozen.Name) {
		c.Link(s, frozen).Stall()
	}
}

// publishWithin keeps publishing to S, and fails the test if the connection is held for longer than limit.
func (c *client) publishWithin(limit time.Duration) (stop func() int) {
	return repeatCall(c.t, func(int) error {
		if err := c.nc.Publish("S.x", nil); err != nil {
			return err
		}
		return c.nc.FlushTimeout(limit)
	})
}

func TestAStepDownPassesOverAFollowerThatHasJustFrozen(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, leader := startReplicated(t)
		admin := connect(t, leader, "app")
		c.stallLinksOf(c.except(leader.Name, app.server.Name)[0])
		stop := app.publishWithin(750 * time.Millisecond)
		admin.must("STREAM.LEADER.STEPDOWN.S", "", nil)
		app.awaitMessages("S", uint64(stop()))
	})
}

func TestAStepDownToAFrozenFollowerHoldsNoClient(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, leader := startReplicated(t)
		admin, frozen := connect(t, leader, "app"), c.except(leader.Name, app.server.Name)[0]
		c.stallLinksOf(frozen)
		stop := app.publishWithin(10 * time.Millisecond)
		err := admin.call("STREAM.LEADER.STEPDOWN.S", `{"placement":{"preferred":"`+frozen.Name+`"}}`, nil)
		if !strings.Contains(fmt.Sprint(err), frozen.Name+" does not answer") {
			t.Errorf("the step-down returned %v", err)
		}
		app.awaitMessages("S", uint64(stop()))
	})
}

func TestASuccessorThatFreezesDuringTheHoldLosesNothing(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, leader := startReplicated(t)
		admin, frozen := connect(t, leader, "app"), c.except(leader.Name, app.server.Name)[0]
		sys := connect(t, leader, "sys")
		holds, responses := sys.subscribe(hold.Subject), admin.subscribe("response")
		l := c.loadFrom(app, app.server)
		body := fmt.Appendf(nil, `{"placement":{"preferred":%q}}`, frozen.Name)
		check(t, admin.nc.PublishRequest("$JS.API.STREAM.LEADER.STEPDOWN.S", responses.Subject, body))
		sys.next(holds)
		c.stallLinksOf(frozen)
		if response := string(admin.next(responses).Data); !strings.Contains(response, `"error"`) {
			t.Fatalf("the step-down returned %s", response)
		}
		time.Sleep(300 * time.Millisecond)
		l.expectNoLoss()
	})
}
