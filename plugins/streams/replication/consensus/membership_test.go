package consensus

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

func (c *testCluster) catchUps(name string) (count, fetched int) {
	m := c.server(name).toy
	m.locked(func() { count, fetched = m.catchUps, m.fetched })
	return count, fetched
}

func TestScalingUpMovingAndScalingDown(t *testing.T) {
	inCluster(t, "a", func(t *testing.T, c *testCluster) {
		c.start("abcde")
		for _, members := range []string{"abc", "abcde", "cde", "ab", "e"} {
			c.write(25, 0)
			start := time.Now()
			c.setMembers(members)
			c.converge()
			if took := time.Since(start); took > 2*time.Second {
				t.Errorf("changing to %s took %v", members, took)
			}
		}
		c.within(time.Second, "the removal is known", func() bool { return c.group("a").Status().Removed })
	})
}

func TestDeadMemberIsReplaced(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abcd")
		c.write(30, 0)
		c.crash("a")
		c.setMembers("bcd")
		c.converge()
		c.start("a")
		c.within(5*time.Second, "the removal is known", func() bool { return c.group("a").Status().Removed })
	})
}

func TestSilentVoterStaysUntilItsReplacementVotes(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(5, 0)
		c.crash("a")
		c.setMembers("bcd")
		time.Sleep(time.Minute)
		c.start("a")
		c.write(1, 0)
		time.Sleep(5 * time.Second)
		c.crash("b")
		c.write(1, 0) // a and c are a majority
		c.start("bd")
		c.converge()
	})
}

func TestRemovedMemberCanReturnAndLead(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.setMembers("ab")
		c.within(time.Second, "the removal is known", func() bool { return c.group("c").Status().Removed })
		c.setMembers("abc")
		c.converge()
		c.net.Cut("a", "b")
		c.write(1, 0) // only a and c have it
		c.crash("a")
		c.write(1, 0)
		c.net.HealAll()
		c.start("a")
		c.converge()
	})
}

func TestVoterElectsAMemberThatItDoesNotKnowYet(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abcd")
		c.converge()
		c.crash("c")
		c.setMembers("abcd")
		c.converge()
		c.crash("b")
		c.server("a").submit(0) // d gets it, and so has the longest log
		time.Sleep(100 * time.Millisecond)
		c.crash("a")
		c.start("bc")
		c.write(1, 0)
	})
}

func TestDamagedRaftState(t *testing.T) {
	for name, test := range map[string]struct {
		damage  func(d *disk) storage.Op
		renewed bool
	}{
		"vote":     {func(d *disk) storage.Op { return putDocument(d.vote.key, []byte{format}) }, true},
		"position": {func(d *disk) storage.Op { return putDocument(d.positionKey, []byte{format}) }, true},
		"no log":   {func(d *disk) storage.Op { return storage.Op{Kind: storage.Drop, Log: d.log.id} }, true},
		"hole in the log": {func(d *disk) storage.Op {
			return storage.Op{Kind: storage.Remove, Log: d.log.id, Ranges: []storage.Range{{First: 5, Last: 5}}}
		}, true},
		"start of the log": {func(d *disk) storage.Op {
			return storage.Op{Kind: storage.TruncateBefore, Log: d.log.id, Seq: 5}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *testCluster) {
				c.start("abc")
				c.write(10, 0)
				c.converge()
				d := c.group("b").disk.Load()
				if err := d.writer.writeAndWait(test.damage(d)); err != nil {
					t.Fatal(err)
				}
				c.crash("b")
				c.start("b")
				c.converge()
				if renewed := c.group("b").Status().Self != c.founders[1]; renewed != test.renewed {
					t.Errorf("new member: %t", renewed)
				}
			})
		})
	}
}

func TestWipedServerRejoinsAsANewMember(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(50, 0)
		c.wipe("a")
		c.start("a")
		c.converge()
		if self := c.group("a").Status().Self; self == c.founders[0] {
			t.Errorf("the wiped server is still %v", self)
		}
	})
}

func TestWipedServerDoesNotVoteForAStaleReplica(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.converge()
		c.crash("c")
		c.write(5, 0)
		c.crash("a")
		c.wipe("b")
		c.start("bc")
		if eventually(time.Minute, func() bool { return c.findLeader() != nil }) {
			t.Fatal("a replica without the acknowledged steps leads")
		}
		c.start("a")
		c.converge()
	})
}

func TestStoreWithANewIncarnationKeepsItsDataForTheCopy(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(100, 0)
		c.crash("c")
		c.incarnations["c"]++
		c.start("c")
		c.converge()
		if count, fetched := c.catchUps("c"); count != 1 || fetched > 10 {
			t.Errorf("%d catch-ups fetched %d values", count, fetched)
		}
	})
}

