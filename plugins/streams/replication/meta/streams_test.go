package meta

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

// where describes the servers of a stream, and the change in progress.
func where(a *Assignment) string {
	text := sorted(a.Members)
	switch {
	case a.Change != nil && a.Change.Move:
		text += ", moving"
	case a.Change != nil:
		text += ", scaling"
	}
	if len(a.Leaving) > 0 {
		text += ", leaving " + sorted(a.Leaving)
	}
	return text
}

func (l *leader) expect(id ID, want string) *Assignment {
	l.t.Helper()
	a := l.Get(id)
	if got := where(a); got != want {
		l.t.Fatalf("%s is on %q, want %q", a.Name, got, want)
	}
	return a
}

func (l *leader) setOnline(online bool, servers ...string) {
	for _, name := range servers {
		l.peers[name].member = online
	}
}

// streamOn creates a stream without a placement on the given servers. All servers must be online.
func (l *leader) streamOn(name, servers string) *Assignment {
	l.t.Helper()
	members := strings.Fields(servers)
	others := without(slices.Collect(maps.Keys(l.peers)), members...)
	l.setOnline(false, others...)
	defer l.setOnline(true, others...)
	return l.expect(l.do(request{Op: opCreate, Spec: stream(name, len(members))}).ID, servers)
}

func (l *leader) converge(a *Assignment) *Assignment {
	l.t.Helper()
	return l.do(request{Op: opConverged, ID: a.ID, List: a.Members, Revision: a.Revision})
}

// release has all obsolete servers report that they have deleted their copies.
func (l *leader) release(id ID) {
	l.t.Helper()
	for server, revision := range l.Get(id).Obsolete {
		if _, err := l.request(server, request{Op: opRelease, Released: map[ID]uint64{id: revision}}); err != nil {
			l.t.Fatal(err)
		}
	}
}

// outcome returns where a request has put its stream, or the text of its error.
func (l *leader) outcome(q request) string {
	l.t.Helper()
	before := encoded(l.All())
	a, err := l.request("n1", q)
	if err == nil {
		return where(l.Get(a.ID))
	}
	if after := encoded(l.All()); string(after) != string(before) {
		l.t.Errorf("%v, but %s has become %s", err, before, after)
	}
	return err.Error()
}

// newPair has a stream S with the tag x on n1 and n2. Three servers have the store "lite", and two are in cluster B.
func newPair(t *testing.T) (*leader, ID) {
	l := newLeader(t, "x", "x y", "x y", "x y", "z@B", "z@B")
	l.withStores(map[string][]string{"n2": {"lite"}, "n3": {"lite"}, "n4": {"lite"}})
	id := l.streamOn("S", "n1 n2").ID
	l.do(request{Op: opUpdate, ID: id, Spec: stream("S", 2, "x")})
	return l, id
}

