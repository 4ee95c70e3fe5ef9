package controller

import (
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

// staleAfter is how long a replica may fail to be current before it looks for a leader that has gone on without it.
const staleAfter = 500 * time.Millisecond

// freshness tracks whether a replica's data is recent enough to answer reads.
type freshness struct {
	recent   atomic.Bool // the replica has been current, and no leader is known to have left it behind since
	watching atomic.Bool // a goroutine looks for such a leader
}

// Readable reports whether a replica may answer reads. It may once it has been current. It goes on while the stream has
// no leader, but stops when a leader has left it behind.
func (c *Copy) Readable() bool {
	r := c.Replica()
	if r == nil || !c.serves() {
		return false
	}
	status := r.Group().Status()
	return intact(&status) && (status.Current || c.freshness.recent.Load())
}

func intact(status *consensus.Status) bool {
	return !status.CatchingUp && !status.Removed && status.Err == nil
}

// watchFreshness follows the status of the replica.
func (c *Copy) watchFreshness(status *consensus.Status) {
	f := &c.freshness
	if status.Current || !intact(status) {
		f.recent.Store(intact(status))
		return
	}
	if !f.recent.Load() {
		return
	}
	watched := f.watching.Swap(true)
	if !watched {
		c.controller.spawn(c.lookForLeader)
	}
}

// lookForLeader runs while a replica that answers reads is not current.
func (c *Copy) lookForLeader() {
	ctx, f := c.controller.ctx, &c.freshness
	defer c.Wake()
	defer f.watching.Store(false)
	for wait.Sleep(ctx, staleAfter) {
		r := c.Replica()
		if r == nil || r.Group().Current() {
			return
		}
		if r.Group().HasLeaderAnywhere(ctx) && !r.Group().Current() {
			f.recent.Store(false)
			c.service.Sync()
			return
		}
	}
}
