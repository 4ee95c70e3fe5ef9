package meta

import (
	"strings"
	"testing"
	"time"
)

// newSharingLeader has the local store "lite" on two servers, and the shared stores "db" and "db2" on n1.
func newSharingLeader(t *testing.T) *leader {
	l := newLeader(t, "one", "two").withStores(map[string][]string{"n1": {"lite"}, "n2": {"lite"}})
	l.change("n1", func(s *ServerInfo) { s.SharedStores = []string{"db", "db2"} })
	l.must(func(s *step) error { return s.assignStores(s.now) })
	l.open("db")
	l.open("db2")
	return l
}

func (l *leader) open(store string) {
	opened := l.Owner(store)
	opened.DataID = "x"
	l.do(request{Op: opConfirmStore, Opened: opened})
}

func (l *leader) takeTurn(a *Assignment) *Assignment {
	next := *a.StoreMove
	next.Turn = "n1"
	return l.do(request{Op: opStoreMove, ID: a.ID, Revision: a.Revision, StoreMove: &next})
}

func switchOf(a *Assignment, held Ownership) request {
	return request{Op: opSwitchStore, ID: a.ID, Revision: a.Revision, Opened: held}
}

func TestStreamEntersASharedStoreOnItsOwner(t *testing.T) {
	t.Parallel()
	l := newSharingLeader(t)
	a := l.do(request{Op: opCreate, Spec: stream("S", 1, "two")})
	a = l.do(request{Op: opUpdate, ID: a.ID, Spec: inStore(a.Spec, "db")})
	if !l.HasMovedShared() || a.SharedStore != "" || sorted(a.Members) != "n1" || sorted(a.Leaving) != "n2" {
		t.Fatalf("got %+v", a)
	}
	l.refuses(switchOf(l.takeTurn(a), l.Owner("db")), ErrConflict)
	early := l.do(request{Op: opConverged, ID: a.ID, List: a.Members, Revision: l.Get(a.ID).Revision})
	l.refuses(request{Op: opReplacePeer, ID: a.ID, Name: "n1"}, ErrSharedStore)
	l.refuses(request{Op: opUpdate, ID: a.ID, Spec: inStore(stream("S", 2), "db")}, ErrSharedStore)

	held := l.Owner("db")
	a = l.takeTurn(early)
	l.refuses(switchOf(early, held), ErrConflict)
	l.open("db") // as after a restart
	l.refuses(switchOf(a, held), ErrConflict)
	if a = l.do(switchOf(a, l.Owner("db"))); a.SharedStore != "db" || a.StoreMove != nil {
		t.Errorf("got %+v", a)
	}
}

func TestCancelledMoveLeavesAStreamOnItsSideOfASharedStore(t *testing.T) {
	t.Parallel()
	l := newSharingLeader(t)
	l.change("n1", func(s *ServerInfo) { s.File.Shared = "db" })
	for from, to := range map[string]string{"lite": "db", "": "lite"} {
		created := l.do(request{Op: opCreate, Spec: inStore(stream("S"+from, 1, "one"), from)})
		moving := l.takeTurn(l.do(request{Op: opRedirect, ID: created.ID, Revision: created.Revision, Name: to}))
		a := l.do(request{Op: opCancelChange, ID: created.ID, Spec: Spec{Store: moving.FormerStore()}})
		if a.MovesShared() || a.SharedStore != created.SharedStore || a.Store != from {
			t.Errorf("got %+v", a)
		}
		l.refuses(switchOf(moving, l.Owner("db")), ErrConflict)
	}
}

func TestSharedMovesThatAreRefused(t *testing.T) {
	t.Parallel()
	l := newSharingLeader(t)
	replicated := l.do(request{Op: opCreate, Spec: stream("R", 2)})
	l.refuses(request{Op: opUpdate, ID: replicated.ID, Spec: inStore(replicated.Spec, "db")}, ErrSharedStore)
	shared := l.do(request{Op: opCreate, Spec: inStore(stream("S", 1), "db")})
	l.refuses(request{Op: opUpdate, ID: shared.ID, Spec: inStore(shared.Spec, "db2")}, ErrSharedStore)
	l.refuses(request{Op: opUpdate, ID: shared.ID, Spec: inStore(stream("S", 2), "lite")}, ErrSharedStore)
}

