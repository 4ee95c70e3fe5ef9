package meta

import (
	"slices"
	"sync/atomic"
	"testing"
)

// counts returns a condition: a server's sum of the file streams of account A with some replicas that it does not lead.
func counts(c *Cluster, replicas int, want int64) func() bool {
	return func() bool { return c.UsageElsewhere("A").Bytes(replicas, false) == want }
}

func TestEachServerCountsTheStreamsOfTheOthersOnce(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		a, b, third := c.servers["a"], c.servers["b"], c.servers["c"]
		id := c.assigned(a.Create(t.Context(), stream("S", 3), "")).ID
		var size atomic.Int64
		size.Store(10)
		resign := b.ReportStreamBytes(id, 10, size.Load)
		c.within(2*statusInterval, "the size", counts(a.Cluster, 3, 10))
		c.soon("the leader's own sum", counts(b.Cluster, 3, 0))
		size.Store(20)
		c.within(2*statusInterval, "the new size", counts(a.Cluster, 3, 20))

		third.ReportStreamBytes(id, 30, func() int64 { return 30 })
		c.within(2*statusInterval, "the size from the successor", counts(a.Cluster, 3, 30))
		resign(25)
		pass(2 * statusInterval)
		c.soon("the size after a late resignation", counts(a.Cluster, 3, 30))
		c.soon("the former leader's sum", counts(b.Cluster, 3, 30))

		c.stop("c")
		c.restart("a")
		a = c.servers["a"]
		c.awaitMembers()
		c.soon("the size whose leader is down, after a restart", counts(a.Cluster, 3, 30))
		c.assigned(a.Delete(t.Context(), id))
		c.soon("the sum after the deletion", counts(b.Cluster, 3, 0))
	})
}

func TestRoomIsWhatTheLocalBytesLeave(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		var local atomic.Int64
		c.servers["b"].ReportLocalBytes(func() LocalBytes { return LocalBytes{File: local.Load()} })
		for _, bytes := range []int64{300, 0} {
			local.Store(bytes)
			c.servers["b"].RefreshLocalBytes()
			want := []Room{{1000, 1000}, {1000, 1000 - bytes}, {1000, 1000}}
			c.soon("the room", func() bool { return slices.Equal(c.servers["a"].Room(new(Spec)), want) })
		}
	})
}

func TestStreamOnARemovedServerNoLongerCounts(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "last")
	last := l.peers["n3"]
	l.do(request{Op: opCreate, Spec: stream("S", 1, "last")})
	l.applyUsageLocked(last, &usageReport{Led: map[ID]int64{l.Lookup("A", "S").ID: 10}})
	last.member = false
	l.recountAllLocked()
	if !counts(l.Cluster, 1, 10)() {
		t.Error("it does not count while its server is down")
	}
	_, err := l.try(func(s *step) error { return s.removeServer("n3") })
	l.recountAllLocked()
	if err != nil || !counts(l.Cluster, 1, 0)() {
		t.Errorf("it counts after the removal: %v", err)
	}
}