func TestUpdate(t *testing.T) {
	t.Parallel()
	const none = "no suitable peers for placement"
	same, moved, lite := stream("S", 2, "x"), stream("S", 2, "y"), inStore(stream("S", 2, "x"), "lite")
	one, three := stream("S", 1, "x"), stream("S", 3, "x")
	inCluster := func(name string) Spec {
		return Spec{Account: "A", Name: "S", Replicas: 2, Placement: Placement{Cluster: name, Tags: []string{"x"}}}
	}
	for _, test := range []struct {
		name            string
		earlier         []Spec // updates that have not converged
		offline, leader string
		spec            Spec
		want            string
	}{
		{name: "nothing about servers", spec: same, want: "n1 n2"},
		{name: "even with a member offline", offline: "n2", spec: same, want: "n1 n2"},
		{name: "the placement is dropped", spec: stream("S", 2), want: "n1 n2"},
		{name: "dropped while scaling", spec: stream("S", 3), want: "n1 n2 n3, scaling"},
		{name: "the members match a new placement", spec: stream("S", 2, "!z"), want: "n1 n2"},
		{name: "one does not", spec: moved, want: "n2 n3, moving, leaving n1"},
		{name: "only another cluster does", spec: stream("S", 2, "z"), want: "n5 n6, moving, leaving n1 n2"},
		{name: "the named cluster does not", spec: inCluster("B"), want: none + ", tags not matched ['x']"},
		{name: "up", spec: three, want: "n1 n2 n3, scaling"},
		{name: "up beyond the cluster", spec: stream("S", 5, "x"), want: none},
		{name: "down to the leader", leader: "n2", spec: one, want: "n2, scaling, leaving n1"},
		{name: "down to the online member", offline: "n1", spec: one, want: "n2, scaling, leaving n1"},
		{name: "up again takes the leaving server", earlier: []Spec{one}, spec: same, want: "n1 n2, scaling"},
		{name: "down again", earlier: []Spec{three}, spec: same, want: "n1 n2, scaling, leaving n3"},
		{name: "a member lacks the store", spec: lite, want: "n2 n3, moving, leaving n1"},
		{name: "the store and up", spec: inStore(three, "lite"), want: "n2 n3 n4, moving, leaving n1"},
		{name: "the store and down", leader: "n1", spec: inStore(one, "lite"), want: "n2, moving, leaving n1"},
		{name: "the store and a placement", spec: inStore(moved, "lite"), want: "n2 n3, moving, leaving n1"},
		{name: "nobody has the store", spec: inStore(same, "?"),
			want: none + ", store '?' missing on ['n1', 'n2', 'n3', 'n4']"},

		{name: "move and scale", spec: stream("S", 3, "y"), want: ErrMoveAndScale.Error()},
		{name: "both while scaling", earlier: []Spec{three}, spec: moved, want: ErrMoveAndScale.Error()},
		{name: "move while scaling", earlier: []Spec{one}, spec: stream("S", 1, "y"),
			want: ErrChangeInProgress.Error()},
		{name: "store while scaling", earlier: []Spec{three}, spec: lite, want: ErrChangeInProgress.Error()},
		{name: "nothing while scaling", earlier: []Spec{three}, spec: three, want: "n1 n2 n3, scaling"},
		{name: "move while moving", earlier: []Spec{moved}, spec: same, want: ErrMoveInProgress.Error()},
		{name: "both while moving", earlier: []Spec{moved}, spec: three, want: ErrMoveInProgress.Error()},
		{name: "store while moving", earlier: []Spec{moved}, spec: inStore(moved, "?"),
			want: ErrMoveInProgress.Error()},
		{name: "nothing while moving", earlier: []Spec{moved}, spec: moved, want: "n2 n3, moving, leaving n1"},
	} {
		l, id := newPair(t)
		for _, spec := range test.earlier {
			l.do(request{Op: opUpdate, ID: id, Spec: spec})
		}
		l.setOnline(false, strings.Fields(test.offline)...)
		got := l.outcome(request{Op: opUpdate, ID: id, Spec: test.spec, Name: test.leader})
		if got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
		if a := l.Get(id); a.Cluster != l.state.servers[a.Members[0]].Cluster {
			t.Errorf("%s: %v are in cluster %q", test.name, a.Members, a.Cluster)
		}
	}
}

