package meta

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

func TestRunningServerThatIsRemovedStaysOutUntilItsNextStart(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		ctx, a, removed := t.Context(), c.servers["a"], c.servers["c"]
		single := c.assigned(a.Create(ctx, stream("SINGLE", 1, "c"), "")).ID
		c.assigned(a.Create(ctx, stream("OTHER", 1, "b"), ""))
		wide := c.assigned(a.Create(ctx, stream("WIDE", 3), "")).ID
		c.check(removed.Barrier(ctx))
		c.check(removed.RemoveServer(ctx, "c"))
		c.soon("the removal", func() bool { return removed.Removed() && len(a.Get(wide).Members) == 2 })
		pass(3 * time.Second)
		if a.online() != "ab" || len(a.Status().Members) != 2 || !a.HasRemoved("c") || a.HasRemoved("b") ||
			a.HasRemoved("nobody") || a.RemovedServers() != 1 || sorted(a.RemovedWithStreams()) != "c" {
			t.Errorf("a sees %q, in the group %+v", a.online(), a.Status().Members)
		}
		if removed.Current() || removed.Leader() != "" || removed.Returning() || where(a.Get(single)) != "c" {
			t.Errorf("c follows %q, and its stream is on %s", removed.Leader(), where(a.Get(single)))
		}
		c.logged(1, "A server was removed")
		c.logged(1, "A stream stays offline")
		c.stop("c")
		pass(time.Second)
		if others, unanswered := a.Others(); sorted(others) != "b" || unanswered != 0 {
			t.Errorf("a knows of %v and %d routes", others, unanswered)
		}

		c.start("c")
		returned := c.servers["c"]
		if !returned.Returning() {
			t.Error("it does not know that it returns")
		}
		c.awaitMembers()
		if returned.Removed() || returned.Returning() || a.HasRemoved("c") || len(a.Get(wide).Members) != 3 {
			t.Errorf("after its return, the stream is on %s", where(a.Get(wide)))
		}
	})
}

func TestEvacuatedServerGetsItsReplicaBackAfterItsRemoval(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		ctx, a := t.Context(), c.servers["a"]
		id := c.assigned(a.Create(ctx, stream("S", 3), "")).ID
		c.check(a.EvacuateServer(ctx, "c"))
		pass(2 * repairInterval)
		if got := sorted(a.Get(id).Members); got != "a b" {
			t.Errorf("after the evacuation, the stream is on %s", got)
		}
		c.check(a.RemoveServer(ctx, "c"))
		c.stop("c")
		pass(time.Second)
		c.start("c")
		c.awaitMembers()
		c.soon("the third replica", func() bool { return len(a.Get(id).Members) == 3 })
	})
}

func TestServerThatIsRemovedWhileCutOffLearnsItFromTheOthers(t *testing.T) {
	t.Parallel()
	for name, hasJoined := range map[string]bool{"after its first barrier": true, "before it": false} {
		t.Run(name, func(t *testing.T) {
			inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
				a, removed := c.servers["a"], c.servers["c"]
				if hasJoined {
					c.check(removed.Barrier(t.Context()))
				}
				c.routes.Isolate("c")
				c.within(20*time.Second, "the outage", func() bool { return a.online() == "ab" })
				c.check(a.RemoveServer(t.Context(), "c"))
				pass(time.Second)
				c.routes.HealAll()
				c.within(5*time.Second, "the news", removed.Removed)
				if !a.HasRemoved("c") || c.servers["b"].Removed() {
					t.Errorf("a sees %q", a.online())
				}
			})
		})
	}
}

func TestOnlyNewsOfARemovalSinceItsReturnBarsAServer(t *testing.T) {
	t.Parallel()
	const joinedAt = 10
	for _, test := range []struct {
		name                  string
		told                  status
		stranger, startingNow bool
		hasLeader, want       bool
	}{
		{name: "a later removal", told: status{Barred: 1, BarredAt: joinedAt + 1}, hasLeader: true, want: true},
		{name: "one that it has returned from", told: status{Barred: 1, BarredAt: joinedAt}},
		{name: "of another volume", told: status{Barred: 2, BarredAt: joinedAt + 1}},
		{name: "told by a stranger", told: status{Barred: 1, BarredAt: joinedAt + 1}, stranger: true},
		{name: "by an earlier release", told: status{Barred: 1}, want: true},
		{name: "which a leader contradicts", told: status{Barred: 1}, hasLeader: true},
		{name: "which may be from before the start", told: status{Barred: 1}, startingNow: true},
	} {
		l := newLeader(t, "", "")
		l.joinedAt = joinedAt
		l.peers["n2"] = &peer{status: test.told, member: !test.stranger}
		if test.startingNow {
			l.peers["n1"].Start = 7
		}
		got := l.barredByLocked(l.peers["n2"], test.hasLeader)
		if got != test.want || l.Returning() != test.startingNow {
			t.Errorf("%s: barred is %v, and returning %v", test.name, got, l.Returning())
		}
	}
}