// changeOwner takes the store "db" from n1, and gives it to n2 in cluster B.
func (l *leader) changeOwner() {
	l.change("n1", func(s *ServerInfo) { s.SharedStores = []string{"db2"} })
	l.change("n2", func(s *ServerInfo) { s.SharedStores, s.Cluster = []string{"db"}, "B" })
	l.must(func(s *step) error { return s.assignStores(s.now) })
	l.must((*step).followStores)
}

func TestStreamsAndTheirDeletionsFollowTheOwnerOfASharedStore(t *testing.T) {
	t.Parallel()
	l := newSharingLeader(t)
	create := func(name, store string) *Assignment {
		return l.do(request{Op: opCreate, Spec: inStore(stream(name, 1, "one"), store)})
	}
	plain, untouched := create("PLAIN", "db"), create("UNTOUCHED", "db2")
	deleted := l.do(request{Op: opDelete, ID: create("DELETED", "db").ID})
	leaving := l.takeTurn(l.do(request{Op: opUpdate, ID: create("LEAVING", "db").ID, Spec: stream("LEAVING", 1)}))
	entering := l.takeTurn(l.do(request{
		Op: opUpdate, ID: create("ENTERING", "").ID, Spec: inStore(stream("ENTERING", 1), "db"),
	}))
	l.changeOwner()

	if a := l.expect(plain.ID, "n2"); a.Cluster != "B" || a.Origin() != "n2" || l.state.disowns("n1", a.ID, 0) {
		t.Errorf("a stream in the store: %+v", a)
	}
	if a := l.Get(deleted.ID); a.Role("n2") != Obsolete || a.Role("n1") != Unrelated {
		t.Errorf("a deleted stream: %+v", a)
	}
	if a := l.expect(leaving.ID, "n2"); a.StoreMove.Turn != "" || !l.state.disowns("n1", a.ID, 0) {
		t.Errorf("a stream that leaves the store: %+v", a)
	}
	if a := l.expect(entering.ID, "n2, moving, leaving n1"); a.StoreMove.Turn != "" || a.Cluster != "B" {
		t.Errorf("a stream that enters the store: %+v", a)
	}
	if l.Get(untouched.ID).Revision != untouched.Revision {
		t.Error("a stream in another store has changed")
	}
}

func TestNewOwnerOfASharedStoreInheritsNoFailureOfAMove(t *testing.T) {
	t.Parallel()
	for from, to := range map[string]string{"lite": "db", "db": "lite"} {
		l := newSharingLeader(t)
		a := l.do(request{Op: opCreate, Spec: inStore(stream("S", 1, "one"), from)})
		a = l.takeTurn(l.do(request{Op: opUpdate, ID: a.ID, Spec: inStore(a.Spec, to)}))
		failed := *a.StoreMove
		failed.Failure = "the disk is full"
		a = l.do(request{Op: opStoreMove, ID: a.ID, Revision: a.Revision, StoreMove: &failed})
		if a.StoreMove.Failure != failed.Failure {
			t.Fatalf("from %s to %s, the failure is not recorded: %+v", from, to, a.StoreMove)
		}
		l.changeOwner()
		if move := l.Get(a.ID).StoreMove; move == nil || move.Failure != "" {
			t.Errorf("from %s to %s, the new owner has the move %+v", from, to, move)
		}
	}
}

func TestStreamGoesToTheOwnerOfItsNewStoreAfterTheChangeInProgress(t *testing.T) {
	t.Parallel()
	l := newSharingLeader(t)
	id := l.streamOn("S", "n1 n2").ID
	l.do(request{Op: opUpdate, ID: id, Spec: stream("S", 1), Name: "n2"})
	l.do(request{Op: opUpdate, ID: id, Spec: inStore(stream("S", 1), "db")})
	l.must((*step).followStores)
	l.converge(l.expect(id, "n2, scaling, leaving n1"))
	l.expect(id, "n1, moving, leaving n2")
}

