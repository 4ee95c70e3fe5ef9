//go:build integration

package jscluster

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestMaxHAAssetsIsReportedAndCountsOnlyReplicatedStreams(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3)
		edit := func(old, new string) {
			for _, s := range c.Servers {
				s.Settings.Config = strings.Replace(s.Settings.Config, old, new, 1)
			}
		}
		edit("jetstream {", "jetstream { limits { max_ha_assets: 1 },")
		c.start()
		app, sys := connect(t, c.Servers[0], "app"), connect(t, c.Servers[0], "sys")
		expectLimit := func(want int) {
			var jsz struct{ Limits map[string]int }
			var varz struct {
				JetStream struct{ Limits map[string]int }
			}
			sys.monitor(sys.server, "JSZ", "", &jsz)
			sys.monitor(sys.server, "VARZ", "", &varz)
			if jsz.Limits["max_ha_assets"] != want || varz.JetStream.Limits["max_ha_assets"] != want {
				t.Errorf("/jsz has %v and /varz %v, want %d", jsz.Limits, varz.JetStream.Limits, want)
			}
		}
		expectLimit(1)
		app.create("S", 3, "")
		app.putDurable("worker", "")
		app.create("ONE", 1, "")
		app.refused("STREAM.CREATE.T", streamConfig("T", 3, ""), api.ErrClusterNoPeers.Code, "")

		edit("max_ha_assets: 1", "max_ha_assets: 2")
		for _, s := range c.Servers {
			s.Reload()
		}
		time.Sleep(3 * time.Second)
		expectLimit(2)
		app.create("T", 3, "")
	})
}

func TestScalingUpKeepsToMaxHAAssetsOnTheServerThatHasTheStream(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3)
		limited := c.Servers[0]
		limited.Settings.Config = strings.Replace(limited.Settings.Config,
			"jetstream {", "jetstream { limits { max_ha_assets: 1 },", 1)
		app := connect(t, c.start().Servers[0], "app")
		for _, name := range []string{"S", "T"} {
			app.create(name, 1, on(limited.Name))
			app.must("STREAM.UPDATE."+name, streamConfig(name, 1, ""), nil)
		}
		app.must("STREAM.UPDATE.S", streamConfig("S", 3, ""), nil)
		app.refused("STREAM.UPDATE.T", streamConfig("T", 3, ""), api.ErrClusterNoPeers.Code, "")
	})
}
