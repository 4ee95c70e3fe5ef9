package meta

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// leader makes decisions and applies them at once, without a group.
type leader struct {
	*Cluster
	t rapid.TB
}

// newLeader returns the leader of servers n1, n2 and so on. Each has the tags in one string; "@B" puts it in cluster B.
func newLeader(t rapid.TB, tags ...string) *leader {
	l := &leader{&Cluster{
		name: "n1", leading: true, state: newState(FormatLevel), peers: make(map[string]*peer), random: rand.Uint64,
	}, t}
	for i, list := range tags {
		info := ServerInfo{
			Name: fmt.Sprint("n", i+1), Cluster: "A", Level: FormatLevel, Incarnation: 1,
			File: StoreInfo{Incarnation: uint64(i + 1), Capacity: 1000},
		}
		list, cluster, found := strings.Cut(list, "@")
		if info.Tags = strings.Fields(list); found {
			info.Cluster = cluster
		}
		l.peers[info.Name] = &peer{Info: info.normalized(), known: true, member: true}
	}
	l.must((*step).registerServers)
	return l
}

func (l *leader) try(decide func(*step) error) (wrote bool, err error) {
	s, err := l.decide(decide)
	for i := range s.ops {
		if _, err := l.state.apply(&s.ops[i]); err != nil {
			l.t.Fatal(err)
		}
	}
	return len(s.ops) > 0, err
}

// must repeats a decision until it has nothing left to write.
func (l *leader) must(decide func(*step) error) {
	l.t.Helper()
	for wrote := true; wrote; {
		var err error
		if wrote, err = l.try(decide); err != nil {
			l.t.Fatal(err)
		}
	}
}

func (l *leader) request(from string, q request) (a *Assignment, err error) {
	_, err = l.try(func(s *step) error {
		a, err = s.execute(from, &q)
		return err
	})
	return a, err
}

func (l *leader) do(q request) *Assignment {
	l.t.Helper()
	a, err := l.request("n1", q)
	if err != nil {
		l.t.Fatalf("%s: %v", q.Op, err)
	}
	return a
}

func (l *leader) refuses(q request, want error) {
	l.t.Helper()
	if _, err := l.request("n1", q); !errors.Is(err, want) {
		l.t.Errorf("%s: got %v, want %v", q.Op, err, want)
	}
}

func (l *leader) change(server string, change func(*ServerInfo)) {
	change(&l.peers[server].Info)
	l.must((*step).registerServers)
}

func stream(name string, replicas int, tags ...string) Spec {
	return Spec{Account: "A", Name: name, Replicas: replicas, Placement: Placement{Tags: tags}}
}

func sorted(names []string) string { return strings.Join(slices.Sorted(slices.Values(names)), " ") }