func TestStreamWaitsToEnterASharedStoreWhileItsOnlyCopyIsOffline(t *testing.T) {
	t.Parallel()
	l := newSharingLeader(t)
	id := l.streamOn("S", "n2").ID
	l.setOnline(false, "n2")
	l.do(request{Op: opUpdate, ID: id, Spec: inStore(stream("S", 1), "db")})
	l.expect(id, "n2")
	l.refuses(request{Op: opPlace, ID: id, Spec: stream("S", 1)}, ErrSharedStore)

	l.remove("n2")
	if a := l.expect(id, "n1"); !a.Restarting || !a.EntersSharedStore() || a.SharedStore != "" {
		t.Errorf("after the removal of its server: %+v", a)
	}
}

func TestOnlyTheOwnerInItsTurnSwitchesAStreamOutOfASharedStore(t *testing.T) {
	t.Parallel()
	l := newSharingLeader(t)
	a := l.do(request{Op: opCreate, Spec: inStore(stream("S", 1), "db")})
	l.refuses(switchOf(a, l.Owner("db")), ErrConflict)
	a = l.do(request{Op: opUpdate, ID: a.ID, Spec: inStore(a.Spec, "lite")})
	l.refuses(switchOf(a, l.Owner("db")), ErrConflict)
	a = l.takeTurn(a)
	l.refuses(switchOf(a, l.Owner("db2")), ErrConflict)
	a = l.do(switchOf(a, l.Owner("db")))
	if a.SharedStore != "" || a.StoreMove != nil || a.Founders[0].Incarnation != 10 || len(a.Released) > 0 {
		t.Errorf("got %+v", a)
	}

	a = l.takeTurn(l.do(request{Op: opUpdate, ID: a.ID, Spec: inStore(a.Spec, "db")}))
	l.do(switchOf(a, l.Owner("db")))
	l.changeOwner()
	if !l.state.disowns("n1", a.ID, 0) {
		t.Error("the local copy from before the switch would be kept")
	}
}

func TestStreamInASharedStoreStaysWithItsOwner(t *testing.T) {
	t.Parallel()
	l := newSharingLeader(t)
	a := l.do(request{Op: opCreate, Spec: inStore(stream("S", 1, "two"), "db")})
	l.expect(a.ID, "n1")
	l.refuses(request{Op: opReplacePeer, ID: a.ID, Name: "n1"}, ErrSharedStore)
	l.refuses(request{Op: opPlace, ID: a.ID, Spec: a.Spec}, ErrSharedStore)
	l.refuses(request{Op: opUpdate, ID: a.ID, Spec: inStore(stream("S", 1, "one"), "db")}, ErrSharedStore)
	if _, err := l.request("n1", request{Op: opUpdate, ID: a.ID, Spec: inStore(a.Spec, "unknown")}); err == nil {
		t.Error("it leaves for a store that its owner lacks")
	}
	l.must(func(s *step) error { return s.evacuate("n1") })
	l.setOnline(false, "n1")
	l.refuses(request{Op: opCreate, Spec: inStore(stream("T", 1), "db")}, ErrStoreUnavailable)
	l.remove("n1")
	if l.Get(a.ID).Revision != a.Revision {
		t.Errorf("after the removal of its owner: %+v", l.Get(a.ID))
	}
}

func TestOwnerWithoutALocalStoreReceivesNoStream(t *testing.T) {
	t.Parallel()
	l := newSharingLeader(t)
	usual := l.streamOn("USUAL", "n2")
	named := l.do(request{Op: opCreate, Spec: inStore(stream("NAMED", 1, "two"), "lite")})
	l.change("n1", func(s *ServerInfo) { s.File = StoreInfo{Shared: "db", Capacity: 1000} })
	l.refuses(request{Op: opUpdate, ID: usual.ID, Spec: inStore(usual.Spec, "db")}, ErrSharedStore)
	l.do(request{Op: opUpdate, ID: named.ID, Spec: inStore(named.Spec, "db")})
	_, err := l.request("n1", request{Op: opReplacePeer, ID: usual.ID, Name: "n2"})
	wantText(t, err, "a shared store takes no replicas")
}

