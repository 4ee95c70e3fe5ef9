package meta

import "testing"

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
	if l.Level() != SharedMoveLevel || a.SharedStore != "" || sorted(a.Members) != "n1" || sorted(a.Leaving) != "n2" {
		t.Fatalf("got %+v", a)
	}
	l.refuses(switchOf(l.takeTurn(a), l.Owner("db")), ErrConflict)
	early := l.do(request{Op: opConverged, ID: a.ID, List: a.Members})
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

	local := l.do(request{Op: opCreate, Spec: stream("L", 1)})
	l.change("n2", func(s *ServerInfo) { s.Level = SharedMoveLevel - 1 }) // it goes back
	for id, to := range map[ID]string{local.ID: "db", shared.ID: "lite"} {
		a := l.Get(id)
		l.refuses(request{Op: opUpdate, ID: id, Spec: inStore(a.Spec, to)}, ErrOldServers)
		l.refuses(request{Op: opRedirect, ID: id, Revision: a.Revision, Name: to}, ErrOldServers)
	}
}
