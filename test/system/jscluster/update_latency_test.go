//go:build integration

package jscluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestStreamUpdateWaitsForNoTimerOfTheMetaGroup(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		leader, followers := c.metaRoles()
		app := connect(t, leader, "app")
		app.create("S", 3, "")
		app.leadWhenReady("S", followers[0].Name)
		c.separate(200 * time.Microsecond)
		// A follower that has served a read gets notices of the next 256 commits in any case.
		const earlier, measured = 260, 15
		var took []time.Duration
		for i := range earlier + measured {
			began := time.Now()
			app.must("STREAM.UPDATE.S", streamConfig("S", 3, fmt.Sprintf(`,"description":"%d"`, i)), nil)
			took = append(took, time.Since(began))
		}
		const timer = 5 * time.Millisecond
		if last := slices.Sorted(slices.Values(took[earlier:])); last[measured/2] >= timer {
			t.Errorf("the last updates took %v", last)
		}
	})
}