func TestConfirmationChangesWithEachOpeningAndNotWithANewEpoch(t *testing.T) {
	t.Parallel()
	l := newSharingLeader(t)
	confirm := func(change func(*Ownership)) Ownership {
		opened := l.Owner("db")
		change(&opened)
		l.do(request{Op: opConfirmStore, Opened: opened})
		return l.Owner("db")
	}
	first := l.Owner("db")
	if got := confirm(func(o *Ownership) { o.Epoch = 5 }); got.Confirmed != first.Confirmed || got.Epoch != 5 {
		t.Errorf("a new epoch turns %+v into %+v", first, got)
	}
	for name, change := range map[string]func(*Ownership){
		"a new opening":      func(o *Ownership) { o.Confirmed = 0 },
		"an earlier opening": func(o *Ownership) { o.Confirmed-- },
		"an earlier release": func(o *Ownership) { o.Epoch = 0 },
	} {
		before := l.Owner("db")
		if got := confirm(change); got.Confirmed == before.Confirmed || got.Epoch != 5 {
			t.Errorf("%s turns %+v into %+v", name, before, got)
		}
	}
	earlierGrant := l.Owner("db")
	earlierGrant.Revision--
	l.refuses(request{Op: opConfirmStore, Opened: earlierGrant}, ErrConflict)
	_, err := l.request("n2", request{Op: opConfirmStore, Opened: l.Owner("db")})
	wantError(t, err, ErrConflict)

	t.Log("other data is accepted while no stream depends on the store")
	l.do(request{Op: opCreate, Spec: inStore(stream("ELSEWHERE", 1), "db2")})
	l.do(request{Op: opDelete, ID: l.do(request{Op: opCreate, Spec: inStore(stream("S", 1), "db")}).ID})
	if got := confirm(func(o *Ownership) { o.DataID = "y" }); got.DataID != "y" {
		t.Errorf("the store has %q", got.DataID)
	}
}

func TestNoStreamIsCreatedInASharedStoreUntilItsStreamsAreOffered(t *testing.T) {
	t.Parallel()
	l := newSharingLeader(t)
	confirm := func(offering bool) {
		opened := l.Owner("db")
		opened.DataID = "new"
		opened.Offering = offering
		if _, err := l.request(opened.Owner, request{Op: opConfirmStore, Opened: opened}); err != nil {
			t.Fatal(err)
		}
	}
	create := request{Op: opCreate, Spec: inStore(stream("S", 1), "db")}
	confirm(true)
	l.refuses(create, ErrStoreUnavailable)
	l.do(request{Op: opCreate, Spec: stream("LOCAL", 1)})
	l.do(request{Op: opCreate, Spec: inStore(stream("ELSEWHERE", 1), "db2")})

	t.Log("the wait outlasts the owner")
	l.changeOwner()
	confirm(true)
	l.refuses(create, ErrStoreUnavailable)

	t.Log("it does not return when known data is opened again")
	confirm(false)
	confirm(true)
	l.do(create)
}

func TestNameOfARemovedSharedStoreCanPassToALocalStore(t *testing.T) {
	t.Parallel()
	l := newSharingLeader(t)
	last := l.do(request{Op: opCreate, Spec: inStore(stream("LAST", 1), "db")})
	l.withStores(map[string][]string{"n2": {"db2"}})
	l.must((*step).releaseStoreNames)
	if l.Owner("db2").Owner != "n1" {
		t.Error("a store that a server offers has lost its owner")
	}

	l.change("n1", func(s *ServerInfo) { s.SharedStores = nil })
	l.refuses(request{Op: opCreate, Spec: inStore(stream("S", 1), "db")}, ErrStoreUnavailable)
	l.withStores(map[string][]string{"n1": {"db"}, "n2": {"db"}})
	l.must((*step).releaseStoreNames)
	if l.Owner("db").Owner != "n1" || l.Owner("db2").Owner != "n1" {
		t.Error("a store with a stream, or without a local successor, has lost its owner")
	}

	l.do(request{Op: opDelete, ID: last.ID})
	l.must((*step).releaseStoreNames)
	for name, replicas := range map[string]int{"ONE": 1, "TWO": 2} {
		if a := l.do(request{Op: opCreate, Spec: inStore(stream(name, replicas), "db")}); a.SharedStore != "" {
			t.Errorf("got %+v", a)
		}
	}
}