func TestPlacement(t *testing.T) {
	t.Parallel()
	const none = "no suitable peers for placement"
	offline := func(names ...string) func(*leader) {
		return func(l *leader) {
			for _, name := range names {
				l.peers[name].member = false
			}
		}
	}
	unique := func(l *leader) { l.change("n1", func(s *ServerInfo) { s.UniqueTag = "AZ:" }) }
	large := Spec{Account: "A", Name: "S", Replicas: 2, MaxBytes: 600}
	for _, test := range []struct {
		name    string
		servers []string
		prepare func(*leader)
		spec    Spec
		want    string
	}{
		{"tags ignore case", []string{"", "SSD", "ssd"}, nil, stream("S", 2, "Ssd"), "n2 n3"},
		{"missing tag", []string{"", ""}, nil, stream("S", 1, "x"), none + ", tags not matched ['x']"},
		{"excluded tag", []string{"x", "x"}, nil, stream("S", 1, "!x"), none + ", tags excluded ['x']"},
		{"server opts out", []string{"!jetstream", ""}, nil, stream("S", 2), none + ", exclude tag set"},
		{"too few servers", []string{"", "", ""}, nil, stream("S", 5), none},
		{"online first", []string{"", "", ""}, offline("n2"), stream("S", 2), "n1 n3"},
		{"a majority online will do", []string{"", "", ""}, offline("n2"), stream("S", 3), "n1 n2 n3"},
		{"half will not", []string{"", ""}, offline("n2"), stream("S", 2), none + ", peer offline"},
		{"unique tag", []string{"az:1", "az:1", "", "az:2"}, unique, stream("S", 2), "n1 n4"},
		{"unique tag exhausted", []string{"az:1", "az:1"}, unique, stream("S", 2), none + ", server tag not unique"},
		{"unique tag in the placement", []string{"az:1", "az:1"}, unique, stream("S", 2, "az:1"), "n1 n2"},
		{"another cluster if need be", []string{"", "@B", "@B"}, nil, stream("S", 2), "n2 n3"},
		{"unknown cluster", []string{""}, nil,
			Spec{Account: "A", Name: "S", Replicas: 1, Placement: Placement{Cluster: "X"}},
			none + ", jetstream not enabled in cluster"},
		{"reservations count", []string{"", "", ""}, func(l *leader) {
			l.do(request{Op: opCreate, Spec: Spec{Account: "A", Name: "T", Replicas: 2, MaxBytes: 600}})
		}, large, none + ", insufficient storage"},
		{"usage counts", []string{"", "", ""}, func(l *leader) { l.peers["n1"].local.File = 500 }, large, "n2 n3"},
		{"a nearly full server comes last", []string{"", "", ""}, func(l *leader) {
			l.do(request{Op: opCreate, Spec: stream("T", 2)})
			l.peers["n3"].local.File = 950
		}, stream("S", 2), "n1 n2"},
		{"limit of groups", []string{"", ""}, func(l *leader) {
			l.change("n2", func(s *ServerInfo) { s.MaxGroups = 1 })
			l.do(request{Op: opCreate, Spec: stream("T", 2)})
		}, stream("S", 2), none + ", miscellaneous issue"},
		{"shared store", []string{"", ""}, func(l *leader) {
			l.change("n2", func(s *ServerInfo) { s.File = StoreInfo{Shared: "db", Capacity: 1000} })
		}, stream("S", 2), none + ", a shared store takes no replicas"},
		{"shared store beside a local one", []string{"", ""}, func(l *leader) {
			l.change("n2", func(s *ServerInfo) { s.File.Shared = "db" })
		}, stream("S", 2), "n1 n2"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			l := newLeader(t, test.servers...)
			if test.prepare != nil {
				test.prepare(l)
			}
			a, err := l.request("n1", request{Op: opCreate, Spec: test.spec})
			got := fmt.Sprint(err)
			if err == nil {
				got = sorted(a.Members)
			}
			if got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

func TestStreamsAndLeadersAreSpreadEvenly(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "", "", "")
	for i := range 50 {
		l.do(request{Op: opCreate, Spec: stream(fmt.Sprint("S", i), 3)})
	}
	for name, load := range l.state.loads {
		if load.streams != 30 || load.leaders < 9 || load.leaders > 11 {
			t.Errorf("%s has %+v", name, load)
		}
	}
}

func TestNamesAndSubjectsAreUniqueInAnAccount(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "")
	on := func(account, name, subject string) Spec {
		return Spec{Account: account, Name: name, Replicas: 1, Subjects: []string{subject}}
	}
	a := l.do(request{Op: opCreate, Spec: on("A", "S", "a.*")})
	l.do(request{Op: opCreate, Spec: on("B", "S", "a.*")})
	other := l.do(request{Op: opCreate, Spec: on("A", "T", "b")})
	l.refuses(request{Op: opCreate, Spec: on("A", "U", "*.x")}, ErrSubjectOverlap)
	l.refuses(request{Op: opUpdate, ID: other.ID, Spec: on("A", "T", "a.b")}, ErrSubjectOverlap)
	l.refuses(request{Op: opAdopt, ID: randomID(rand.Uint64), Spec: on("A", "S", "c")}, ErrNameInUse)
	large := Spec{Account: "A", Name: "L", Replicas: 1, Config: make([]byte, 1<<20)}
	l.refuses(request{Op: opCreate, Spec: large}, ErrInvalid)
	l.do(request{Op: opUpdate, ID: a.ID, Spec: on("A", "S", "a.>")})
	l.do(request{Op: opDelete, ID: a.ID})
	l.do(request{Op: opCreate, Spec: on("A", "S", "a.*")})
	if again := l.do(request{Op: opAdopt, ID: a.ID, Spec: on("A", "S", "a.*")}); !again.Deleted {
		t.Errorf("a deleted stream was adopted again: %+v", again)
	}
}

func TestUpdateFreesTheSubjectsThatItDrops(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "")
	on := func(name string, subjects ...string) Spec {
		return Spec{Account: "A", Name: name, Replicas: 1, Subjects: subjects}
	}
	l.do(request{Op: opCreate, Spec: on("MIRROR")})
	id := l.do(request{Op: opCreate, Spec: on("S", "kept.>", "dropped.*")}).ID
	l.do(request{Op: opUpdate, ID: id, Spec: on("S", "kept.>", "added")})
	l.do(request{Op: opCreate, Spec: on("T", "dropped.x")})
	for _, taken := range []string{"kept.x.y", "added", "*", "dropped.>"} {
		l.refuses(request{Op: opCreate, Spec: on("U", "free.x", taken)}, ErrSubjectOverlap)
	}
}