func TestStreamOfADeadServerRestartsEmptyOnceThatIsRemoved(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		ctx, a := t.Context(), c.servers["a"]
		id := c.assigned(c.servers["c"].Adopt(ctx, stream("S", 1), ID{1}, time.Now())).ID
		c.stop("c")
		c.awaitMembers()
		c.check(a.RemoveServer(ctx, "c"))
		c.soon("the restart", func() bool { return a.Get(id).Restarting })
		c.logged(1, "A stream restarts empty")
		c.logged(0, "A stream stays offline")
		c.check(c.servers[a.Get(id).Members[0]].SettleRestart(ctx, id))
		pass(10 * time.Millisecond)
		if got := a.Get(id); got.Restarting || !got.AwaitsRestartOn("c") || len(a.RemovedWithStreams()) > 0 {
			t.Errorf("after the restart: %+v", got)
		}
	})
}

func TestRemovalNeedsAMajorityOfTheRemainingVotersOnline(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name                        string
		offline, observers, removed []string
		want                        error
	}{
		{name: "three of four", offline: []string{"n4", "n5"}},
		{name: "two of four", offline: []string{"n3", "n4"}, want: ErrNoMajority},
		{name: "two of three and an observer", offline: []string{"n3", "n4"}, observers: []string{"n4"}},
		{name: "an observer is no help", offline: []string{"n2", "n3"}, observers: []string{"n4"}, want: ErrNoMajority},
		{name: "two of three and a removed server", offline: []string{"n3", "n4"}, removed: []string{"n4"}},
		{name: "the last voter", observers: []string{"n1", "n2", "n3", "n4"}, want: ErrNoMajority},
		{name: "twice", removed: []string{"n5"}, want: ErrUnknownServer},
	} {
		l := newLeader(t, "", "", "", "", "")
		for _, name := range test.observers {
			l.change(name, func(s *ServerInfo) { s.Observer = true })
		}
		l.remove(test.removed...)
		l.setOnline(false, test.offline...)
		if _, err := l.request("n1", request{Op: opRemoveServer, Name: "n5"}); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", test.name, err, test.want)
		}
	}
}

// remove removes servers, and makes the repairs that follow.
func (l *leader) remove(servers ...string) {
	l.t.Helper()
	for _, name := range servers {
		l.do(request{Op: opRemoveServer, Name: name})
	}
	l.must((*step).replaceRemoved)
	l.must((*step).restartLost)
}

func TestOnlyCopyIsGivenUpByRemovingItsServerWhileThatIsOffline(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "")
	id := l.streamOn("S", "n3").ID
	l.remove("n3")
	l.refuses(request{Op: opRemoveServer, Name: "n3"}, ErrUnknownServer)
	l.setOnline(false, "n3")
	l.remove()
	l.expect(id, "n3")

	l.do(request{Op: opRemoveServer, Name: "n3"})
	l.refuses(request{Op: opRemoveServer, Name: "n3"}, ErrUnknownServer)
	l.setOnline(true, "n3")
	l.remove()
	l.expect(id, "n3")
	l.setOnline(false, "n3")
	l.remove()
	l.expect(id, "n1")
}

func TestServerWithoutAnOnlyCopyCannotBeRemovedAgain(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "")
	l.streamOn("PAIR", "n2 n3")
	l.do(request{Op: opDelete, ID: l.streamOn("DELETED", "n3").ID})
	shrinking := l.streamOn("SHRINKING", "n2 n3").ID
	l.do(request{Op: opUpdate, ID: shrinking, Spec: stream("SHRINKING", 1), Name: "n3"})
	l.streamOn("ELSEWHERE", "n1")
	l.do(request{Op: opRemoveServer, Name: "n3"})
	l.setOnline(false, "n3")
	l.refuses(request{Op: opRemoveServer, Name: "n3"}, ErrUnknownServer)
}

