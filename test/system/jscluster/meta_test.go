//go:build integration

package jscluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestAssignmentsSurviveFailoverAndRestart(t *testing.T) {
	vnet.Test(t, testAssignmentsSurviveFailoverAndRestart)
}

func testAssignmentsSurviveFailoverAndRestart(t *testing.T) {
	c := startMeta(t, "", "", "")
	leader := c.settle(c.Servers...)
	id, follower := metaOf(leader).ID(), c.others(leader)[0]
	a := c.create(follower, spec("A", 3))
	if got := metaOf(follower).Lookup(unservedAccount, "A"); got == nil || got.ID != a.ID || len(got.Founders) != 3 {
		t.Fatalf("the server that asked has %+v", got)
	}
	existing, err := metaOf(follower).Create(c.context(), spec("A", 1), "")
	if !errors.Is(err, meta.ErrNameInUse) || existing.ID != a.ID {
		t.Errorf("same name: %+v, %v", existing, err)
	}
	var placement *meta.PlacementError
	if _, err := metaOf(follower).Create(c.context(), spec("B", 5), ""); !errors.As(err, &placement) {
		t.Errorf("five replicas: %v", err)
	}

	leader.Stop()
	successor := metaOf(c.settle(c.others(leader)...))
	c.await("the stopped server is offline", func() bool {
		online := func(s meta.Server) bool { return s.Name == leader.Name && s.Online }
		return !slices.ContainsFunc(successor.Servers(), online)
	})
	if b := c.create(follower, spec("B", 3)); b.Members[2] != leader.Name {
		t.Errorf("members %v do not end with the server that is offline", b.Members)
	}
	leader.Start()
	c.awaitStreams(c.Servers, "A", "B")

	for _, s := range c.Servers {
		s.Stop()
	}
	follower.Start()
	c.awaitStreams([]*testcluster.Server{follower}, "A", "B")
	if _, err := metaOf(follower).Create(c.context(), spec("C", 1), ""); !errors.Is(err, meta.ErrNoLeader) {
		t.Errorf("without a majority: %v", err)
	}
	leader.Start()
	c.settle(leader, follower)
	if metaOf(leader).ID() != id {
		t.Error("the cluster ID has changed")
	}
}

func TestConcurrentCreationsOfOneNameHaveOneWinner(t *testing.T) {
	vnet.Test(t, testConcurrentCreationsOfOneNameHaveOneWinner)
}

func testConcurrentCreationsOfOneNameHaveOneWinner(t *testing.T) {
	c := startMeta(t, "", "", "")
	errs := make([]error, 12)
	var requests sync.WaitGroup
	for i := range errs {
		m, ctx := metaOf(c.Servers[i%3]), c.context()
		requests.Go(func() { _, errs[i] = m.Create(ctx, spec("A", 1), "") })
	}
	requests.Wait()
	others := slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, meta.ErrNameInUse) })
	if len(others) != 1 || others[0] != nil {
		t.Errorf("results other than ErrNameInUse: %v", others)
	}
}

// Who founds it depends on whether the last server comes within ten seconds; TestChoiceOfFounders has those rules.
func TestServersThatStartApartFoundOneCluster(t *testing.T) {
	vnet.Test(t, testServersThatStartApartFoundOneCluster)
}

func testServersThatStartApartFoundOneCluster(t *testing.T) {
	c := reserveMeta(t, "", "", "")
	c.Servers[1].Start()
	c.Servers[2].Start()
	c.await("the two are linked", func() bool { return c.Servers[1].Replication().Transport.Up("n3") })
	c.Servers[0].Start()
	c.settle(c.Servers...)
	founded, joined := 0, 0
	for _, s := range c.Servers {
		founded += s.Log.Count("Founding a JetStream cluster")
		joined += s.Log.Count("Joining the JetStream cluster")
	}
	if founded != 1 || joined != 2 {
		t.Errorf("%d servers have founded a cluster, and %d have joined one", founded, joined)
	}
}

// A proposal that gets no answer for three seconds is followed by another, and the founders then receive both at once.
func TestClusterIsFoundedAfterAStallOfItsProposer(t *testing.T) {
	const latency = 50 * time.Millisecond
	for delay := time.Duration(0); delay <= 4*latency; delay += latency / 2 { // some stall holds the proposal back
		t.Run(delay.String(), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { testStallOfProposer(t, latency, delay) })
		})
	}
}

func testStallOfProposer(t *testing.T, latency, delay time.Duration) {
	c := reserveMeta(t, "", "", "")
	proposer := c.Servers[0]
	links := []*vnet.Link{c.Link(proposer, c.Servers[1]), c.Link(proposer, c.Servers[2])}
	for _, link := range links {
		link.SetLatency(latency)
	}
	for _, s := range c.Servers {
		s.Start()
	}
	c.await("the proposer is linked", func() bool { return len(proposer.Replication().Transport.Peers()) == 2 })
	time.Sleep(delay)
	for _, link := range links {
		link.Stall()
	}
	time.Sleep(3500 * time.Millisecond)
	for _, link := range links {
		link.Heal()
	}
	c.settle(c.Servers...)
}

