package replica_test

import (
	"context"
	"testing"
	"time"

	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// A server that stops while it opens a replica must not take the failed load for damage, since a sole voter has no
// replica to copy.
func TestInterruptedOpenLeavesTheReplicaUsable(t *testing.T) {
	for limit := 250 * time.Microsecond; limit < 5*time.Millisecond; limit += 250 * time.Microsecond {
		t.Run(limit.String(), func(t *testing.T) {
			inCluster(t, "a", func(t *testing.T, c *cluster) {
				s, err := c.boot("a")
				c.check(err)
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				if err := s.openReplicaWithin(ctx); err != nil {
					s.shutDown()
				} else {
					c.check(s.replica.Close(t.Context()))
					c.crash("a", faulty.LoseNothing())
				}
				c.start("a")
				c.leader().publish("s", "after the restart")
			})
		})
	}
}