func TestRestartedStreamStartsAloneAndAvoidsItsAbandonedCopies(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "", "", "").withStores(map[string][]string{"n1": {"b"}, "n4": {"b"}, "n5": {"b"}})
	id := l.streamOn("S", "n3 n4").ID
	l.converge(l.do(request{Op: opReplacePeer, ID: id, Name: "n4"}))
	l.converge(l.do(request{Op: opPlace, ID: id, Spec: stream("S", 2), List: []string{"n4", "n5"}}))
	l.release(id)
	l.do(request{Op: opUpdate, ID: id, Spec: inStore(stream("S", 2), "b")})
	l.do(request{Op: opUpdate, ID: id, Spec: inStore(stream("S", 1), "b"), Name: "n4"})
	before := l.do(request{Op: opUpdate, ID: id, Spec: inStore(stream("S", 2), "b")})
	l.setOnline(false, "n4", "n5")
	l.do(request{Op: opRemoveServer, Name: "n4"})
	l.remove("n5")

	a := l.expect(id, "n1")
	founder := consensus.Member{Server: "n1", Incarnation: 10}
	if !a.Restarting || a.Lineage != before.Lineage+1 || a.BootstrapFor(founder) == nil || a.Origin() != "n1" ||
		a.StoreMove != nil || len(a.Retired) > 0 || sorted(a.Abandoned) != "n4 n5" || l.state.disowns("n4", id, 0) {
		t.Fatalf("after the restart: %+v", a)
	}
	l.setOnline(true, "n4")
	l.change("n4", func(s *ServerInfo) { s.Incarnation++ })
	settle := func(server string) {
		t.Helper()
		if _, err := l.request(server, request{Op: opSettleRestart, ID: id}); err != nil {
			t.Fatal(err)
		}
		l.remove()
	}
	settle("n2")
	if l.Get(id).Revision != a.Revision {
		t.Error("an unrelated server has settled the restart")
	}
	settle("n5")
	if a = l.expect(id, "n1"); !a.Restarting || a.AwaitsRestartOn("n5") || !a.AwaitsRestartOn("n1") {
		t.Errorf("after a former holder has settled: %+v", a)
	}
	settle("n1")
	l.expect(id, "n1")
	_, err := l.request("n1", request{Op: opUpdate, ID: id, Spec: inStore(stream("S", 3), "b")})
	wantText(t, err, "keeps the copy from before its removal")
	settle("n4")
	l.expect(id, "n1 n4, scaling")
}

func TestRestartedStreamGetsItsOtherReplicasOnlyAfterItHasStarted(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "", "", "")
	id := l.streamOn("S", "n4 n5").ID
	l.setOnline(false, "n4", "n5")
	l.do(request{Op: opRemoveServer, Name: "n4"})
	l.remove("n5")
	l.remove()
	l.expect(id, "n1")
	l.do(request{Op: opSettleRestart, ID: id})
	l.do(request{Op: opSettleRestart, ID: ID{1}})
	l.remove()
	l.expect(id, "n1 n2, scaling")
	if a := l.do(request{Op: opDelete, ID: id}); a.AwaitsRestartOn("n4") {
		t.Error("a deleted stream awaits a former holder")
	}
}

func TestStreamStaysAssignedToItsDeadServerIfNoOtherIsSuitable(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "ssd")
	id := l.do(request{Op: opCreate, Spec: stream("S", 1, "ssd")}).ID
	l.setOnline(false, "n3")
	l.remove("n3")
	l.expect(id, "n3")
	l.change("n2", func(s *ServerInfo) { s.Tags = []string{"ssd"} })
	l.remove()
	l.expect(id, "n2")
}

func TestReplacementsOfARemovedServerAreSpreadOverTheOthers(t *testing.T) {
	t.Parallel()
	for _, servers := range []string{"n5", "n1 n5"} {
		l := newLeader(t, "", "", "", "", "")
		for _, name := range letters("ABCDEFGHIJKLMNOP") {
			l.streamOn(name, servers)
		}
		l.setOnline(false, "n5")
		l.remove("n5")
		var counts []int
		for _, name := range []string{"n2", "n3", "n4"} {
			counts = append(counts, l.state.loads[name].streams)
		}
		if slices.Min(counts) < maxStepPlaced || l.state.loads["n5"] != (load{}) {
			t.Errorf("from %q, the others got %v streams", servers, counts)
		}
	}
}

func TestEvacuationKeepsAStreamWithoutAnotherServerAndRefillsLater(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "a", "a only", "")
	only := l.do(request{Op: opCreate, Spec: stream("ONLY", 1, "only")}).ID
	pair := l.do(request{Op: opCreate, Spec: stream("PAIR", 2, "a")}).ID
	elsewhere := l.streamOn("ELSEWHERE", "n3")
	l.must(func(s *step) error { return s.evacuate("n2") })
	l.expect(only, "n2")
	l.expect(pair, "n1, scaling, leaving n2")
	l.change("n3", func(s *ServerInfo) { s.Tags = []string{"a"} })
	l.remove()
	if a := l.expect(pair, "n1 n3, scaling, leaving n2"); a.Evacuated != "" {
		t.Errorf("%q is still kept out", a.Evacuated)
	}
	if l.Get(elsewhere.ID).Revision != elsewhere.Revision {
		t.Error("a stream on another server has changed")
	}
}
