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

func TestStreamsOfAnOlderServerCountOnce(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "old")
	other, older := l.peers["n2"], l.peers["n3"]
	l.peers["n1"].StreamUsage = true
	other.StreamUsage = true
	l.do(request{Op: opCreate, Spec: stream("S", 3)})
	l.do(request{Op: opCreate, Spec: stream("ONE", 1, "old")})
	id := l.Lookup("A", "S").ID
	expect := func(when string, replicated, single int64) {
		t.Helper()
		l.recountAllLocked()
		if usage := l.UsageElsewhere("A"); usage.Bytes(3, false) != replicated || usage.Bytes(1, false) != single {
			t.Errorf("%s: R3 has %d bytes, and R1 has %d", when, usage.Bytes(3, false), usage.Bytes(1, false))
		}
	}
	l.applyUsageLocked(other, &usageReport{Led: map[ID]int64{id: 10}})
	expect("at first", 10, 0)

	l.applyUsageLocked(other, &usageReport{Resigned: map[ID]int64{id: 10}})
	l.applySumsLocked(older, []usageSum{{Account: "A", Tier: "R3", File: 11}, {Account: "A", Tier: "R1", File: 5}})
	expect("when the older server leads", 11, 5)

	older.member = false
	other.member = false
	expect("without a majority", 11, 5)

	other.member = true
	l.applyUsageLocked(other, &usageReport{Led: map[ID]int64{id: 12}})
	expect("after a failover", 12, 5)

	l.ReportStreamBytes(id, 13, nil)
	if got, want := string(l.ledSumsLocked()), `[{"account":"A","tier":"R3","file":13}]`; got != want {
		t.Errorf("an older server gets %s, want %s", got, want)
	}

	older.member = true
	older.StreamUsage = true
	l.applyUsageLocked(older, &usageReport{Full: true, Led: map[ID]int64{l.Lookup("A", "ONE").ID: 6}})
	expect("after its upgrade", 0, 6)
}

func TestOlderServerThatReturnsDoesNotCountItsFormerStreams(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "old")
	other, older := l.peers["n2"], l.peers["n3"]
	other.StreamUsage = true
	l.do(request{Op: opCreate, Spec: stream("S", 3)})
	l.do(request{Op: opCreate, Spec: stream("ONE", 1, "old")})
	expect := func(when string, replicated, single int64) {
		t.Helper()
		l.recountAllLocked()
		if usage := l.UsageElsewhere("A"); usage.Bytes(3, false) != replicated || usage.Bytes(1, false) != single {
			t.Errorf("%s: R3 has %d bytes, and R1 has %d", when, usage.Bytes(3, false), usage.Bytes(1, false))
		}
	}
	l.applySumsLocked(older, []usageSum{{Account: "A", Tier: "R3", File: 11}, {Account: "A", Tier: "R1", File: 5}})
	l.setMemberLocked(older, false)
	l.applyUsageLocked(other, &usageReport{Led: map[ID]int64{l.Lookup("A", "S").ID: 12}})
	l.setMemberLocked(older, true)
	expect("before its first report", 12, 5)

	l.applyUsageLocked(other, &usageReport{Resigned: map[ID]int64{l.Lookup("A", "S").ID: 12}})
	l.applySumsLocked(older, []usageSum{{Account: "A", Tier: "R3", File: 13}, {Account: "A", Tier: "R1", File: 6}})
	expect("when it leads again", 13, 6)
}

func TestStreamOnARemovedServerNoLongerCounts(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "last")
	last := l.peers["n3"]
	last.StreamUsage = true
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
