package consensus

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/internal/recovery"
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

// restoreCToNothing leaves all servers stopped. Only a has the last acknowledged values: c had them too, but was
// restored to a moment before the group existed.
func restoreCToNothing(c *testCluster) {
	c.start("abc")
	c.write(5, 0)
	c.converge()
	c.crash("b")
	c.write(20, 0)
	c.crashWith("a", faulty.LoseNothing())
	c.reuseIdentity = true
	c.wipe("c")
}

func TestRestoredFounderDoesNotVoteBeforeASlowPeerHasAnswered(t *testing.T) {
	for _, delay := range []time.Duration{50 * time.Millisecond, 1500 * time.Millisecond} {
		for id := range byte(3) { // the ID decides who campaigns first
			t.Run(fmt.Sprint(delay, " group ", id), func(t *testing.T) {
				inCluster(t, "abc", func(t *testing.T, c *testCluster) {
					c.id = GroupID{1, id}
					restoreCToNothing(c)
					c.net.SetDelay("a", delay)
					c.start("bca")
					c.within(time.Minute, "a leader", func() bool { return c.findLeader() != nil })
					c.net.SetDelay("a", 0)
					c.write(1, 0)
					c.converge()
				})
			})
		}
	}
}

func TestFounderWithoutStateDoesNotVoteInAGroupThatHasRun(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("ab")
		c.write(5, 0)
		c.converge()
		c.crash("ab")
		for range 2 {
			c.start("bc")
			if eventually(time.Minute, func() bool { return c.findLeader() != nil }) {
				t.Fatal("a founder without state has voted")
			}
			if from, _, lost := c.planRescue(); !lost || from != "b" {
				t.Errorf("the rescue plan says lost=%t from %q", lost, from)
			}
			c.crash("bc")
		}
		c.start("abc")
		c.converge()
	})
}

func TestFounderThatStartsASecondLateCanReplaceTheFirstLeader(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		late := c.boot("c")
		c.start("ab")
		time.Sleep(time.Second)
		c.join(late)
		c.write(1, 0)
		c.crash(c.leader().name)
		c.write(1, 0)
		c.converge()
	})
}

func TestRestoredReplicaWaitsForAServerThatIsOpeningItsReplica(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		restoreB(c)
		slow := c.boot("a")
		slow.node.Expect([]GroupID{c.id})
		c.start("bc")
		time.Sleep(20 * time.Second)
		c.join(slow)
		c.write(1, 0)
		c.converge()
	})
}

func TestServerThatNeverOpensItsReplicaDelaysTheElectionOnly(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(1, 0)
		c.crash("abc")
		stuck := c.boot("a")
		stuck.node.Expect([]GroupID{c.id})
		c.start("bc")
		c.within(time.Minute, "a leader", func() bool { return c.findLeader() != nil })
		c.join(stuck)
		c.converge()
	})
}

// The followers hear of confirmations only with heartbeats, so only the logs show what the leader had.
func TestRestoredLeaderDoesNotVoteAgainstALongerLog(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(3, 0)
		time.Sleep(5 * time.Second)
		restore := c.snapshot("a")
		c.crash("c")
		c.write(5, 0)
		c.crashWith("ab", faulty.LoseNothing())
		restore()
		c.net.SetDelay("b", 300*time.Millisecond)
		c.start("acb")
		c.write(1, 0)
		c.converge()
	})
}

func TestReplicaRestoredToWhenItWasAloneDoesNotLead(t *testing.T) {
	inCluster(t, "a", func(t *testing.T, c *testCluster) {
		c.start("a")
		c.write(3, 0)
		restore := c.snapshot("a")
		c.setMembers("abc")
		c.start("bc")
		c.converge()
		c.write(5, 0)
		restore()
		c.net.SetDelay("a", 50*time.Millisecond)
		c.start("a")
		if eventually(time.Second, func() bool { return c.server("a").submit(0) != nil }) {
			t.Error("the restored replica leads")
		}
		c.write(1, 0)
		c.converge()
	})
}

func TestReplicaRestoredToBeforeItsFirstCopyAsksBeforeItVotes(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(3, 0)
		restore := c.snapshot("c")
		c.setMembers("abc")
		c.converge()
		c.crash("b")
		c.write(5, 0)
		c.crashWith("ac", faulty.LoseNothing())
		restore()
		c.net.SetDelay("a", 300*time.Millisecond)
		c.start("bca")
		c.write(1, 0)
		c.converge()
	})
}

func (c *testCluster) planRescue() (from string, offline []string, lost bool) {
	var states []ReplicaState
	for _, s := range c.running() {
		states = append(states, s.toy.group.ReplicaState(s.node.Up))
	}
	plan := recovery.Decide(states, recovery.Operator)
	return plan.From, plan.Offline, plan.Action != recovery.None
}

func TestRescuePlanDoesNotCountAVoterThatHasBecomeANewMember(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(3, 0)
		c.converge()
		c.crash("abc")
		c.start("bc")
		if _, _, lost := c.planRescue(); lost {
			t.Error("the plan includes a group that is about to elect a leader")
		}
		c.crash("c")
		c.incarnations["c"]++
		c.start("c")
		if from, _, lost := c.planRescue(); !lost || from != "b" {
			t.Errorf("the plan says lost=%t from %q", lost, from)
		}
	})
}

func TestRestoredReplicaDoesNotFollowALeaderThatItHadSeenDeposed(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		leader, followers := c.idleLeader()
		deposed, victim, successor := c.group(leader.name), followers[0], followers[1]
		term, restore := deposed.currentPosition().term, c.snapshot(victim)
		if err := deposed.Transfer(t.Context(), successor); err != nil {
			t.Fatal(err)
		}
		c.write(1, 0)
		c.converge()
		restore()
		c.net.Cut(successor, victim)
		c.start(victim)
		time.Sleep(time.Second) // in which the deposed leader answers as a witness
		to, heartbeat := c.group(victim).Status().Self, &frame{kind: kindAppend, term: term}
		answer := deposed.ask(t.Context(), deposed.disk.Load(), to, heartbeat, callTicks)
		if answer == nil || answer.outcome == delivered {
			t.Errorf("the answer is %+v, want a refusal", answer)
		}
		c.net.HealAll()
		c.converge()
	})
}

func TestRestoredReplicaFollowsNoLeaderWhileItAwaitsAServer(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		leader, followers := c.idleLeader()
		restored, hidden := followers[0], followers[1]
		c.snapshot(restored)()
		c.net.Cut(hidden, restored)
		c.start(restored)
		follows := func() bool { return c.group(restored).Status().Leader == leader.name }
		if eventually(3500*time.Millisecond, follows) {
			t.Error("the replica follows a leader that the hidden server may have deposed")
		}
		c.within(5*time.Second, "the end of the wait", follows)
		c.net.HealAll()
		c.converge()
	})
}