func TestReplicaThatLeftNeverBootstrapsAgain(t *testing.T) {
	inCluster(t, "a", func(t *testing.T, c *testCluster) {
		c.start("a")
		if err := c.leader().toy.group.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.crash("a")
		c.start("a")
		if eventually(time.Minute, func() bool { return c.findLeader() != nil }) {
			t.Fatal("it founded the group again")
		}
		c.crash("a")
		c.lineage++
		c.start("a")
		c.write(1, 0)
	})
}

func TestLaterLineageDiscardsEarlierRaftState(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		c.start("ab")
		c.write(10, 0)
		c.converge()
		c.write(1, 0) // makes the ten durable
		c.crash("ab")
		c.forget(10)
		c.lineage, c.founders = 1, c.founders[:1]
		c.start("ab")
		c.write(1, 0)
		c.converge()
	})
}

func TestFollowerBehindTheLogCatchesUpWhileStepsGoOn(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.logBytes = 8 << 10
		c.start("abc")
		c.write(5, 0)
		c.crash("c")
		c.write(200, 200)
		if s := c.group("a").Status(); s.LogBytes > 2*c.logBytes || s.FirstIndex < 100 {
			t.Errorf("the log was not trimmed: %d bytes from %d", s.LogBytes, s.FirstIndex)
		}
		c.start("c")
		c.write(50, 200)
		c.converge()
		if count, _ := c.catchUps("c"); count != 1 {
			t.Errorf("%d catch-ups", count)
		}
	})
}

func TestFollowerWithinTheLogNeedsNoCopy(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(5, 0)
		c.crash("c")
		c.write(30, 200_000) // more than one append holds
		c.start("c")
		c.converge()
		if count, _ := c.catchUps("c"); count != 0 {
			t.Errorf("%d catch-ups", count)
		}
		c.within(5*time.Second, "the logs are trimmed", func() bool {
			return c.group("a").Status().LogBytes < 2*trimSlack && c.group("b").Status().LogBytes < 2*trimSlack
		})
	})
}

func TestLateFounderNeedsNoCopy(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("ab")
		c.write(5, 0)
		c.crash("ab") // so that no instance started at the founding state
		c.start("ab")
		c.leader()
		c.start("c")
		c.converge()
		if count, _ := c.catchUps("c"); count != 0 {
			t.Errorf("%d catch-ups", count)
		}
	})
}

func TestInterruptedCatchUpResumes(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(200, 0)
		joiner := c.server("c").toy
		joiner.locked(func() { joiner.onFetch = func() { time.Sleep(100 * time.Millisecond) } })
		c.setMembers("abc")
		c.within(5*time.Second, "half of the copy", func() bool { return len(joiner.list()) >= 100 })
		if s := joiner.group.Status(); !s.CatchingUp || s.Current ||
			!errors.Is(joiner.group.Rescue(t.Context()), ErrIncomplete) {
			t.Errorf("during the copy: %s", summary(s))
		}
		c.crash("c")
		c.start("c")
		c.converge()
		if _, fetched := c.catchUps("c"); fetched > 120 {
			t.Errorf("the second attempt fetched %d of 200 values", fetched)
		}
	})
}

func TestReplicaThatCannotFollowCatchesUpAnew(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(30, 0)
		m := c.server("b").toy
		m.locked(func() { m.refuse = true })
		c.write(5, 0)
		c.converge()
		if count, fetched := c.catchUps("b"); count != 1 || fetched < 30 {
			t.Errorf("%d catch-ups fetched %d values", count, fetched)
		}
	})
}

func TestResyncOnTheLeaderHandsOver(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(30, 0)
		c.group("a").Resync()
		c.within(time.Second, "another leader", func() bool { s := c.findLeader(); return s != nil && s.name != "a" })
		c.converge()
	})
}

func TestIncompleteVoterWithTheLongestLogCopiesFromAFollower(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(5, 0)
		c.converge()
		c.net.Cut("a", "c")
		c.write(5, 0)
		c.crash("a")
		c.group("b").Resync()
		c.net.HealAll()
		c.write(1, 0)
		c.start("a")
		c.converge()
	})
}