func TestMalformedSpecificationsAndMissingStreamsAreRefused(t *testing.T) {
	t.Parallel()
	l, id := newPair(t)
	for _, spec := range []Spec{{Name: "T", Replicas: 1}, {Account: "A", Replicas: 1}, {Account: "A", Name: "T"}} {
		l.refuses(request{Op: opCreate, Spec: spec}, ErrInvalid)
		l.refuses(request{Op: opPlace, ID: id, Spec: spec}, ErrInvalid)
	}
	for _, spec := range []Spec{
		{Account: "B", Name: "S", Replicas: 2}, stream("T", 2), {Account: "A", Name: "S", Replicas: 2, Memory: true},
	} {
		l.refuses(request{Op: opUpdate, ID: id, Spec: spec}, ErrInvalid)
	}
	l.refuses(request{Op: opAdoptCopy, ID: ID{1}, Spec: stream("T", 1)}, ErrInvalid)

	l.do(request{Op: opUpdate, ID: id, Spec: inStore(stream("S", 2, "x"), "lite")})
	deleted := l.do(request{Op: opDelete, ID: id})
	if where(deleted) != "" || deleted.StoreMove != nil || deleted.Founders != nil || len(deleted.Obsolete) != 3 ||
		deleted.Retired != nil || len(l.Accounts()) > 0 {
		t.Errorf("the tombstone is %+v", deleted)
	}
	for _, op := range []operation{
		opUpdate, opPlace, opDelete, opConverged, opReplacePeer, opMove, opCancelChange, opStoreMove, opRedirect,
		opSwitchStore,
	} {
		l.refuses(request{Op: op, ID: id, Spec: stream("S", 2)}, ErrNotFound)
		l.refuses(request{Op: op, ID: ID{1}, Spec: stream("S", 2)}, ErrNotFound)
	}
}

func TestCancellationRestoresWhatTheFirstChangeFound(t *testing.T) {
	t.Parallel()
	three, lite := stream("S", 3, "x"), inStore(stream("S", 2, "x"), "lite")
	for _, test := range []struct {
		name    string
		updates []Spec
		removed []string
		want    string
	}{
		{"a scale-up", []Spec{three}, nil, "n1 n2, scaling, leaving n3"},
		{"up and down", []Spec{three, stream("S", 1, "x")}, nil, "n1 n2, scaling, leaving n3"},
		{"a move to another cluster", []Spec{stream("S", 2, "z")}, nil, "n1 n2, moving, leaving n5 n6"},
		{"a move to another store", []Spec{lite}, nil, "n1 n2, moving, leaving n3"},
		{"a former member was removed", []Spec{stream("S", 2, "z")}, []string{"n2"}, "n1, moving, leaving n2 n5 n6"},
		{"all were", []Spec{stream("S", 2, "z")}, []string{"n1", "n2"}, ErrUnknownServer.Error()},
	} {
		l, id := newPair(t)
		before := l.Get(id)
		for _, spec := range test.updates {
			spec.Config = []byte("new")
			l.do(request{Op: opUpdate, ID: id, Spec: spec})
		}
		l.remove(test.removed...)
		if got := l.outcome(request{Op: opCancelChange, ID: id}); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
		if test.want == ErrUnknownServer.Error() {
			continue
		}
		want := before.Spec
		want.Config = []byte("new")
		a := l.Get(id)
		movesBack := test.updates[0].Store != ""
		if !reflect.DeepEqual(a.Spec, want) || a.Cluster != "A" || (a.StoreMove != nil) != movesBack {
			t.Errorf("%s: %+v", test.name, a)
		}
		a = l.do(request{Op: opCancelChange, ID: id, Spec: Spec{Config: []byte("old")}})
		if string(a.Config) != "old" {
			t.Errorf("%s: the configuration is %q", test.name, a.Config)
		}
	}
}

func TestFoundersBootstrapUntilTheyLeave(t *testing.T) {
	t.Parallel()
	l, id := newPair(t)
	founders := func() (names []string) {
		for name, record := range l.state.servers {
			if l.Get(id).BootstrapFor(consensus.Member{Server: name, Incarnation: record.File.Incarnation}) != nil {
				names = append(names, name)
			}
		}
		return names
	}
	a := l.Get(id)
	if sorted(founders()) != "n1 n2" || a.Origin() != "" || !a.Replicated() || a.Role("n3") != Unrelated {
		t.Errorf("at first: %+v", a)
	}
	if l.converge(a).Revision != a.Revision {
		t.Error("a stream without a change was written")
	}
	a = l.converge(l.do(request{Op: opReplacePeer, ID: id, Name: "n1"}))
	if sorted(founders()) != "n2" || a.Lineage != 0 || a.Role("n1") != Obsolete {
		t.Errorf("after a replacement: %+v", a)
	}
	a = l.converge(l.do(request{Op: opPlace, ID: id, Spec: stream("S", 1), List: []string{"n1"}}))
	if sorted(founders()) != "n1" || a.Lineage != 1 {
		t.Errorf("alone on a former founder: %+v", a)
	}
}