func TestSharedStoreGoesToTheIdlestServerThatStays(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "", "")
	l.streamOn("S", "n2")
	assign := func(s *step) error { return s.assignStores(s.now) }
	for name := range l.peers {
		l.change(name, func(s *ServerInfo) { s.SharedStores = []string{"db"} })
	}
	l.must(assign)
	l.open("db")
	l.setOnline(false, "n3")
	l.change("n1", func(s *ServerInfo) { s.LameDuck = true })
	l.must(assign)
	if got := l.Owner("db"); got.Owner != "n4" || got.DataID != "x" {
		t.Errorf("the store has %+v", got)
	}
}

func TestLeaderFailsASharedStoreOverAfterADelay(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.configure = func(server string, o *Options) {
			if server != "a" {
				o.Self.SharedStores = []string{"db"}
			}
		}
		c.start("abc")
		c.awaitMembers()
		ctx, a := t.Context(), c.servers["a"]
		grant := a.Owner("db")
		owner, spec := c.servers[grant.Owner], inStore(stream("S", 1), "db")
		successor := strings.Replace("bc", grant.Owner, "", 1)
		if got := a.SharedOwner(spec, &a.Servers()[0].ServerInfo); got != grant.Owner {
			t.Errorf("the stream would go to %q, want %q", got, grant.Owner)
		}
		_, err := a.AdoptShared(ctx, spec, ID{1}, time.Now(), "db")
		wantError(t, err, ErrSharedStore)
		grant.DataID = "x"
		time.AfterFunc(time.Second, func() { wantError(t, owner.ConfirmStore(ctx, grant), nil) })
		created := c.assigned(a.Create(ctx, spec, "")) // it waits for the store to be opened
		adopted := c.assigned(owner.AdoptShared(ctx, inStore(stream("T", 1), "db"), ID{1}, time.Now(), "db"))

		c.stop(grant.Owner)
		pass(failoverDelay - 100*time.Millisecond)
		if got := a.Owner("db").Owner; got != grant.Owner {
			t.Fatalf("the store has gone to %q too early", got)
		}
		c.within(statusInterval+200*time.Millisecond, "the failover", func() bool {
			return where(a.Get(created.ID)) == successor && where(a.Get(adopted.ID)) == successor
		})
		c.logged(2, "A shared store has a new owner")

		t.Log("a new leader counts from its election")
		c.stop(c.running())
		c.start("a" + grant.Owner)
		c.awaitMembers()
		if got := c.servers["a"].Owner("db").Owner; got != successor {
			t.Fatalf("the store has gone to %q too early", got)
		}
		c.within(failoverDelay+statusInterval, "the failover", func() bool {
			return c.servers["a"].Owner("db").Owner == grant.Owner
		})
	})
}

func TestOwnerMovesAStreamIntoItsSharedStore(t *testing.T) {
	inCluster(t, "ab", func(t *testing.T, c *testCluster) {
		c.start("ab")
		c.awaitMembers()
		ctx, b := t.Context(), c.servers["b"]
		b.UpdateSelf(func(s *ServerInfo) { s.SharedStores = []string{"db"} })
		c.soon("the grant", func() bool { return b.Owner("db").Owner == "b" })
		grant := b.Owner("db")
		grant.DataID = "x"
		c.check(b.ConfirmStore(ctx, grant))
		id := c.assigned(b.Create(ctx, stream("S", 1, "b"), "")).ID
		c.check(b.RedirectStore(ctx, b.Get(id), "db"))
		next := *b.Get(id).StoreMove
		next.Turn = "b"
		c.check(b.UpdateStoreMove(ctx, b.Get(id), next))
		c.check(b.SwitchStore(ctx, b.Get(id), b.Owner("db")))
		if a := b.Get(id); a.SharedStore != "db" || a.Store != "" || b.Level() != sharedMoveLevel {
			t.Errorf("at level %d: %+v", b.Level(), a)
		}
	})
}
