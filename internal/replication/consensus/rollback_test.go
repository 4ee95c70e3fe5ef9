package consensus

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// restoreB leaves all servers stopped. Only a has the last acknowledged values: b had them too, but was restored.
func restoreB(c *testCluster) (old Member) {
	c.start("abc")
	c.write(3, 0)
	c.converge()
	old, restore := c.group("b").Status().Self, c.snapshot("b")
	c.crash("c")
	c.write(5, 0)
	c.crashWith("ab", faulty.LoseNothing())
	restore()
	return old
}

func TestRestoredReplicaAsksThePeersBeforeItVotes(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		old := restoreB(c)
		c.start("bc")
		time.Sleep(1500 * time.Millisecond) // long enough for an election
		c.start("a")
		c.write(1, 0)
		c.converge()
		if c.group("b").Status().Self == old {
			t.Error("the restored replica is still the same member")
		}
	})
}

func TestRestoredReplicaDoesNotVoteUntilItHasCaughtUp(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		restoreB(c)
		c.start("ab")
		c.within(5*time.Second, "the detection", func() bool { return c.group("b").Status().CatchingUp })
		time.Sleep(time.Second) // until its new identity is durable
		c.crash("ab")
		c.start("bc")
		if eventually(time.Minute, func() bool { return c.findLeader() != nil }) {
			t.Fatal("a replica without the acknowledged steps leads")
		}
		c.start("a")
		c.converge()
	})
}

func TestFollowerDetectsARestoredLeader(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(3, 0)
		old, restore := c.group("a").Status().Self, c.snapshot("a")
		c.write(5, 0)
		time.Sleep(5 * time.Second) // for a heartbeat
		restore()
		c.start("a")
		c.within(5*time.Second, "the detection", func() bool { return c.group("a").Status().Self != old })
		c.converge()
	})
}

func TestRestoredFounderFromBeforeTheGroupIsDetected(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(3, 0)
		c.converge()
		c.write(1, 0)
		old := c.group("c").Status().Self
		c.reuseIdentity = true // an empty store with the old incarnation
		c.wipe("c")
		c.start("c")
		c.within(5*time.Second, "the detection", func() bool { return c.group("c").Status().Self != old })
		c.converge()
	})
}

func TestRestartedReplicasRemainMembers(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		for range 3 {
			c.write(5, 0)
			c.crash("abc")
			c.start("abc")
		}
		c.converge()
		for _, m := range c.founders {
			if got := c.group(m.Server).Status().Self; got != m {
				t.Errorf("%v has become %v", m, got)
			}
		}
	})
}