func TestDecisionsLeaveEarlierAssignmentsUnchanged(t *testing.T) {
	t.Parallel()
	l, id := newPair(t)
	seen := make(map[*Assignment]string)
	for _, servers := range []string{"n2 n3", "n3 n4", "n1 n4", "n2"} {
		list := strings.Fields(servers)
		l.do(request{Op: opPlace, ID: id, Spec: stream("S", len(list)), List: list})
		seen[l.Get(id)] = string(encoded(l.Get(id)))
		l.converge(l.Get(id))
		seen[l.Get(id)] = string(encoded(l.Get(id)))
		l.release(id)
	}
	for a, was := range seen {
		if now := string(encoded(a)); now != was {
			t.Errorf("%s has become %s", was, now)
		}
	}
}

func TestPlace(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		servers string
		spec    Spec
		want    string
	}{
		{"n1 n2", stream("S", 2), "n1 n2"},
		{"n1 n2 n4", stream("S", 3), "n1 n2 n4, scaling"},
		{"n2 n3 n4", stream("S", 3), "n2 n3 n4, moving, leaving n1"},
		{"n4", stream("S", 2), "n3 n4, moving, leaving n1 n2"},
		{"n1 n2", stream("S", 5), "no suitable peers for placement"},
		{"n1 n6", stream("S", 2), ErrUnknownServer.Error()},
		{"n1 n5", stream("S", 2), ErrUnknownServer.Error()},
	} {
		l, id := newPair(t)
		l.remove("n5")
		l.setOnline(false, "n6")
		q := request{Op: opPlace, ID: id, Spec: test.spec, List: strings.Fields(test.servers)}
		if got := l.outcome(q); got != test.want {
			t.Errorf("%d on %s: got %q, want %q", test.spec.Replicas, test.servers, got, test.want)
		}
		if l.Get(id).Change != nil {
			l.refuses(q, ErrChangeInProgress)
		}
	}
}

func TestMove(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ name, server, tags, want string }{
		{"the named member", "n2", "", "n1 n3, moving, leaving n2"},
		{"else the oldest", "", "", "n2 n3, moving, leaving n1"},
		{"else one that lacks the tags", "", "!y", "n1 n4, moving, leaving n2"},
		{"all, if only another cluster has the tags", "n1", "z", "n5 n6, moving, leaving n1 n2"},
		{"no cluster has them", "n1", "?", "no suitable peers for placement, tags not matched ['?']"},
		{"no member", "n3", "", ErrNotMember.Error()},
	} {
		l := newLeader(t, "", "y", "y", "", "z@B", "z@B")
		id := l.streamOn("S", "n1 n2").ID
		got := l.outcome(request{Op: opMove, ID: id, Name: test.server, List: strings.Fields(test.tags)})
		if a := l.Get(id); got != test.want || a.Cluster != l.state.servers[a.Members[0]].Cluster {
			t.Errorf("%s: got %q in cluster %s, want %q", test.name, got, a.Cluster, test.want)
		}
	}
}