func TestFormerMemberDeletesItsCopyBeforeItReturns(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "")
	id := l.do(request{Op: opCreate, Spec: stream("S", 3)}).ID
	a := l.do(request{Op: opUpdate, ID: id, Spec: stream("S", 1), Name: "n2"})
	if a.Role("n2") != Member || a.Role("n1") != Leaving || !a.Replicated() {
		t.Fatalf("scaling down: %+v", a)
	}
	l.refuses(request{Op: opConverged, ID: id, List: []string{"n1", "n2", "n3"}, Revision: a.Revision}, ErrConflict)
	a = l.do(request{Op: opConverged, ID: id, List: []string{"n2"}, Revision: a.Revision})
	if a.Replicated() || a.Origin() != "n2" || a.Lineage != 1 {
		t.Fatalf("converged: %+v", a)
	}
	decided := a.Obsolete["n1"]
	l.do(request{Op: opUpdate, ID: id, Spec: stream("S", 3)})
	for _, release := range []struct {
		revision uint64
		want     Role
	}{{decided - 1, Obsolete}, {decided, Member}} {
		l.do(request{Op: opRelease, Released: map[ID]uint64{id: release.revision}})
		a = l.Get(id)
		if a.Role("n1") != release.want || a.BootstrapFor(consensus.Member{Server: "n1", Incarnation: 1}) != nil {
			t.Errorf("after releasing revision %d: %+v", release.revision, a)
		}
	}
}

func TestOldCopiesAreDisownedOnlyByCommittedChanges(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "")
	release := func(id ID) {
		for server, revision := range l.Get(id).Obsolete {
			if _, err := l.request(server, request{Op: opRelease, Released: map[ID]uint64{id: revision}}); err != nil {
				t.Fatal(err)
			}
		}
	}
	created, adopted := l.do(request{Op: opCreate, Spec: stream("CREATED", 3)}).ID, randomID(rand.Uint64)
	l.do(request{Op: opAdopt, ID: adopted, Spec: stream("ADOPTED", 1)})
	for _, id := range []ID{created, adopted} {
		l.do(request{Op: opDelete, ID: id})
		release(id)
	}
	if l.Get(created) != nil {
		t.Errorf("a created stream leaves the tombstone %+v", l.Get(created))
	}
	shrunk := l.do(request{Op: opCreate, Spec: stream("SHRUNK", 3)}).ID
	l.do(request{Op: opUpdate, ID: shrunk, Spec: stream("SHRUNK", 1), Name: "n2"})
	l.do(request{Op: opConverged, ID: shrunk, List: []string{"n2"}, Revision: l.Get(shrunk).Revision})
	release(shrunk)
	uncommitted, _ := l.decide(func(*step) error { return nil })

	for _, test := range []struct {
		name, server string
		id           ID
		generation   uint64
		want         bool
	}{
		{"created and deleted", "n1", created, 0, true},
		{"adopted and deleted", "n1", adopted, 0, true},
		{"deleted before a rescue", "n1", created, 1, true},
		{"never known", "n1", randomID(rand.Uint64), 0, false},
		{"its creation was lost", "n1", uncommitted.issueID(), 1, false},
		{"a former member", "n1", shrunk, 0, true},
		{"a former member, after a rescue", "n1", shrunk, 1, false},
		{"the member", "n2", shrunk, 0, false},
		{"never a member", "n4", shrunk, 0, false},
	} {
		if got := l.state.disowns(test.server, test.id, test.generation); got != test.want {
			t.Errorf("%s: disowned is %v", test.name, got)
		}
	}
}

