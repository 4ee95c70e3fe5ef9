package meta

import (
	"errors"
	"slices"
	"testing"
)

// withStores gives servers local stores. A server's stores have its number as their incarnation, times ten.
func (l *leader) withStores(stores map[string][]string) *leader {
	for server, names := range stores {
		l.change(server, func(info *ServerInfo) {
			info.Stores = make(map[string]LocalStore)
			for _, name := range names {
				info.Stores[name] = LocalStore{Incarnation: 10 * info.File.Incarnation, MemoryOnly: name == "ram"}
			}
		})
	}
	return l
}

func inStore(spec Spec, store string) Spec {
	spec.Store = store
	return spec
}

func TestFoundersHaveTheIncarnationOfTheNamedStore(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "").withStores(map[string][]string{"n2": {"lite"}, "n3": {"lite"}})
	a := l.do(request{Op: opCreate, Spec: inStore(stream("S", 2), "lite")})
	if sorted(a.Members) != "n2 n3" || a.Founders[0].Incarnation+a.Founders[1].Incarnation != 20+30 {
		t.Errorf("%+v", a)
	}
}

func TestVolatileStoreTakesOnlyMemoryStreams(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "").withStores(map[string][]string{"n1": {"ram"}})
	_, err := l.request("n1", request{Op: opCreate, Spec: inStore(stream("S", 1), "ram")})
	const want = "no suitable peers for placement, store 'ram' missing on ['n2'], store 'ram' volatile on ['n1']"
	if err == nil || err.Error() != want {
		t.Errorf("got %v", err)
	}
}

func TestStoreMoveEndsWhenAllMembersAreDone(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "").withStores(map[string][]string{"n1": {"a", "b"}, "n2": {"a", "b"}})
	a := l.do(request{Op: opCreate, Spec: stream("S", 2)})
	report := func(a *Assignment, done ...string) request {
		next := *a.StoreMove
		next.Done = done
		return request{Op: opStoreMove, ID: a.ID, Revision: a.Revision, StoreMove: &next}
	}
	first := l.do(request{Op: opUpdate, ID: a.ID, Spec: inStore(stream("S", 2), "a")})
	first = l.do(report(first, "n1"))
	second := l.do(request{Op: opUpdate, ID: a.ID, Spec: inStore(stream("S", 2), "b")})
	if len(second.Unmoved()) != 2 || second.FormerStore() != "" {
		t.Errorf("a second edit gave %+v", second.StoreMove)
	}
	l.refuses(report(first, "n1", "n2"), ErrConflict)
	if a = l.do(report(second, "n1", "n2")); a.StoreMove != nil || a.Store != "b" {
		t.Errorf("%+v", a)
	}
}

func TestCancelledMoveReturnsToTheFormerServersAndStore(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "").withStores(map[string][]string{"n1": {"a"}, "n2": {"b"}})
	a := l.do(request{Op: opCreate, Spec: inStore(stream("S", 1), "a")})
	a = l.do(request{Op: opUpdate, ID: a.ID, Spec: inStore(stream("S", 1), "b")})
	if sorted(a.Members) != "n2" || sorted(a.Leaving) != "n1" {
		t.Fatalf("%+v", a)
	}
	cancel := request{Op: opCancelChange, ID: a.ID, Spec: Spec{Store: a.FormerStore()}}

	l.withStores(map[string][]string{"n1": {"c"}})
	var why *PlacementError
	if _, err := l.request("n1", cancel); !errors.As(err, &why) || !slices.Equal(why.NoStore, []string{"n1"}) {
		t.Errorf("without the former store: %v", err)
	}
	l.withStores(map[string][]string{"n1": {"a"}})
	if a = l.do(cancel); sorted(a.Members) != "n1" || a.Store != "a" {
		t.Errorf("%+v", a)
	}
}

