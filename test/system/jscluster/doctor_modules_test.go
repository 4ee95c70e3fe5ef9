//go:build integration

package jscluster

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestDoctorListsTheFindingsOfAnotherServersModule(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		var repaired atomic.Bool
		findings := func(context.Context) []module.Finding {
			if repaired.Load() {
				return nil
			}
			return []module.Finding{{Name: "billing", Summary: "is down", Advice: "Start it."}}
		}
		probe := module.Module{Name: "probe", New: func(*module.Host) []module.Component {
			return []module.Component{{Findings: findings}}
		}}
		c := startCluster(t, 3)
		last := c.Servers[2]
		last.Stop()
		last.Modules = []module.Module{streams.Module(), jetstream.Module(), probe}
		last.Start()
		d := doctorOf(t, c.Servers[0])
		if f := d.await("probe:billing is down. Start it."); f.Server != last.Name {
			t.Errorf("the finding is of server %q, want %q", f.Server, last.Name)
		}
		repaired.Store(true)
		d.awaitWell()
	})
}