func TestConvergenceOfAnEarlierRevisionIsRefused(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "")
	id := l.do(request{Op: opCreate, Spec: stream("S", 3)}).ID
	first := l.do(request{Op: opUpdate, ID: id, Spec: stream("S", 1), Name: "n2"})
	l.do(request{Op: opUpdate, ID: id, Spec: stream("S", 3)})
	second := l.do(request{Op: opUpdate, ID: id, Spec: stream("S", 1), Name: "n2"})
	l.refuses(request{Op: opConverged, ID: id, List: first.Members, Revision: first.Revision}, ErrConflict)
	l.do(request{Op: opConverged, ID: id, List: second.Members, Revision: second.Revision})
}

func TestMoveCanBeCancelledButNotOverlapped(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "old", "old", "new", "new")
	id := l.do(request{Op: opCreate, Spec: stream("S", 2, "old")}).ID
	l.refuses(request{Op: opCancelChange, ID: id}, ErrNoChange)
	l.refuses(request{Op: opReplacePeer, ID: id, Name: "n3"}, ErrNotMember)
	l.refuses(request{Op: opUpdate, ID: id, Spec: stream("S", 1, "new")}, ErrMoveAndScale)
	if a := l.do(request{Op: opUpdate, ID: id, Spec: stream("S", 2, "new")}); sorted(a.Members) != "n3 n4" {
		t.Fatalf("moving: %+v", a)
	}
	l.refuses(request{Op: opUpdate, ID: id, Spec: stream("S", 1, "new")}, ErrMoveInProgress)
	a := l.do(request{Op: opCancelChange, ID: id})
	if sorted(a.Members) != "n1 n2" || sorted(a.Leaving) != "n3 n4" || a.Placement.Tags[0] != "old" {
		t.Errorf("cancelled: %+v", a)
	}
}

func TestRemovalKeepsAMajorityAndTheOnlyCopy(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "only")
	single := l.do(request{Op: opCreate, Spec: stream("ONE", 1, "only")}).ID
	wide := l.do(request{Op: opCreate, Spec: stream("WIDE", 3)}).ID
	l.peers["n3"].member = false
	l.refuses(request{Op: opRemoveServer, Name: "n2"}, ErrNoMajority)
	l.do(request{Op: opRemoveServer, Name: "n3"})
	l.must((*step).replaceRemoved)
	if a, b := l.Get(single), l.Get(wide); sorted(a.Members) != "n3" || sorted(b.Members) != "n1 n2" {
		t.Fatalf("members are %v and %v", a.Members, b.Members)
	}
	l.peers["n3"].member = true
	if l.must((*step).registerServers); len(l.Servers()) != 2 {
		t.Fatal("the removed server is back with its old incarnation")
	}
	l.change("n3", func(s *ServerInfo) { s.Incarnation++ })
	if l.must((*step).replaceRemoved); len(l.Get(wide).Members) != 3 {
		t.Errorf("the new server has not filled the gap: %+v", l.Get(wide))
	}
}

func TestEvacuatedServerIsNotChosenAgain(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "")
	id := l.do(request{Op: opCreate, Spec: stream("S", 3)}).ID
	l.must(func(s *step) error { return s.evacuate("n2") })
	if l.must((*step).replaceRemoved); sorted(l.Get(id).Members) != "n1 n3" {
		t.Errorf("%+v", l.Get(id))
	}
}