func TestOnlyStreamsInTieredStoresReserveNoCapacity(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "")
	l.change("n1", func(s *ServerInfo) {
		s.Stores = map[string]LocalStore{
			"main": {Incarnation: s.File.Incarnation, Tiered: true}, "plain": {Incarnation: 7},
		}
	})
	sized := func(name, store string, maxBytes int64) Spec {
		spec := inStore(stream(name, 1), store)
		spec.MaxBytes = maxBytes
		return spec
	}
	large := l.do(request{Op: opCreate, Spec: sized("A", "", 5000)})
	l.do(request{Op: opCreate, Spec: sized("B", "main", 5000)})
	l.do(request{Op: opCreate, Spec: sized("C", "plain", 800)})
	for _, q := range []request{
		{Op: opCreate, Spec: sized("D", "plain", 800)}, {Op: opUpdate, ID: large.ID, Spec: sized("A", "plain", 5000)},
	} {
		_, err := l.request("n1", q)
		if why, ok := errors.AsType[*PlacementError](err); !ok || !why.NoStorage {
			t.Errorf("%s got %v", q.Spec.Name, err)
		}
	}
}

func TestStoreMoveOutlastsAChangeOfMembers(t *testing.T) {
	t.Parallel()
	l, id := newPair(t)
	a := l.do(request{Op: opUpdate, ID: id, Spec: inStore(stream("S", 2, "x"), "lite")})
	l.refuses(request{Op: opStoreMove, ID: id, Revision: a.Revision}, ErrInvalid)
	report := func(done ...string) {
		next := *a.StoreMove
		next.Done = done
		a = l.do(request{Op: opStoreMove, ID: id, Revision: a.Revision, StoreMove: &next})
	}
	report("n3")
	if a.StoreOn("n3") != "lite" || a.StoreOn("n2") != "" || sorted(a.Unmoved()) != "n2" {
		t.Errorf("halfway: %+v", a.StoreMove)
	}
	report("n2", "n3")
	if a.StoreMove == nil {
		t.Fatal("the move has ended, although a cancellation may bring n1 back")
	}
	a = l.converge(a)
	if a.StoreMove != nil || a.Unmoved() != nil || a.StoreOn("n2") != "lite" || a.FormerStore() != "lite" {
		t.Errorf("at the end: %+v", a)
	}
}

func TestRedirectedStreamStaysUntilAnUpdateNamesAnotherStore(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "").withStores(map[string][]string{"n1": {"a", "b", "c", "d"}})
	id := l.do(request{Op: opCreate, Spec: inStore(stream("S", 1), "a")}).ID
	redirect := func(id ID, store string) request {
		return request{Op: opRedirect, ID: id, Revision: l.Get(id).Revision, Name: store}
	}
	l.refuses(redirect(id, ""), ErrInvalid)
	l.refuses(redirect(l.streamOn("UNNAMED", "n1").ID, "b"), ErrInvalid)
	_, err := l.request("n1", redirect(id, "unknown"))
	wantText(t, err, "store 'unknown' missing on ['n1']")
	if a := l.do(redirect(id, "a")); a.StoreMove != nil {
		t.Errorf("it moves to where it is: %+v", a.StoreMove)
	}
	outdated := redirect(id, "d")
	l.do(redirect(id, "b"))
	l.refuses(outdated, ErrConflict)
	if a := l.do(redirect(id, "c")); a.StoreMove == nil || a.StoreMove.To != "" || a.FormerStore() != "a" {
		t.Errorf("after two redirections: %+v", a)
	}
	for _, test := range [][2]string{{"a", "c"}, {"d", "d"}, {"a", "a"}} {
		if a := l.do(request{Op: opUpdate, ID: id, Spec: inStore(stream("S", 1), test[0])}); a.Store != test[1] {
			t.Errorf("an update that names %q leads to %q, want %q", test[0], a.Store, test[1])
		}
	}
}

func TestServerHasAStoreIfItCanHoldTheStream(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "").withStores(map[string][]string{"n1": {"lite", "ram"}})
	for _, test := range []struct {
		spec Spec
		want bool
	}{
		{Spec{}, true}, {Spec{Store: "lite"}, true},
		{Spec{Store: "ram"}, false}, {Spec{Store: "ram", Memory: true}, true},
		{Spec{Store: "unknown"}, false},
	} {
		if got := l.HasStore(&test.spec, &l.peers["n1"].Info, new(PlacementError)); got != test.want {
			t.Errorf("%+v: %v", test.spec, got)
		}
	}
}
