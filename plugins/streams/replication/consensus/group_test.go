package consensus

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

func TestFirstFounderLeadsAndStepsReachAllReplicas(t *testing.T) {
	inCluster(t, "bac", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.within(100*time.Millisecond, "a leader", func() bool { return c.findLeader() != nil })
		if leader := c.leader(); leader.name != "b" {
			t.Errorf("%s leads, want the first founder", leader.name)
		}
		c.write(10, 0)
		c.converge()
		for _, m := range c.group("b").Status().Members {
			if !m.Current || !m.Online || !m.Voter || m.Lag != 0 || m.LastContact.IsZero() != (m.Server == "b") {
				t.Errorf("the leader reports %+v", m)
			}
		}
		m := c.server("a").toy
		m.locked(func() {
			if s := m.published; s.Leader != "b" || s.Leading || !s.Current || s.LeaderSince.IsZero() {
				t.Errorf("a follower was last told %+v", s)
			}
		})
		if err := m.group.Submit(&storage.Batch{}, nil); !errors.Is(err, ErrNotLeader) {
			t.Errorf("a follower's Submit returned %v", err)
		}
	})
}

func TestWaitingStepsShareAnEntry(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		leader := c.leader()
		before := leader.toy.group.Status().LastIndex
		var outcomes []<-chan error
		for range 500 {
			outcomes = append(outcomes, leader.submit(0))
		}
		for _, outcome := range outcomes {
			if err := <-outcome; err != nil {
				t.Fatal(err)
			}
		}
		if entries := leader.toy.group.Status().LastIndex - before; entries > smallEntryWindow+1 {
			t.Errorf("500 steps took %d entries", entries)
		}
		c.converge()
	})
}

func TestLocalWritesFollowTheirStepAndStayLocal(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		leader := c.leader()
		g := leader.toy.group
		var order []string
		note := func(name string) func(error) {
			return func(err error) {
				if err == nil {
					order = append(order, name)
				}
			}
		}
		put := func(key string) []storage.Op { return []storage.Op{putDocument([]byte(key), []byte("x"))} }
		err := errors.Join(
			g.SubmitStep(put("t/shared"), put("t/attached"), note("step")),
			g.SubmitLocal(&storage.Batch{Ops: put("t/local")}, note("local")),
			g.Submit(&storage.Batch{}, note("verdict")),
			g.Sync(t.Context()),
		)
		if want := []string{"step", "local", "verdict"}; err != nil || !slices.Equal(order, want) {
			t.Fatalf("done in order %v, %v", order, err)
		}
		c.converge()
		for _, s := range c.running() {
			documents, _ := s.toy.session.Documents(t.Context(), []byte("t/"), []byte("t0"), 10)
			if want := map[bool]int{true: 3, false: 1}[s == leader]; len(documents) != want {
				t.Errorf("%s has %d documents, want %d", s.name, len(documents), want)
			}
		}
	})
}

func TestMalformedStepIsRefusedBeforeItIsReplicated(t *testing.T) {
	inCluster(t, "a", func(t *testing.T, c *testCluster) {
		c.start("a")
		err := c.leader().toy.group.Submit(&storage.Batch{Ops: []storage.Op{{Kind: storage.Append}}}, nil)
		if !errors.Is(err, storage.ErrMalformed) {
			t.Errorf("Submit returned %v", err)
		}
		c.write(1, 0)
	})
}

func TestWaitAppliedMakesAcknowledgedStepsVisibleOnAFollower(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		c.start("ab")
		follower := c.server(c.others(c.leader().name)).toy
		for i := 1; i <= 20; i++ {
			c.write(1, 0)
			if err := follower.group.WaitApplied(t.Context()); err != nil {
				t.Fatal(err)
			}
			if values, _ := follower.stored(t.Context(), 1); len(values) != i {
				t.Fatalf("the follower has %d of %d values", len(values), i)
			}
		}
	})
}

func TestFailover(t *testing.T) {
	for name, test := range map[string]struct {
		fault func(c *testCluster, leader *testServer)
		limit time.Duration
	}{
		"killed": {func(c *testCluster, s *testServer) { c.crash(s.name) }, 100 * time.Millisecond},
		"closed": {func(_ *testCluster, s *testServer) { _ = s.toy.group.Close(context.Background()) },
			100 * time.Millisecond},
		"isolated": {func(c *testCluster, s *testServer) { c.net.Isolate(s.name) }, 2500 * time.Millisecond},
		"deaf": {func(c *testCluster, s *testServer) {
			for other := range strings.SplitSeq(c.others(s.name), "") {
				c.net.Cut(other, s.name)
			}
		}, 2500 * time.Millisecond},
		"disk fails": {func(_ *testCluster, s *testServer) {
			s.disk.Inject(faulty.Fault{Kind: faulty.Sync})
			s.submit(0)
		}, 2 * time.Second},
		"disk hangs": {func(_ *testCluster, s *testServer) {
			s.syncLag.Store(int64(time.Hour))
			s.submit(0)
		}, 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *testCluster) {
				c.start("abc")
				c.write(5, 0)
				c.converge()
				old := c.leader()
				test.fault(c, old)
				c.within(test.limit, "another leader", func() bool { s := c.findLeader(); return s != nil && s != old })
				c.write(5, 0)
				old.disk.Heal()
				old.syncLag.Store(0)
				c.net.HealAll()
				if name == "closed" {
					c.crash(old.name)
				}
				if c.server(old.name) == nil {
					c.start(old.name)
				}
				c.converge()
			})
		})
	}
}