func TestAdoptedCopyGetsItsReplicasIfTheyCanBePlaced(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name string
		spec Spec
		want string
	}{
		{"on the servers with copies", stream("S", 2), "n1 n3, scaling"},
		{"and on others", stream("S", 3), "n1 n2 n3, scaling"},
		{"too many", stream("S", 4), "n1"},
		{"a named store", inStore(stream("S", 2), "lite"), "n1 n3, scaling"},
	} {
		l := newLeader(t, "", "", "").withStores(map[string][]string{"n1": {"lite"}, "n3": {"lite"}})
		adoption := &Adoption{From: "n1", Compared: []string{"n3"}, Lineage: 7}
		q := request{Op: opAdoptCopy, ID: ID{1}, Spec: test.spec, Adoption: adoption}
		got := l.outcome(q)
		a := l.Get(q.ID)
		if got != test.want || a.Replicas != len(a.Members) || a.Lineage != 7 || a.Origin() != "n1" ||
			!reflect.DeepEqual(a.Adoption, adoption) {
			t.Errorf("%s: got %q as %+v", test.name, got, a)
		}
		if again, err := l.request("n2", q); err != nil || again.Revision != a.Revision {
			t.Errorf("%s: a second copy gives %+v, %v", test.name, again, err)
		}
		q.ID = ID{2}
		l.refuses(q, ErrNameInUse)
	}
}

func TestStreamGrowsOnlyWithinWhatItsMembersCanReserve(t *testing.T) {
	t.Parallel()
	for _, memory := range []bool{false, true} {
		l := newLeader(t, "", "")
		l.change("n1", func(s *ServerInfo) { s.Memory = s.File })
		l.change("n2", func(s *ServerInfo) { s.File.Capacity, s.Memory.Capacity = -1, -1 })
		sized := func(name string, maxBytes int64) Spec {
			return Spec{Account: "A", Name: name, Replicas: 2, MaxBytes: maxBytes, Memory: memory}
		}
		otherKind := sized("OTHER KIND", 1000)
		otherKind.Memory = !memory
		l.do(request{Op: opCreate, Spec: otherKind})
		l.do(request{Op: opCreate, Spec: sized("T", 300)})
		id := l.do(request{Op: opCreate, Spec: sized("S", -1)}).ID
		fits := func(maxBytes int64) bool {
			_, err := l.request("n1", request{Op: opUpdate, ID: id, Spec: sized("S", maxBytes)})
			return !errors.As(err, new(*PlacementError))
		}
		if fits(701) || !fits(400) || !fits(700) || fits(701) {
			t.Errorf("memory=%v: the stream has %d bytes", memory, l.Get(id).MaxBytes)
		}
		l.change("n1", func(s *ServerInfo) { s.store(memory).Capacity = 0 })
		if fits(701) || !fits(700) || !fits(600) {
			t.Errorf("memory=%v: above the capacity, the stream has %d bytes", memory, l.Get(id).MaxBytes)
		}
	}
}