func TestLogsOfOneStoreShareABudget(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		const budget, groups = 64 << 10, 4
		var toys []*toy
		for _, name := range []string{"a", "b"} { // c stays down, so the logs are kept for it
			s := c.boot(name)
			defer s.store.Close(t.Context())
			defer s.node.Close()
			s.node.storeLogBytes = budget
			for i := range groups {
				m := s.open(GroupID{byte(10 + i)}, c.founders)
				m.group.Start()
				toys = append(toys, m)
			}
		}
		c.within(10*time.Second, "all leaders", func() bool {
			return !slices.ContainsFunc(toys[:groups], func(m *toy) bool { return !m.group.Status().Leading })
		})
		for i := range 200 {
			done := make(chan error, 1)
			if !toys[i%groups].append("v "+strings.Repeat("x", 1000), func(_ uint64, err error) { done <- err }) ||
				<-done != nil {
				t.Fatal("a step failed")
			}
		}
		time.Sleep(5 * time.Second)
		var total int64
		for _, m := range toys[:groups] {
			total += m.group.Status().LogBytes
		}
		if total < budget/2 || total > budget*5/4 {
			t.Errorf("the logs take %d bytes, and the budget is %d", total, budget)
		}
	})
}

func TestSecureEraseReachesTheRaftLog(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		g, log, secret := c.leader().toy.group, storage.LogID{9}, []byte("the secret payload")
		for _, op := range []storage.Op{
			{Kind: storage.Create, Log: log},
			{Kind: storage.Append, Log: log, Records: []storage.Record{{Seq: 1, Payload: []byte("other")}}},
			{Kind: storage.Append, Log: log, Records: []storage.Record{{Seq: 2, Payload: secret}}},
			{Kind: storage.Remove, Log: log, Ranges: []storage.Range{{First: 2, Last: 2}}, Erase: true},
		} {
			if err := g.SubmitStep([]storage.Op{op}, nil, nil); err != nil {
				t.Fatal(err)
			}
		}
		holdsSecret := func(s *testServer) (found bool) {
			_ = storage.EachRecord(t.Context(), s.toy.session, s.toy.group.disk.Load().log.id, storage.Range{First: 1},
				func(page []storage.Record) error {
					found = found || slices.ContainsFunc(page, func(r storage.Record) bool {
						return bytes.Contains(r.Payload, secret)
					})
					return nil
				})
			return found
		}
		for _, s := range c.running() {
			c.within(5*time.Second, "an erase of the Raft log", func() bool {
				return s.toy.session.erasedRaftLog.Load() && !holdsSecret(s)
			})
		}
		c.write(1, 0)
		c.converge()
	})
}

func TestRescueRestartsTheGroupFromOneReplica(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(10, 0)
		c.converge()
		c.crash("c") // the tenth step is in its log, but its commit is not known after the restart
		c.write(5, 0)
		c.crash("ab")
		c.start("c")
		if err := c.group("c").Rescue(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.forget(10)
		c.write(8, 0)
		c.start("a") // with other values for the same sequences
		c.within(5*time.Second, "a rejoins", func() bool { return len(c.group("c").Status().Members) == 2 })
		c.start("b")
		c.converge()
		if n := len(c.server("a").toy.list()); n != 18 {
			t.Errorf("the group has %d values", n)
		}
	})
}

func TestGroupRestartsItselfWhenMostMembersHaveNewIncarnations(t *testing.T) {
	for name, test := range map[string]struct {
		wiped, unsynced string
		kept            int
	}{
		"two wiped":       {"ab", "", 20},
		"all unsynced":    {"", "abc", 20},
		"wiped, unsynced": {"ac", "b", 20},
		"all wiped":       {"abc", "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *testCluster) {
				c.holders = c.wanted
				c.start("abc")
				c.write(20, 0)
				c.converge()
				c.crash(test.wiped + test.unsynced)
				for name := range strings.SplitSeq(test.wiped, "") {
					delete(c.disks, name)
				}
				for name := range strings.SplitSeq(test.unsynced, "") {
					c.incarnations[name]++
				}
				c.forget(test.kept)
				c.start(test.wiped + test.unsynced)
				c.within(5*time.Second, "a leader", func() bool { return c.findLeader() != nil })
				c.write(1, 0)
				c.converge()
			})
		})
	}
}

func TestRescuePrefersDataWithoutRaftStateToAnEmptyReplica(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.holders = c.wanted
		c.start("abc")
		c.write(5, 0)
		c.converge()
		d := c.group("c").disk.Load()
		if err := d.writer.writeAndWait(putDocument(d.positionKey, []byte{format})); err != nil {
			t.Fatal(err)
		}
		c.crash("c")
		c.wipe("ab")
		c.start("abc")
		c.converge()
	})
}

func TestGroupDoesNotRestartItselfWhileAHolderIsDown(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.holders = c.wanted
		c.start("abc")
		c.write(5, 0)
		c.converge()
		c.crash("c")
		c.wipe("ab")
		c.start("ab")
		if eventually(time.Minute, func() bool { return c.findLeader() != nil }) {
			t.Fatal("empty replicas restarted the group")
		}
		c.start("c")
		c.converge()
	})
}