func TestLeaderWithoutMajorityResignsAndFailsItsSteps(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(1, 0)
		leader := c.leader()
		c.net.Isolate(leader.name)
		var outcomes []<-chan error
		for range smallEntryWindow + 1 {
			outcomes = append(outcomes, leader.submit(0))
		}
		if proposed, held := <-outcomes[0], <-outcomes[smallEntryWindow]; proposed != ErrUnknown ||
			held != ErrNotLeader {
			t.Errorf("the steps ended with %v and %v", proposed, held)
		}
		c.within(time.Second, "memory rolls back", func() bool { return len(leader.toy.list()) == 1 })
		c.write(1, 0)
		c.net.HealAll()
		c.converge()
	})
}

func TestOneBrokenRouteLeavesTheLeader(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.converge()
		term := c.group("a").Status().Term
		c.net.Cut("a", "b")
		c.net.Cut("b", "a")
		time.Sleep(time.Minute)
		c.net.HealAll()
		c.write(1, 0)
		c.converge()
		if s := c.group("a").Status(); !s.Leading || s.Term != term {
			t.Errorf("the leader changed: %s", summary(s))
		}
	})
}

func TestIdleGroupIsQuiet(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(3, 0)
		c.converge()
		frames, instance := c.net.Frames(), c.group("b").instance.Load()
		time.Sleep(time.Minute)
		// At most one every two seconds to each follower, and its answer.
		const pings, heartbeats = 6 * 80, 2 * 2 * 30
		if sent := c.net.Frames() - frames; sent > pings+heartbeats+10 || c.group("b").instance.Load() != instance {
			t.Errorf("an idle minute took %d frames, or a new instance", sent)
		}
	})
}

func TestRestartedFollowerOfAnIdleGroupLearnsTheCommitIndex(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(3, 0)
		c.converge()
		c.crash("b") // the last step was applied, but not synced
		c.start("b")
		c.within(500*time.Millisecond, "convergence", func() bool { return c.disagreement() == "" })
	})
}

func TestPowerLossOnAllServersKeepsAcknowledgedSteps(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(20, 100)
		c.crash("abc")
		c.start("bc")
		c.write(1, 0)
		c.start("a")
		c.converge()
	})
}

func TestFullDiskStopsOneReplicaUntilThereIsRoom(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.converge()
		full := c.server("c")
		full.disk.Limit(full.disk.Used())
		c.write(40, 50_000)
		c.within(10*time.Second, "an error", func() bool {
			return errors.Is(full.toy.group.Status().Err, storage.ErrFull)
		})
		full.disk.Heal()
		c.converge()
	})
}

func TestBusyStoreDelaysWritesWithoutReordering(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		for _, s := range c.running() {
			s.toy.session.busy.Store(true)
		}
		c.write(50, 0)
		c.converge()
		if term := c.group("a").Status().Term; term != 2 {
			t.Errorf("the term is %d", term)
		}
	})
}

func TestReplicaWhoseStoreTakesBackDurableEntriesBecomesANewMember(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(5, 0)
		c.converge()
		g := c.group("b")
		d := g.disk.Load()
		c.server("b").toy.session.pretend.Store(true)
		c.write(5, 0)
		c.within(time.Second, "b has the entries", func() bool {
			return g.Status().Applied == c.group("a").Status().Applied
		})
		time.Sleep(time.Second)
		c.server("b").toy.session.pretend.Store(false)
		d.writer.fail(errors.New("a late sync failed"))
		c.within(time.Second, "a new identity", func() bool { return g.Status().Self != c.founders[1] })
		c.converge()
	})
}

func TestSlowServerGetsABoundedAmountOfEntries(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.converge()
		c.server("c").syncLag.Store(int64(time.Hour))
		const window, size = 80_000, 10_000
		leader := c.server("a")
		leader.node.mu.Lock()
		leader.node.peerWindow = window
		leader.node.mu.Unlock()
		for range 14 { // within one group's pipelineWindow
			if err := <-leader.submit(size); err != nil {
				t.Fatal(err)
			}
		}
		if bytes := c.group("c").Status().LogBytes; bytes < window/2 || bytes > window+2*size {
			t.Errorf("the slow server was sent %d bytes", bytes)
		}
		c.server("c").syncLag.Store(0)
		c.within(10*time.Second, "it has all", func() bool { return len(c.server("c").toy.list()) == 14 })
	})
}

