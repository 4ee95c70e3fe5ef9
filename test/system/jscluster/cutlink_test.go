//go:build integration

package jscluster

import (
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestFollowerThatItsLeaderHasLeftBehindAnswersNoDirectGets(t *testing.T) {
	vnet.Test(t, testFollowerThatItsLeaderHasLeftBehindAnswersNoDirectGets)
}

func testFollowerThatItsLeaderHasLeftBehindAnswersNoDirectGets(t *testing.T) {
	c := startCluster(t, 3)
	leader := c.named(connect(t, c.Servers[0], "app").create("S", 3, `,"allow_direct":true`).Cluster.Leader)
	follower := c.except(leader.Name)[0]
	writer, reader := connect(t, leader, "app"), connect(t, follower, "app")
	writer.publish("S", 1, 1)
	answersItself := func(want bool) {
		t.Helper()
		poll.Until(t, func() error {
			for _, route := range c.except(leader.Name, follower.Name)[0].Router().Routes(true) {
				for _, sub := range route.Interest {
					if route.RemoteName == follower.Name && sub.Subject == "$JS.API.DIRECT.GET.S" {
						return errorUnless(want, "the follower answers direct gets")
					}
				}
			}
			return errorUnless(!want, "the follower answers no direct gets")
		})
	}
	answersItself(true)

	c.Link(leader, follower).Cut()
	writer.publish("S", 2, 2)
	answersItself(false)
	poll.Until(t, func() error {
		m, err := reader.nc.Request("$JS.API.DIRECT.GET.S.S.x", nil, testcluster.Patience)
		if err == nil && string(m.Data) != "2" {
			return fmt.Errorf("the last message is %q", m.Data)
		}
		return err
	})
	c.Link(leader, follower).Heal()
	answersItself(true)
}

func errorUnless(ok bool, text string) error {
	if ok {
		return nil
	}
	return errors.New(text)
}

func TestUpdateThatWaitsForAStreamLeaderBlocksNoOtherChange(t *testing.T) {
	vnet.Test(t, testUpdateThatWaitsForAStreamLeaderBlocksNoOtherChange)
}

func testUpdateThatWaitsForAStreamLeaderBlocksNoOtherChange(t *testing.T) {
	c := startCluster(t, 3)
	metaLeader := c.named(c.Servers[0].Replication().Meta.Leader())
	silent := c.except(metaLeader.Name)[0]
	updater, creator := connect(t, metaLeader, "app"), connect(t, metaLeader, "app")
	updater.create("S", 1, on(silent.Name))
	link := c.Link(metaLeader, silent)
	link.Stall()
	defer link.Heal()

	responses := updater.subscribe(nats.NewInbox())
	limited := streamConfig("S", 1, on(silent.Name)+`,"consumer_limits":{"max_ack_pending":10}`)
	check(t, updater.nc.PublishRequest("$JS.API.STREAM.UPDATE.S", responses.Subject, []byte(limited)))
	check(t, updater.nc.Flush())
	for _, name := range []string{"T", "U"} { // the first may overtake the update
		creator.must("STREAM.CREATE."+name, streamConfig(name, 1, on(metaLeader.Name)), nil)
	}
	if pending, _, _ := responses.Pending(); pending != 0 {
		t.Errorf("the creations have waited for the update: %s", updater.next(responses).Data)
	}
}