func TestMajorityBootstrapsAndTheRestJoinsLater(t *testing.T) {
	vnet.Test(t, testMajorityBootstrapsAndTheRestJoinsLater)
}

func testMajorityBootstrapsAndTheRestJoinsLater(t *testing.T) {
	c := reserveMeta(t, "", "", "")
	late := c.Servers[0]
	for _, s := range c.others(late) {
		s.Start()
	}
	c.create(c.settle(c.others(late)...), spec("A", 2))
	late.Start()
	c.settle(c.Servers...)
	c.awaitStreams(c.Servers, "A")
}

func TestServerWithoutJetStreamIsNoMember(t *testing.T) {
	vnet.Test(t, testServerWithoutJetStreamIsNoMember)
}

func testServerWithoutJetStreamIsNoMember(t *testing.T) {
	c := reserveMeta(t, "", "", "")
	c.Servers[0].Settings.Config = ""
	for _, s := range c.Servers {
		s.Start()
	}
	if servers := metaOf(c.settle(c.Servers[1:]...)).Servers(); len(servers) != 2 {
		t.Errorf("the members are %+v", servers)
	}
}

func TestWipedServersRejoin(t *testing.T) { vnet.Test(t, testWipedServersRejoin) }

func testWipedServersRejoin(t *testing.T) {
	c := startMeta(t, "", "", "")
	leader := c.settle(c.Servers...)
	id := metaOf(leader).ID()
	c.create(leader, spec("A", 3))
	c.wipe(leader)
	leader.Start()
	c.settle(c.Servers...)
	c.awaitStreams(c.Servers, "A")

	t.Log("a majority loses its data at once")
	for _, s := range c.others(leader) {
		c.wipe(s)
	}
	for _, s := range c.others(leader) {
		s.Start()
	}
	c.create(c.settle(c.Servers...), spec("B", 3))
	c.awaitStreams(c.Servers, "A", "B")
	for _, s := range c.Servers {
		if metaOf(s).ID() != id {
			t.Errorf("%s has another cluster ID", s.Name)
		}
	}
}

func TestClustersWithDifferentIDsNeverMerge(t *testing.T) {
	vnet.Test(t, testClustersWithDifferentIDsNeverMerge)
}

func testClustersWithDifferentIDsNeverMerge(t *testing.T) {
	c := reserveMeta(t, "", "", "", "")
	left, right := c.Servers[:2], c.Servers[2:]
	for i, side := range [][]*testcluster.Server{left, right} {
		c.route(side...)
		side[0].Start()
		side[1].Start()
		c.create(c.settle(side...), spec(fmt.Sprint("S", i), 2))
	}
	c.route(c.Servers...)
	for _, s := range c.Servers {
		s.Reload()
	}
	c.AwaitMesh()
	for _, s := range c.Servers {
		c.await("both foreign servers are logged", func() bool { return s.Log.Count("another JetStream cluster") == 2 })
	}
	c.create(left[0], spec("T", 2))
	c.awaitStreams(left, "S0", "T")
	c.awaitStreams(right, "S1")
	if servers := metaOf(c.settle(right...)).Servers(); len(servers) != 2 {
		t.Errorf("the members are %+v", servers)
	}
}

func TestRemovedServerIsReplacedAndJoinsAtItsNextStart(t *testing.T) {
	vnet.Test(t, testRemovedServerIsReplacedAndJoinsAtItsNextStart)
}

func testRemovedServerIsReplacedAndJoinsAtItsNextStart(t *testing.T) {
	c := startMeta(t, "", "", "", "")
	leader := c.settle(c.Servers...)
	a := c.create(leader, spec("A", 3))
	gone := c.Servers[slices.IndexFunc(c.Servers, func(s *testcluster.Server) bool { return s.Name == a.Members[0] })]
	rest := c.others(gone)
	gone.Stop()
	m := metaOf(c.settle(rest...))
	if err := m.RemoveServer(c.context(), "n9"); !errors.Is(err, meta.ErrUnknownServer) {
		t.Errorf("unknown server: %v", err)
	}
	if err := m.RemoveServer(c.context(), gone.Name); err != nil {
		t.Fatal(err)
	}
	c.await("the replica is replaced", func() bool {
		a = m.Get(a.ID)
		return a.Role(gone.Name) == meta.Leaving && len(a.Members) == 3 && len(m.Status().Members) == 3
	})
	gone.Start()
	c.settle(c.Servers...)
}

func TestLeaderCanRemoveItself(t *testing.T) { vnet.Test(t, testLeaderCanRemoveItself) }

func testLeaderCanRemoveItself(t *testing.T) {
	c := startMeta(t, "", "", "")
	leader := c.settle(c.Servers...)
	if err := metaOf(leader).RemoveServer(c.context(), leader.Name); err != nil {
		t.Fatal(err)
	}
	next := metaOf(c.settle(c.others(leader)...))
	c.await("it has left", func() bool { return metaOf(leader).Removed() && len(next.Status().Members) == 2 })
}

func TestStepDown(t *testing.T) { vnet.Test(t, testStepDown) }