func TestUnreadableFramesAreReportedOnce(t *testing.T) {
	inCluster(t, "a", func(t *testing.T, c *testCluster) {
		c.start("a")
		newer := c.net.Join("newer")
		for range 3 {
			newer.Send("a", []byte{format + 1, byte(kindPing)})
		}
		c.write(1, 0)
		c.mu.Lock()
		reports := strings.Count(c.journal.String(), "unsupported replication format 2")
		c.mu.Unlock()
		if reports != 1 || c.server("a").node.Up("newer") {
			t.Errorf("%d reports, up: %t", reports, c.server("a").node.Up("newer"))
		}
	})
}

func TestTransfer(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.converge()
		var outcomes []<-chan error
		for range 50 {
			outcomes = append(outcomes, c.server("a").submit(0))
		}
		if err := c.group("a").Transfer(t.Context(), "c"); err != nil || c.leader().name != "c" {
			t.Fatalf("Transfer returned %v, and %s leads", err, c.leader().name)
		}
		for _, outcome := range outcomes {
			if err := <-outcome; err != nil {
				t.Fatalf("a step from before the transfer failed: %v", err)
			}
		}
		if err := c.group("a").Transfer(t.Context(), ""); !errors.Is(err, ErrNotLeader) {
			t.Errorf("a follower's Transfer returned %v", err)
		}
		c.converge()
		c.crash("a")
		time.Sleep(time.Second)
		if err := c.group("c").Transfer(t.Context(), "a"); !errors.Is(err, ErrNoPeer) {
			t.Errorf("Transfer to a server that is down returned %v", err)
		}
		if err := c.group("c").Transfer(t.Context(), ""); err != nil || c.leader().name != "b" {
			t.Errorf("Transfer returned %v, and %s leads", err, c.leader().name)
		}
		c.write(1, 0)
	})
}

func TestRestartedReplicaTakesOverAsSoonAsItIsCurrent(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(1, 0)
		c.crash("c")
		c.net.Cut("b", "c") // so that c still waits for a witness
		c.start("c")
		for !c.group("c").Current() {
			time.Sleep(time.Millisecond)
		}
		time.Sleep(20 * time.Millisecond) // for its answer to reach the leader, well within a tick
		if err := c.group("a").Transfer(t.Context(), "c"); err != nil {
			t.Error(err)
		}
	})
}

func TestPeerServesRequests(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		c.start("ab")
		c.write(1, 0)
		c.converge()
		for _, s := range c.running() {
			peer, err := s.toy.group.Peer()
			if err != nil {
				t.Fatal(err)
			}
			if answer, err := peer.Fetch(t.Context(), []byte("1")); err != nil ||
				!strings.Contains(string(answer), `"Last":1`) {
				t.Errorf("Fetch returned %s, %v", answer, err)
			}
			if _, err := peer.Fetch(t.Context(), []byte("?")); err == nil ||
				!strings.Contains(err.Error(), "invalid character") {
				t.Errorf("the machine's error arrived as %v", err)
			}
		}
		c.crash("b")
		c.within(time.Second, "no peer", func() bool {
			_, err := c.group("a").Peer()
			return errors.Is(err, ErrNoPeer)
		})
	})
}

func TestDeleteRemovesTheRaftState(t *testing.T) {
	inCluster(t, "a", func(t *testing.T, c *testCluster) {
		c.start("a")
		c.write(1, 0)
		m := c.server("a").toy
		if err := m.group.Delete(t.Context()); err != nil {
			t.Fatal(err)
		}
		documents, _ := m.session.Documents(t.Context(), nil, nil, 10)
		logs, _ := m.session.Logs(t.Context(), storage.LogID{}, 10)
		if len(documents) != 0 || len(logs) != 1 || logs[0].ID != m.log || logs[0].Count != 1 {
			t.Errorf("the store has %d documents and the logs %+v", len(documents), logs)
		}
	})
}

func TestLastContactIsRecentInAnIdleGroupAndAgesWhenAMemberIsDown(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(1, 0)
		c.converge()
		age := func(at, of string) time.Duration {
			members := c.group(at).Status().Members
			i := slices.IndexFunc(members, func(m MemberStatus) bool { return m.Server == of })
			return time.Since(members[i].LastContact)
		}
		isOld := func() bool { return max(age("a", "b"), age("a", "c"), age("b", "a")) > 1100*time.Millisecond }
		if eventually(20*time.Second, isOld) {
			t.Errorf("the last contacts are %v, %v and %v old", age("a", "b"), age("a", "c"), age("b", "a"))
		}
		c.crash("c")
		c.within(3*time.Second, "an old contact", func() bool { return age("a", "c") > 2*time.Second })
	})
}