func TestServerBelowTheFormatLevelIsNotAdmitted(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "")
	l.state.cluster.Level = FormatLevel
	for name, level := range map[string]int{"old": FormatLevel - 1, "new": FormatLevel + 1} {
		l.peers[name] = &peer{Info: ServerInfo{Name: name, Level: level}, known: true, member: true}
	}
	l.must((*step).registerServers)
	if l.state.member("old") != nil || l.state.member("new") == nil || l.Level() != FormatLevel {
		t.Errorf("level %d with %+v", l.Level(), l.Servers())
	}
	newer := put(clusterKey, fmt.Appendf(nil, `{"level":%d}`, FormatLevel+1))
	if _, err := newState(FormatLevel).apply(&newer); !errors.As(err, new(levelError)) {
		t.Errorf("reading a newer format: %v", err)
	}
}

func TestStreamsFollowTheNewNameOfTheirCluster(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "", "@B")
	id := l.do(request{Op: opCreate, Spec: stream("S", 2)}).ID
	for _, name := range []string{"n1", "n2", "n3"} {
		if got := l.Get(id).Cluster; got != "A" {
			t.Fatalf("the stream is in %q, although %s is still in A", got, name)
		}
		l.change(name, func(s *ServerInfo) { s.Cluster = "renamed" })
		l.must((*step).followClusterNames)
	}
	a := l.do(request{Op: opUpdate, ID: id, Spec: stream("S", 3)})
	if a.Cluster != "renamed" || len(a.Members) != 3 || slices.Contains(a.Members, "n4") {
		t.Errorf("after scaling up: %+v", a)
	}
}

func TestEveryServerGetsATurnAtASharedStoreThatOthersCannotOpen(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "", "")
	var owners []string
	for range l.peers {
		for name := range l.peers {
			offered := []string{"db"}
			if name == l.Owner("db").Owner {
				offered = nil
			}
			l.change(name, func(s *ServerInfo) { s.SharedStores = offered })
		}
		l.must(func(s *step) error { return s.assignStores(s.now) })
		owners = append(owners, l.Owner("db").Owner)
	}
	if len(slices.Compact(slices.Sorted(slices.Values(owners)))) != len(l.peers) {
		t.Errorf("the owners were %v", owners)
	}
}

func TestSharedStoreMovesWithItsStreams(t *testing.T) {
	t.Parallel()
	l := newLeader(t, "", "")
	for name := range l.peers {
		l.change(name, func(s *ServerInfo) { s.File.Shared, s.SharedStores = "db", []string{"db"} })
	}
	assign := func(s *step) error { return s.assignStores(s.now) }
	l.must(assign)
	l.refuses(request{Op: opCreate, Spec: stream("S", 1)}, ErrStoreUnavailable)
	first := l.Owner("db")
	first.DataID = "x"
	l.do(request{Op: opConfirmStore, Opened: first})
	id := l.do(request{Op: opCreate, Spec: stream("S", 1)}).ID
	l.refuses(request{Op: opUpdate, ID: id, Spec: stream("S", 2)}, ErrSharedStore)

	l.peers["n1"].member, l.peers["n1"].lastSeen = false, time.Now().Add(time.Hour)
	if l.must(assign); l.Owner("db").Owner != "n1" {
		t.Fatal("the store has moved without delay")
	}
	l.peers["n1"].lastSeen = time.Now().Add(-failoverDelay)
	l.must(assign)
	if l.must((*step).followStores); sorted(l.Get(id).Members) != "n2" {
		t.Fatalf("after the failover: %+v", l.Get(id))
	}
	l.refuses(request{Op: opConfirmStore, Opened: first}, ErrConflict)
	second := l.Owner("db")
	second.DataID = "y"
	if _, err := l.request("n2", request{Op: opConfirmStore, Opened: second}); !errors.Is(err, ErrOtherData) {
		t.Errorf("confirming another database: %v", err)
	}
}

