package consensus

import (
	"sync/atomic"
	"testing"
	"time"
)

// A new leader does not know how long a follower's log is. It learns that from the follower's refusal.
func TestNewLeaderSendsAFollowerOnlyTheEntriesThatItLacks(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		const shared = 40
		var behind atomic.Value
		var repeated atomic.Bool
		c.watchFrame = func(to string, f *frame) {
			isOld := f.kind == kindAppend && len(f.entries) > 0 && f.index < shared
			if to == behind.Load() && (isOld || f.kind == kindSnapshot) {
				repeated.Store(true)
			}
		}
		leader, followers := c.idleLeader()
		for range shared {
			commitOne(t, leader)
		}
		time.Sleep(5 * time.Second)
		c.crash(followers[0])
		behind.Store(followers[0])
		c.write(3, 0)
		c.crash(leader.name)
		c.start(leader.name)
		c.write(1, 0)
		c.start(followers[0])
		c.converge()
		if repeated.Load() {
			t.Error("the follower was sent entries that it had")
		}
	})
}
