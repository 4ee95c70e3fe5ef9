package replica_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

func mark(i int) string { return fmt.Sprintf("precious payload %d.", i) }

// settleMarks stores three marked messages, which then leave the journal and the Raft log. It returns all messages.
func (c *cluster) settleMarks() map[uint64]string {
	c.t.Helper()
	c.logBytes = 16 << 10
	c.start("abc")
	c.converge().publish("marked", mark(0))
	c.leader().publish("marked", mark(1))
	c.settle(mark(2))
	return c.leader().contents()
}

// damageAllButOne leaves each marked message intact on one server.
func (c *cluster) damageAllButOne() {
	c.t.Helper()
	for i, name := range []string{"a", "b", "c"} {
		c.damage(name, mark((i+1)%3))
		c.damage(name, mark((i+2)%3))
	}
}

func (c *cluster) expectContents(want map[uint64]string) {
	c.t.Helper()
	c.converge()
	for _, s := range c.running() {
		if got := s.contents(); !maps.Equal(got, want) {
			c.t.Errorf("%s has %d messages, which differ from the %d expected", s.name, len(got), len(want))
		}
	}
}

func TestReplicasThatAllStartWithDamageRepairEachOther(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		want := c.settleMarks()
		c.crash("abc", faulty.LoseNothing())
		c.damageAllButOne()
		c.start("abc")
		c.expectContents(want)
	})
}

func TestRepairedReplicasSurviveTheLossOfTheirSource(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		want := c.settleMarks()
		c.crash("abc", faulty.LoseNothing())
		c.damage("a", mark(0))
		c.damage("c", mark(0))
		c.start("abc")
		c.net.SetLatency(func() time.Duration { return 150 * time.Millisecond }) // a copy takes several round trips
		c.await("the repairs", func() bool { return c.Count("Replaced damaged messages") == 2 })
		c.crash("b", faulty.LoseNothing())
		if got := c.leader().contents(); !maps.Equal(got, want) {
			t.Errorf("the leader has %d of %d messages", len(got), len(want))
		}
	})
}

func TestRepairWaitsForTheServerWithTheLastGoodCopy(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		want := c.settleMarks()
		c.crash("abc", faulty.LoseNothing())
		c.damageAllButOne()
		for range 2 { // a restart must not make them forget that their messages are good
			c.start("ab")
			time.Sleep(time.Minute)
			var states []consensus.ReplicaState
			for _, s := range c.running() {
				states = append(states, s.replica.Group().ReplicaState(s.node.Up))
			}
			if recovery.Decide(states, recovery.Operator).Action == recovery.None {
				t.Error("the rescue plan omits a group that cannot elect a leader")
			}
			c.crash("ab", faulty.LoseNothing())
		}
		c.start("cab")
		c.expectContents(want)
	})
}

func TestReadFindsTheOnlyGoodCopyOnAnyReplica(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		want := c.settleMarks()
		c.damageAllButOne()
		if got := c.follower().contents(); !maps.Equal(got, want) {
			t.Errorf("a follower returns %d of %d messages", len(got), len(want))
		}
		c.expectContents(want)
	})
}

func TestCatchUpKeepsAMessageThatItsSourceCannotRead(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		want := c.settleMarks()
		behind := c.follower().name
		c.crash(behind, faulty.LoseNothing())
		c.damage(behind, mark(0))
		for _, s := range c.running() {
			c.damage(s.name, mark(1))
		}
		c.start(behind)
		c.expectContents(want)
	})
}

func TestCatchUpDiscardsNoMessageThatItsSourceStillNeeds(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.settleMarks()
		source, behind := c.leader().name, c.follower().name
		third := strings.NewReplacer(source, "", behind, "").Replace("abc")
		c.net.Isolate(behind) // it keeps running, so it finds its damage only after the copy
		time.Sleep(10 * time.Second)
		for range 30 { // until the Raft log no longer reaches it
			c.leader().fill(20, 1000)
		}
		want := c.leader().contents()
		c.damage(behind, mark(0))
		c.damage(source, mark(0))
		c.damage(source, mark(2))
		c.damage(third, mark(2))
		c.damage(behind, mark(1)) // a repair that succeeds must not hide that the one before it has failed
		c.crash(third, faulty.LoseNothing())
		c.net.HealAll()
		time.Sleep(time.Minute)
		c.start(third)
		c.expectContents(want)
	})
}

func TestAutomaticRescueFirstRepairsFromTheOtherReplicas(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		want := c.settleMarks()
		c.damageAllButOne()
		c.crash("bc", faulty.LoseNothing())
		c.incarnations["b"]++
		c.incarnations["c"]++
		c.start("bc")
		c.await("the rescue", func() bool { return c.Count("Restarted the group") > 0 })
		c.expectContents(want)
	})
}

func TestDamagedMetadataOnAllReplicasIsRepaired(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.logBytes = 16 << 10
		c.start("abc")
		for i := range 3 { // the metadata log has the ID of each last message
			c.check(c.converge().request(engine.Message{Subject: []byte("a"), ID: []byte(mark(i))}).Err)
		}
		c.settle("any payload")
		want := c.leader().contents()
		c.crash("abc", faulty.LoseNothing())
		c.damageAllButOne()
		c.start("abc")
		c.expectContents(want)
	})
}

// A store's uploads and compaction find damage in this way.
func TestDamageThatIsFoundOnlyAfterARepairIsRepairedSoon(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.settleMarks()
		s := c.follower()
		for i := range 3 {
			c.damage(s.name, mark(i))
			slice, err := s.store.Check(t.Context(), nil, 1<<30)
			for err == nil && slice.Cursor != nil {
				slice, err = s.store.Check(t.Context(), slice.Cursor, 1<<30)
			}
			c.check(err)
			found := time.Now()
			c.await("the repair", func() bool { return c.Count("Replaced damaged messages") > i })
			if waited := time.Since(found); i > 0 && waited > 5*time.Second {
				t.Errorf("repair %d came after %v", i+1, waited)
			}
		}
	})
}