// No sequence of requests may leave a stream without a copy, or tell a server to delete one before a change converged.
func TestRandomRequestsNeverDiscardALiveCopy(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		l := newLeader(t, "a", "a", "b", "b", "a b")
		id := l.do(request{Op: opCreate, Spec: stream("S", rapid.IntRange(1, 3).Draw(t, "replicas"))}).ID
		for range 30 {
			before, server := l.Get(id), fmt.Sprint("n", rapid.IntRange(1, 5).Draw(t, "server"))
			q := request{ID: id, Name: server, Released: map[ID]uint64{id: before.Revision}}
			q.Op = rapid.SampledFrom([]operation{
				opUpdate, opUpdate, opConverged, opRelease, opReplacePeer, opCancelChange, opRemoveServer,
			}).Draw(t, "operation")
			if q.Op == opConverged {
				q.List = before.Members
				q.Revision = before.Revision
			} else if q.Op == opUpdate {
				tags := rapid.SampledFrom([][]string{nil, {"a"}, {"b"}}).Draw(t, "tags")
				q.Spec = stream("S", rapid.IntRange(1, 3).Draw(t, "replicas"), tags...)
			}
			_, _ = l.request(server, q) // many are refused
			l.must((*step).replaceRemoved)
			a := l.Get(id)
			kept := before.Holders()
			if q.Op == opConverged {
				kept = before.Members
			}
			holders := slices.Sorted(slices.Values(a.Holders()))
			if len(a.Members) == 0 || len(without(kept, holders...)) > 0 ||
				len(slices.Compact(holders)) != len(a.Holders()) || len(a.Leaving) > 0 && a.Change == nil {
				t.Fatalf("%s turned %+v into %+v", q.Op, before, a)
			}
			var decoded Assignment
			encoded, _ := json.Marshal(a)
			if json.Unmarshal(encoded, &decoded) != nil || !reflect.DeepEqual(&decoded, a) {
				t.Fatalf("%+v is read back as %+v", a, decoded)
			}
		}
	})
}

func TestChoiceOfFounders(t *testing.T) {
	t.Parallel()
	two := func(a, b Topology) map[string]status {
		return map[string]status{
			"a": {Info: ServerInfo{Cluster: "A"}, Topology: &a}, "b": {Info: ServerInfo{Cluster: "A"}, Topology: &b},
		}
	}
	lists := func(other string, unanswered int) Topology {
		return Topology{Peers: []string{other}, Configured: []string{other}, Unanswered: unanswered}
	}
	for _, test := range []struct {
		name     string
		statuses map[string]status
		late     bool
		want     string
	}{
		{"all routes answer", two(lists("b", 0), lists("a", 0)), false, ""},
		{"a seed", two(Topology{}, lists("a", 0)), false, ""},
		{"alone", map[string]status{"a": {Topology: &Topology{}}}, true, "no other Trellis server"},
		{"two of three, early", two(lists("b", 1), lists("a", 1)), false, "do not answer"},
		{"two of three, late", two(lists("b", 1), lists("a", 1)), true, ""},
		{"two of four", two(lists("b", 2), lists("a", 2)), true, "do not answer"},
		{"different lists", two(Topology{}, lists("a", 1)), true, "do not answer"},
		{"a peer is silent", two(lists("b", 0), lists("c", 0)), true, `"c" does not answer`},
		{"a gateway is missing", two(Topology{Clusters: []string{"B"}}, lists("a", 0)), true, `cluster "B"`},
	} {
		founders, err := chooseFounders(test.statuses, nil, test.late)
		if (err == nil) != (test.want == "") || err == nil && len(founders) != 2 ||
			err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, %v", test.name, founders, err)
		}
	}
}

func FuzzDocument(f *testing.F) {
	f.Add(clusterKey, []byte(`{"level":1,"revision":7}`))
	f.Add(serverPrefix+"n1", []byte(`{"name":"n1","tags":["a"]}`))
	f.Add(streamPrefix+ID{}.String(), []byte(`{"account":"A","name":"S","replicas":3,"members":["n1"],"max_bytes":5}`))
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		s, op := newState(FormatLevel), put(key, value)
		a, err := s.apply(&op)
		if err != nil || a == nil {
			return
		}
		op = storage.Op{Kind: storage.Delete, Document: storage.Document{Key: []byte(streamPrefix + a.ID.String())}}
		if _, err := s.apply(&op); err != nil || len(s.streams)+len(s.accounts) != 0 {
			t.Fatalf("deleting leaves %+v: %v", s, err)
		}
		for name, left := range s.loads {
			if left != (load{}) {
				t.Fatalf("%s keeps the load %+v", name, left)
			}
		}
	})
}
