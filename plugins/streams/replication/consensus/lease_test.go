package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

// longPromise is much longer than an election takes, but ends before a candidate gives up and another one competes.
const longPromise = minElectionPause / 4

// withLease runs a test on a group of three whose leader has just got a lease, from the only follower that it reaches.
func withLease(t *testing.T, test func(t *testing.T, c *testCluster, leader, promiser, other *testServer)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, "abc", 1)
		c.promiseTime = longPromise
		defer c.close()
		leader, followers := c.idleLeader()
		c.net.Cut(leader.name, followers[1])
		if err := <-leader.read(); err != nil || !leader.toy.group.HoldsLease() {
			t.Fatalf("the round gave no lease: %v", err)
		}
		test(t, c, leader, c.server(followers[0]), c.server(followers[1]))
	})
}

// awaitSuccessor returns when one of the servers leads, and fails if the old leader has its lease then.
func awaitSuccessor(t *testing.T, old *testServer, servers ...*testServer) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		for _, s := range servers {
			if s.toy.group.currentProposer() == nil {
				continue
			}
			if old.toy.group.HoldsLease() {
				t.Fatalf("%s leads during the lease of %s", s.name, old.name)
			}
			return
		}
	}
	t.Fatal("no successor was elected")
}

func TestLeaseFollowsARoundAndEndsBeforeThePromise(t *testing.T) {
	withIdleLeader(t, func(t *testing.T, c *testCluster, leader *testServer, followers []string) {
		g := leader.toy.group
		c.net.SetLatency(func() time.Duration { return 100 * time.Microsecond })
		if g.HoldsLease() {
			t.Error("there is a lease before any round")
		}
		start := time.Now()
		if err := <-leader.read(); err != nil || !g.HoldsLease() {
			t.Errorf("the round gave no lease: %v", err)
		}
		if c.server(followers[0]).toy.group.HoldsLease() {
			t.Error("a follower has a lease")
		}
		time.Sleep(defaultPromiseTime/2 - time.Since(start))
		if g.HoldsLease() {
			t.Error("the lease outlasts half the promise")
		}
	})
}

func TestNoLeaderIsElectedDuringALease(t *testing.T) {
	withLease(t, func(t *testing.T, c *testCluster, leader, promiser, other *testServer) {
		c.net.Isolate(leader.name)
		promiser.node.down(leader.name)
		other.node.down(leader.name)
		awaitSuccessor(t, leader, promiser, other)
	})
}

func TestReloadedReplicaKeepsItsPromise(t *testing.T) {
	withLease(t, func(t *testing.T, c *testCluster, leader, promiser, _ *testServer) {
		c.net.Isolate(leader.name)
		c.crash(promiser.name)
		c.start(promiser.name)
		start := time.Now()
		c.server(promiser.name).toy.group.disk.Load().vote.awaitPromise()
		if leader.toy.group.HoldsLease() || time.Since(start) < longPromise/2 {
			t.Errorf("it may vote after %v", time.Since(start))
		}
	})
}

func TestTransferEndsALease(t *testing.T) {
	withLease(t, func(t *testing.T, _ *testCluster, leader, promiser, _ *testServer) {
		transferred := make(chan error, 1)
		go func() { transferred <- leader.toy.group.Transfer(t.Context(), promiser.name) }()
		awaitSuccessor(t, leader, promiser)
		if err := <-transferred; err != nil {
			t.Error(err)
		}
	})
}

func TestChangeOfMembersEndsALease(t *testing.T) {
	withLease(t, func(t *testing.T, _ *testCluster, leader, _, other *testServer) {
		g := leader.toy.group
		in := g.instance.Load()
		start := time.Now()
		removed := raft.ServerID(other.toy.group.Status().Self.id())
		if err := in.raft().RemoveServer(removed, 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		if g.HoldsLease() || time.Since(start) >= longPromise/4 {
			t.Errorf("the lease has not ended with the change, after %v", time.Since(start))
		}
	})
}

func TestAnswerWithoutAPromiseGivesNoLease(t *testing.T) {
	withLease(t, func(t *testing.T, _ *testCluster, leader, promiser, _ *testServer) {
		p, follower := leader.toy.group.currentProposer(), promiser.toy.group.Status().Self
		r := &round{members: p.instance.disk.log.latest(), open: 1, start: readClocks(), promise: longPromise}
		p.rounds.record(p, r, follower, &frame{success: true})
		if len(r.agreed) != 1 || leader.toy.group.HoldsLease() {
			t.Errorf("%d followers agree, and the lease is %v", len(r.agreed), p.rounds.lease.length)
		}
	})
}

func TestLeaseEndsByEitherClock(t *testing.T) {
	t.Parallel()
	start := readClocks()
	l := lease{start: start, length: 2 * time.Second}
	for name, test := range map[string]struct {
		monotonic, wall time.Duration
		want            bool
	}{
		"both within it":          {time.Second, time.Second, true},
		"machine was suspended":   {time.Second, 2 * time.Second, false},
		"wall clock stands still": {2 * time.Second, 0, false},
		"wall clock was set back": {time.Second, -time.Second, false},
	} {
		if got := l.covers(clocks{start.monotonic.Add(test.monotonic), start.wall.Add(test.wall)}); got != test.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestPromisesRoundTripWithinTheirLimit(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		promise := time.Duration(rapid.Int64Min(0).Draw(t, "promise"))
		body := encodePromise(promise)
		if got := decodePromise(body, time.Second); got != min(promise, time.Second) {
			t.Fatalf("got %v", got)
		}
		if got := decodePromise(body[:rapid.IntRange(0, len(body)-1).Draw(t, "cut")], time.Second); got != 0 {
			t.Fatalf("a part of the body promises %v", got)
		}
	})
}

func FuzzDecodePromise(f *testing.F) {
	f.Add(encodePromise(defaultPromiseTime))
	f.Fuzz(func(t *testing.T, body []byte) {
		if got := decodePromise(body, time.Second); got < 0 || got > time.Second {
			t.Fatalf("got %v", got)
		}
	})
}
