package consensus

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// forkHistory leaves a stopped, with 10 values that b and c do not know. Those two were restored together, so nothing
// could stop them from electing a leader.
func forkHistory(c *testCluster, beforeTheGroup bool) {
	c.start("abc")
	c.write(3, 0)
	c.converge()
	restoreB, restoreC := c.snapshot("b"), c.snapshot("c")
	c.write(10, 0)
	c.converge()
	c.crashWith("a", faulty.LoseNothing())
	if beforeTheGroup {
		c.reuseIdentity = true
		c.wipe("bc")
		c.forget(0)
	} else {
		restoreB()
		restoreC()
		c.forget(3)
	}
	c.start("bc")
}

func TestReplicaWithAnotherHistoryDiscardsIt(t *testing.T) {
	for name, test := range map[string]struct {
		beforeTheGroup bool
		writes         int
	}{
		"later term, shorter log": {writes: 2},
		"later term, longer log":  {writes: 20},
		"same term, longer log":   {beforeTheGroup: true, writes: 20},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *testCluster) {
				forkHistory(c, test.beforeTheGroup)
				c.write(test.writes, 0)
				c.mu.Lock()
				history := c.history
				c.history = map[uint64]string{} // a reports its own when it loads
				c.mu.Unlock()
				c.start("a")
				c.mu.Lock()
				c.history = history
				c.mu.Unlock()
				c.converge()
				if _, journal := c.findings(); !strings.Contains(journal, "another history than its leader") {
					t.Error("the difference was not logged")
				}
			})
		})
	}
}

// With equal terms Raft accepts the leader's entries, but they do not continue the follower's steps.
func TestFollowerThatSkipsTheLeadersStepsDiscardsItsState(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		c.start("abc")
		c.write(3, 0)
		c.converge()
		time.Sleep(time.Second)
		g := c.group("c")
		g.mu.Lock()
		g.position.number--
		g.mu.Unlock()
		c.write(3, 0)
		c.converge()
	})
}

func TestHeartbeatsShowALeaderWhoseLogLacksAppliedEntries(t *testing.T) {
	t.Parallel()
	in, at := new(instance), position{index: 16, leaderEpoch: 3, number: 13}
	beat := &frame{term: 2, body: leaderState{appliedStep{5, 3, 2}, 5}.encode()}
	if found := in.checkHeartbeatLocked(beat, &at); found != "" {
		t.Errorf("one heartbeat may have been overtaken by entries, but: %s", found)
	}
	if in.checkHeartbeatLocked(beat, &at) == "" {
		t.Error("the second heartbeat was accepted")
	}
}

func TestLeaderStateRoundTrips(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		n := rapid.SliceOfN(rapid.Uint64(), 4, 4).Draw(t, "numbers")
		want := leaderState{appliedStep{n[0], n[1], n[2]}, n[3]}
		data := want.encode()
		if got, err := decodeLeaderState(data); err != nil || got != want {
			t.Fatalf("got %+v, %v", got, err)
		}
		if _, err := decodeLeaderState(data[:len(data)-1]); err == nil {
			t.Fatal("a truncated state was accepted")
		}
	})
}