func TestNewStreamGoesToTheBestServer(t *testing.T) {
	t.Parallel()
	const none = "no suitable peers for placement"
	awaited := map[string]LocalStore{"main": {AwaitsVolume: true, Default: true}, "lite": {}}
	awaitedLite := map[string]LocalStore{"main": {Default: true}, "lite": {AwaitsVolume: true}}
	full := map[string]LocalStore{"lite": {Unwritable: true}}
	one, lite, memory := stream("S", 1), inStore(stream("S", 1), "lite"), stream("S", 1)
	memory.Memory = true
	for _, test := range []struct {
		name  string
		first func(*ServerInfo) // changes n1, which is otherwise chosen
		spec  Spec
		want  string
	}{
		{"a lame duck", func(s *ServerInfo) { s.LameDuck = true }, one, "n2"},
		{"a store without room", func(s *ServerInfo) { s.Unwritable = true }, one, "n2"},
		{"which the stream does not use", func(s *ServerInfo) { s.Unwritable = true }, lite, "n1"},
		{"a named store without room", func(s *ServerInfo) { s.Stores = full }, lite, "n2"},
		{"a little less space", func(s *ServerInfo) { s.File.Capacity = 600 }, one, "n1"},
		{"half the space", func(s *ServerInfo) { s.File.Capacity = 500 }, one, "n2"},
		{"no space", func(s *ServerInfo) { s.File.Capacity = 0 }, stream("S", 2), none + ", insufficient storage"},
		{"a missing volume", func(s *ServerInfo) { s.Stores = awaited }, one, "n2"},
		{"on the only server", func(s *ServerInfo) { s.Stores = awaited }, stream("S", 1, "one"),
			none + ", a store waits for its volume, tags not matched ['one']"},
		{"which a replica need not wait for", func(s *ServerInfo) { s.Stores = awaited }, stream("S", 2), "n1 n2"},
		{"nor a memory stream", func(s *ServerInfo) { s.Stores = awaited }, memory, "n1"},
		{"nor another store", func(s *ServerInfo) { s.Stores = awaited }, lite, "n1"},
		{"a missing volume of a named store", func(s *ServerInfo) { s.Stores = awaitedLite }, lite, "n2"},
		{"which the default store need not wait for", func(s *ServerInfo) { s.Stores = awaitedLite }, one, "n1"},
	} {
		l := newLeader(t, "one", "").withStores(map[string][]string{"n1": {"lite"}, "n2": {"lite"}})
		for name := range l.peers {
			l.change(name, func(s *ServerInfo) { s.Memory.Capacity = 1000 })
		}
		l.change("n1", test.first)
		if got := l.outcome(request{Op: opCreate, Spec: test.spec}); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestGroupsCountOnlyForReplicatedStreams(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "", "")
	l.streamOn("PAIR", "n1 n2")
	for i := range 4 {
		l.streamOn(fmt.Sprint("SINGLE", i), fmt.Sprint("n", 3+i%2))
	}
	l.change("n1", func(s *ServerInfo) { s.MaxGroups = 1 })
	l.expect(l.do(request{Op: opCreate, Spec: stream("ONE", 1)}).ID, "n1")
	l.expect(l.do(request{Op: opCreate, Spec: stream("TWO", 2)}).ID, "n3 n4")
}

func TestStreamGoesToAClusterOfObserversOnlyOnRequest(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "x@LEAF", "x@REMOVED")
	l.change("n2", func(s *ServerInfo) { s.Observer = true })
	l.remove("n3")
	if got := l.outcome(request{Op: opCreate, Spec: stream("S", 1, "x")}); !strings.Contains(got, "tags not matched") {
		t.Errorf("got %q", got)
	}
	l.expect(l.do(request{Op: opCreate, Spec: stream("S", 1), Name: "LEAF"}).ID, "n2")
}

func TestScaleUpKeepsTheUniqueTagsOfTheMembers(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "AZ:1", "az:1", "ssd az:2")
	l.change("n1", func(s *ServerInfo) { s.UniqueTag = "az:" })
	id := l.streamOn("S", "n1").ID
	l.do(request{Op: opUpdate, ID: id, Spec: stream("S", 2)})
	l.expect(id, "n1 n3, scaling")
}

func TestRoomLeavesOutWhatATieredStoreHolds(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "")
	l.change("n1", func(s *ServerInfo) {
		s.Memory.Capacity = 500
		s.Stores = map[string]LocalStore{"cold": {Incarnation: 7, Tiered: true}}
	})
	for _, spec := range []Spec{
		{Name: "PLAIN", MaxBytes: 100}, {Name: "COLD", Store: "cold", MaxBytes: 5000},
		{Name: "MEMORY", Store: "cold", Memory: true, MaxBytes: 200}, {Name: "UNLIMITED", Store: "cold", MaxBytes: -1},
	} {
		spec.Account, spec.Replicas = "A", 1
		l.do(request{Op: opCreate, Spec: spec})
	}
	l.peers["n1"].local = LocalBytes{Memory: 400} // its 4,000 bytes in files are uploaded
	for _, test := range []struct {
		spec Spec
		want []Room
	}{
		{Spec{}, []Room{{900, 1000}}}, {Spec{Store: "cold"}, nil},
		{Spec{Store: "cold", Memory: true}, []Room{{300, 100}}},
	} {
		if got := l.Room(&test.spec); !slices.Equal(got, test.want) {
			t.Errorf("%+v has %v, want %v", test.spec, got, test.want)
		}
	}
	l.do(request{Op: opCreate, Spec: Spec{Account: "A", Name: "FITS", Replicas: 1, MaxBytes: 900}})
	large := Spec{Account: "A", Name: "LARGE", Replicas: 1, MaxBytes: 101, Memory: true}
	if got := l.outcome(request{Op: opCreate, Spec: large}); !strings.Contains(got, "insufficient storage") {
		t.Errorf("got %q", got)
	}
}

