//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// droppedBy returns the messages that servers have dropped, for any cause.
func droppedBy(servers ...*testcluster.Server) (total int64) {
	for _, s := range servers {
		for cause := range drops.NumCauses {
			total += dropped(s, cause)
		}
	}
	return total
}

func rawClient(t *testing.T, s *testcluster.Server) *wire.Conn {
	return wire.Ready(t, s.Addr, `"user":"app"`, `"pass":"app"`)
}

// startReplicated returns a cluster with a stream S of three replicas on "S.>", a client, and the stream's leader.
func startReplicated(t *testing.T) (c *cluster, app *client, leader *testcluster.Server) {
	return startCluster(t, 3).withStream()
}

// startWithoutQueues returns a cluster in which no message fits into the queue for a leader.
func startWithoutQueues(t *testing.T) *cluster {
	c := reserveCluster(t, 3)
	for _, s := range c.Servers {
		s.Settings.Config = strings.Replace(s.Settings.Config, "jetstream {", "jetstream { max_buffered_size: 200,", 1)
	}
	return c.start()
}

func (c *cluster) withStream() (_ *cluster, app *client, leader *testcluster.Server) {
	t := c.t
	app = connect(t, c.Servers[0], "app")
	app.must("STREAM.CREATE.S", `{"name":"S","subjects":["S.>"],"num_replicas":3,"storage":"memory"}`, nil)
	leader = c.named(app.settled("S").Cluster.Leader)
	return c, connect(t, c.except(leader.Name)[0], "app"), leader
}

func TestAStepDownStoresEveryMessageWithoutAReplySubject(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const each = 1200 // 0.3 seconds' worth
		c, app, _ := startReplicated(t)
		var publishers sync.WaitGroup
		for _, s := range c.Servers {
			flood(t, rawClient(t, s).Raw(), wire.Pub("S.x", "message"), each, &publishers)
		}
		time.Sleep(50 * time.Millisecond)
		app.stepDown("S")
		publishers.Wait()
		app.awaitInfo("S", "every message stored or counted", func(info *api.StreamInfo) bool {
			return int64(info.State.Messages)+droppedBy(c.Servers...) == 3*each
		})
		if n := droppedBy(c.Servers...); n > 0 {
			t.Errorf("%d messages are dropped", n)
		}
	})
}

func TestMessagesWaitForTheElectionOfALeader(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 100
		c, app, leader := startReplicated(t)
		publisher := rawClient(t, app.server)
		observer := rawClient(t, c.except(leader.Name, app.server.Name)[0]) // its interest does not hide the outage
		observer.Send("SUB S.* 1\r\n")
		observer.Sync()
		c.isolate(leader)
		app.server.AwaitInterest("APP", "S.>", 0)
		publisher.Send(strings.Repeat(wire.Pub("S.x", "message"), messages))
		publisher.Sync()
		app.awaitMessages("S", messages)
		if n := droppedBy(c.except(leader.Name)...); n > 0 {
			t.Errorf("%d messages are counted", n)
		}
	})
}

func TestMessagesThatFindNoQuorumAndNoRoomAreCountedAfterOneWait(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 10
		c, app, _ := startWithoutQueues(t).withStream()
		s := app.server
		publisher := rawClient(t, s)
		publisher.Send("SUB S.x 1\r\n")
		c.isolate(s)
		s.AwaitInterest("APP", "S.>", 0)
		for round, limit := range []time.Duration{6 * time.Second, 100 * time.Millisecond} {
			began := time.Now()
			for i := range messages {
				body := fmt.Sprint(i)
				publisher.Send(wire.Pub("S.x", body), wire.Pub("other", ""), wire.PubReply("S.y", "reply", ""))
				publisher.Expect(wire.Msg("S.x", "1", body)) // subscribers still get it
			}
			if waited := time.Since(began); waited > limit {
				t.Errorf("round %d has taken %v", round, waited)
			}
		}
		if n := dropped(s, drops.NoLeader); n != 2*messages {
			t.Errorf("%d messages are counted", n)
		}
		s.Log.Await(`Dropping messages for stream "S" in account "APP": its leader is changing or unreachable`)
	})
}

func TestTheSubjectsOfADeletedStreamNeedNoLeader(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, _ := startReplicated(t)
		publisher := rawClient(t, app.server)
		publisher.Send(wire.Pub("S.x", ""))
		app.awaitMessages("S", 1)
		app.must("STREAM.DELETE.S", "", nil)
		began := time.Now()
		publisher.Send(wire.Pub("S.x", ""))
		publisher.Sync()
		if waited, n := time.Since(began), droppedBy(c.Servers...); waited > time.Second || n > 0 {
			t.Errorf("the client has waited %v, and %d messages are counted", waited, n)
		}
	})
}

func TestTheWaitsForManyStreamsWithoutLeadersDoNotAddUp(t *testing.T) {
	for replicas, limit := range map[int]time.Duration{1: 100 * time.Millisecond, 3: 6 * time.Second} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				const streams = 9
				c := startWithoutQueues(t)
				s := c.Servers[0]
				app, publisher := connect(t, s, "app"), rawClient(t, s)
				var remote []string
				for i := range streams {
					name := fmt.Sprint("S", i)
					app.create(name, replicas, "")
					if app.settled(name).Cluster.Leader != s.Name {
						remote = append(remote, name)
					}
				}
				c.isolate(s)
				for _, name := range remote {
					s.AwaitInterest("APP", name+".>", 0)
				}
				began := time.Now()
				for _, name := range remote {
					publisher.Send(wire.Pub(name+".x", ""))
				}
				publisher.Sync()
				waited, n := time.Since(began), dropped(s, drops.NoLeader)
				if waited > limit || n < 2 || n != int64(len(remote)) {
					t.Errorf("the client has waited %v, and %d of %d messages are counted", waited, n, len(remote))
				}
			})
		})
	}
}
