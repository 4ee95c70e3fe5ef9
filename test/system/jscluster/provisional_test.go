//go:build integration

package jscluster

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestARescuedStreamAcknowledgesNothingUntilAMajorityVotes(t *testing.T) {
	expectNoAckWithoutAMajority(t, "memory", func(*testcluster.Server) {})
}

func TestARescuedStreamGoesOnWaitingForAMajorityAfterARestart(t *testing.T) {
	expectNoAckWithoutAMajority(t, "file", func(survivor *testcluster.Server) {
		survivor.Log.Await("Adding a learner group=APP/S")
		survivor.Stop()
		survivor.Start()
	})
}

// expectNoAckWithoutAMajority wipes two servers of three, and calls meanwhile when they have started again.
func expectNoAckWithoutAMajority(t *testing.T, storage string, meanwhile func(survivor *testcluster.Server)) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app := connect(t, c.Servers[0], "app")
		app.must("STREAM.CREATE.S", `{"name":"S","subjects":["S.>"],"num_replicas":3,"storage":"`+storage+`"}`, nil)
		survivor := c.named(app.settled("S").Cluster.Leader)
		const stored = 8
		for range stored {
			_, err := app.nc.Request("S.x", make([]byte, 512<<10), time.Minute)
			check(t, err)
		}
		for _, s := range c.except(survivor.Name) {
			s.Stop()
			check(t, os.RemoveAll(directoryOf(s)))
			c.Link(survivor, s).Narrow(2 << 20) // so that the copy takes seconds
		}
		for _, s := range c.except(survivor.Name) {
			s.Start()
		}
		meanwhile(survivor)
		app = connect(t, survivor, "app")
		poll.Until(t, func() error {
			response, err := app.nc.Request("S.x", nil, time.Second)
			if err == nil && bytes.Contains(response.Data, []byte("error")) {
				err = errors.New(string(response.Data))
			}
			return err
		})
		replication := survivor.Replication()
		id := consensus.GroupID(replication.Meta.Lookup("APP", "S").ID)
		groups := replication.Node.Groups()
		status := groups[slices.IndexFunc(groups, func(g *consensus.Group) bool { return g.ID() == id })].Status()
		voters := slices.DeleteFunc(status.Members, func(m consensus.MemberStatus) bool { return !m.Voter })
		if status.Generation == 0 || len(voters) < 2 {
			t.Errorf("a publish is acknowledged in generation %d with the voters %+v", status.Generation, voters)
		}
	})
}
