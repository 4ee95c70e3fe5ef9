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

func TestNamedStoresWaitForTheFormatLevel(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "").withStores(map[string][]string{"n1": {"lite"}, "n2": {"lite"}})
	l.change("n2", func(info *ServerInfo) { info.Tags = []string{"old"} })
	l.state.cluster.Level = StoreLevel - 1
	single := l.do(request{Op: opCreate, Spec: inStore(stream("ONE", 1), "lite")})
	pair := l.do(request{Op: opCreate, Spec: stream("TWO", 2)})
	for _, q := range []request{
		{Op: opCreate, Spec: inStore(stream("S", 2), "lite")},
		{Op: opUpdate, ID: single.ID, Spec: inStore(stream("ONE", 2), "lite")},
		{Op: opUpdate, ID: single.ID, Spec: inStore(stream("ONE", 1, "old"), "lite")},
		{Op: opReplacePeer, ID: single.ID, Name: single.Members[0]},
		{Op: opUpdate, ID: pair.ID, Spec: inStore(stream("TWO", 2), "lite")},
	} {
		l.refuses(q, ErrOldServers)
	}
	if a := l.do(request{Op: opUpdate, ID: single.ID, Spec: stream("ONE", 1)}); a.StoreMove != nil {
		t.Errorf("an older server would never report %+v", a.StoreMove)
	}

	t.Log("an older leader does not record the stores")
	info := l.peers["n1"].Info
	l.state.servers["n1"].Stores = nil
	if !l.state.records(info) {
		t.Error("the server would never be current")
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