func testStepDown(t *testing.T) {
	c := startMeta(t, "server_tags: [a]", "server_tags: [b]", "server_tags: [c]")
	leader := c.settle(c.Servers...)
	next, asker := c.others(leader)[1], metaOf(c.others(leader)[0])
	for preferred, want := range map[string]string{
		"n9":        `preferred server "n9" not known`,
		leader.Name: `preferred server "` + leader.Name + `" is already leader`,
		"":          "no replacement peer connected",
	} {
		err := asker.StepDown(c.context(), preferred, meta.Placement{Tags: []string{"x"}})
		if err != meta.StepDownError(want) {
			t.Errorf("preferring %q: %v", preferred, err)
		}
	}
	if err := asker.StepDown(c.context(), next.Name, meta.Placement{}); err != nil {
		t.Fatal(err)
	}
	if got := c.settle(c.Servers...); got != next {
		t.Errorf("%s leads, want %s", got.Name, next.Name)
	}
}

func TestRescueAfterLosingAMajority(t *testing.T) { vnet.Test(t, testRescueAfterLosingAMajority) }

func testRescueAfterLosingAMajority(t *testing.T) {
	c := startMeta(t, "", "", "")
	leader := c.settle(c.Servers...)
	survivor := c.others(leader)[0]
	m := metaOf(survivor)
	c.create(survivor, spec("A", 1))
	if _, err := m.RescueMeta(c.context()); !errors.Is(err, meta.ErrHasLeader) {
		t.Fatalf("with a leader: %v", err)
	}
	for _, s := range c.others(survivor) {
		s.Stop()
	}
	c.await("the survivor is alone", func() bool {
		return m.Leader() == "" && len(survivor.Replication().Transport.Peers()) == 0
	})
	found, err := m.Rescue(c.context(), false)
	if err != nil || len(found) != 1 || found[0].From != survivor.Name || len(found[0].Offline) != 2 || found[0].Done {
		t.Fatalf("dry run: %+v, %v", found, err)
	}
	if found, err = m.Rescue(c.context(), true); err != nil || len(found) != 1 || !found[0].Done {
		t.Fatalf("rescue: %+v, %v", found, err)
	}
	c.create(survivor, spec("B", 1))

	t.Log("the old majority returns, and follows the rescued group")
	for _, s := range c.others(survivor) {
		s.Start()
	}
	c.settle(c.Servers...)
	c.awaitStreams(c.Servers, "A", "B")
}

func TestWatchersSeeChangesInOrderUntilTheTombstoneIsReleased(t *testing.T) {
	vnet.Test(t, testWatchersSeeChangesInOrderUntilTheTombstoneIsReleased)
}

func testWatchersSeeChangesInOrderUntilTheTombstoneIsReleased(t *testing.T) {
	c := startMeta(t, "", "")
	first := c.create(c.Servers[0], spec("A", 2))
	var mu sync.Mutex
	var seen []*meta.Assignment
	m := metaOf(c.Servers[0])
	defer m.Watch(func(a *meta.Assignment) {
		mu.Lock()
		defer mu.Unlock()
		seen = append(seen, a)
	})()
	c.create(c.Servers[1], spec("B", 1))
	tombstone, err := m.Delete(c.context(), first.ID)
	if err != nil || !tombstone.Deleted || tombstone.Role("n1") != meta.Obsolete || m.Lookup(unservedAccount, "A") != nil {
		t.Fatalf("deleting: %+v, %v", tombstone, err)
	}
	for _, s := range c.Servers {
		if err := metaOf(s).Barrier(c.context()); err != nil {
			t.Fatal(err)
		}
		metaOf(s).Release(first.ID)
	}
	c.await("the watcher has seen the tombstone go", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return slices.ContainsFunc(seen, func(a *meta.Assignment) bool { return a.Deleted && len(a.Obsolete) == 0 })
	})
	mu.Lock()
	defer mu.Unlock()
	if m.Get(first.ID) != nil || !slices.IsSortedFunc(seen, func(a, b *meta.Assignment) int {
		return int(a.Revision) - int(b.Revision)
	}) {
		t.Errorf("the tombstone is %+v after %d changes", m.Get(first.ID), len(seen))
	}
}

func TestStoreDirectoryOfAnotherServerIsRefused(t *testing.T) {
	vnet.Test(t, testStoreDirectoryOfAnotherServerIsRefused)
}

func testStoreDirectoryOfAnotherServerIsRefused(t *testing.T) {
	c := startMeta(t, "", "")
	c.wipe(c.Servers[1])
	c.Servers[0].Stop()
	if err := os.Rename(c.dirs[c.Servers[0]], c.dirs[c.Servers[1]]); err != nil {
		t.Fatal(err)
	}
	if err := c.Servers[1].TryStart(); err == nil || !strings.Contains(err.Error(), `belongs to server "n1"`) {
		t.Errorf("starting n2 in the directory of n1: %v", err)
	}
	if _, err := os.Stat(filepath.Join(c.dirs[c.Servers[1]], "cluster-meta")); err != nil {
		t.Error(err)
	}
}