func TestOnlySettledStreamsWithoutANamedClusterFollowItsNewName(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "", "").withStores(map[string][]string{"n1": {"lite"}})
	pinned := l.do(request{Op: opCreate, Spec: Spec{
		Account: "A", Name: "PINNED", Replicas: 1, Placement: Placement{Cluster: "A"},
	}})
	want := map[ID]string{
		pinned.ID:                         "A",
		l.streamOn("SPLIT", "n1 n3").ID:   "A",
		l.streamOn("REMOVED", "n4").ID:    "A",
		l.streamOn("SETTLED", "n1 n2").ID: "B",
		l.streamOn("PARTLY", "n3 n4").ID:  "C",
	}
	for _, spec := range []Spec{stream("SCALING", 2), inStore(stream("MOVING", 1), "lite")} {
		want[l.do(request{Op: opUpdate, ID: l.streamOn(spec.Name, "n1").ID, Spec: spec}).ID] = "A"
	}
	l.do(request{Op: opRemoveServer, Name: "n4"})
	for name, cluster := range map[string]string{"n1": "B", "n2": "B", "n3": "C"} {
		l.change(name, func(s *ServerInfo) { s.Cluster = cluster })
	}
	l.must((*step).followClusterNames)
	for id, cluster := range want {
		if a := l.Get(id); a.Cluster != cluster {
			t.Errorf("%s is in %q, want %q", a.Name, a.Cluster, cluster)
		}
	}
}

func TestChangeOfManyLargeStreamsIsDividedIntoSteps(t *testing.T) {
	t.Parallel()
	const streams = 3
	for name, test := range map[string]struct {
		store  string
		change func(*leader) (decide func(*step) error)
	}{
		"a new name of the cluster": {"", func(l *leader) func(*step) error {
			l.change("n1", func(s *ServerInfo) { s.Cluster = "B" })
			l.change("n2", func(s *ServerInfo) { s.Cluster = "B" })
			return (*step).followClusterNames
		}},
		"a new owner of the store": {"db", func(l *leader) func(*step) error {
			l.change("n1", func(s *ServerInfo) { s.SharedStores = nil })
			l.change("n2", func(s *ServerInfo) { s.SharedStores = []string{"db"} })
			l.must(func(s *step) error { return s.assignStores(s.now) })
			return (*step).followStores
		}},
		"the release of their copies": {"", func(l *leader) func(*step) error {
			released := make(map[ID]uint64)
			for _, a := range l.All() {
				released[a.ID] = l.converge(l.do(request{Op: opUpdate, ID: a.ID, Spec: onServerTwo(a.Spec)})).Revision
			}
			return func(s *step) error {
				s.release("n1", released)
				return nil
			}
		}},
	} {
		l := newSharingLeader(t)
		for i := range streams {
			spec := inStore(stream(fmt.Sprint("S", i), 1, "one"), test.store)
			spec.Config = make([]byte, maxStepBytes/2)
			l.do(request{Op: opCreate, Spec: spec})
		}
		decide := test.change(l)
		before := l.state.cluster.Revision
		l.must(decide)
		if steps := l.state.cluster.Revision - before; steps != 2 || l.All()[0].Revision <= before {
			t.Errorf("%s took %d steps", name, steps)
		}
	}
}

func onServerTwo(spec Spec) Spec {
	spec.Placement.Tags = []string{"two"}
	return spec
}
