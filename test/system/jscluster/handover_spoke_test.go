//go:build integration

package jscluster

import (
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestAMoveAcrossALeafNodeConnectionStoresEachPublishOnce(t *testing.T) {
	testsize.ExtendedOnly(t)
	vnet.Test(t, func(t *testing.T) {
		c := startSites(t, "FAR")
		hub, spokes := c.Servers[0], slices.Concat(c.clusters["EDGE"], c.clusters["FAR"])
		app := connect(t, hub, "app")
		in := func(cluster string) string { return `,"storage":"memory","placement":{"cluster":"` + cluster + `"}` }
		app.create("S", 2, in("EAST"))
		l := newHandoverLoad(app)
		for _, s := range spokes {
			c.Link(hub, s).SetLatency(15 * time.Millisecond)
		}
		for _, s := range c.Servers {
			connect(t, s, "app").subscribe("S.>")
		}
		time.Sleep(time.Second) // for the interest
		for _, s := range append(spokes, c.clusters["EAST"]...) {
			l.publish(connect(t, s, "app"), "S")
		}
		for _, cluster := range []string{"EDGE", "FAR", "EAST"} {
			app.must("STREAM.UPDATE.S", streamConfig("S", 2, in(cluster)), nil)
			app.awaitInfo("S", "the move", func(info *api.StreamInfo) bool {
				return info.Cluster.Name == cluster && info.Cluster.Desired == nil && info.Cluster.Leader != ""
			})
		}
		l.expectNoLoss()
	})
}
