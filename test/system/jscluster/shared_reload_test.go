//go:build integration

package jscluster

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
)

func TestAnOwnerKeepsItsStoreThroughASlowReload(t *testing.T) {
	t.Parallel()
	c := reserveCluster(t, 3, "storage { db "+startDatabase(t, "postgres")("a_")+" }").start()
	owner := c.sharedOwner()
	app := connect(t, owner, "app")
	app.create("S", 1, "")
	control, _ := module.Find[wiring.Control](owner.Node().Host())
	const beyondLeaderlessLimit = 7 * time.Second
	for _, reload := range []time.Duration{beyondLeaderlessLimit, 0} { // the second waits for the work behind the first
		check(t, control.Exclusively(t.Context(), func() error {
			time.Sleep(reload)
			return nil
		}))
	}
	app.publish("S", 1, 1)
	if owner.Log.Count("Storage closed") > 0 {
		t.Error("the owner has given its store up, although the cluster had a leader")
	}
}
