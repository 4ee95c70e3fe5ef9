//go:build integration

package jscluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// expectNoAdviceToGiveUp reads the log and the health check of each running server, and asks its doctor.
func (c *cluster) expectNoAdviceToGiveUp() {
	c.t.Helper()
	for _, s := range c.Servers {
		if !s.Running() {
			continue
		}
		sys := connect(c.t, s, "sys")
		for _, text := range append(s.Log.Lines(), sys.healthz(s).Error) {
			if strings.Contains(text, "--accept-loss") {
				c.t.Fatalf("%s says: %s", s.Name, text)
			}
		}
		doctorClient{sys}.until(func(r doctor.Result) bool {
			offersOutright := func(f doctor.Finding) bool { return f.Accept != nil && !f.MayPass }
			if i := slices.IndexFunc(r.Findings, offersOutright); i >= 0 {
				c.t.Fatalf("doctor on %s does not say that waiting may do: %+v", s.Name, r.Findings[i])
			}
			return true
		})
	}
}

func TestRestartsThatHealGetNoAdviceToGiveUpData(t *testing.T) {
	stops := map[string]func(*testcluster.Server){
		"stopped": (*testcluster.Server).Stop, "killed": (*testcluster.Server).Kill,
	}
	// The servers stop and start in these orders, with a pause that outlasts every grace period of the log.
	for _, order := range [][]int{{0, 1, 2}, {2, 1, 0}, {1, 2}} {
		for how, stop := range stops {
			for _, wiped := range []bool{false, true} {
				t.Run(fmt.Sprintf("%v %s wiped=%t", order, how, wiped), func(t *testing.T) {
					vnet.Test(t, func(t *testing.T) { testRestartGetsNoAdviceToGiveUp(t, order, stop, wiped) })
				})
			}
		}
	}
}

// testRestartGetsNoAdviceToGiveUp restarts servers. If wiped is set, the first one returns without its directory,
// as a pod without a volume does.
func testRestartGetsNoAdviceToGiveUp(t *testing.T, order []int, stop func(*testcluster.Server), wiped bool) {
	c := reserveCluster(t, 3)
	for _, s := range c.Servers {
		if wiped {
			s.Settings.Config = strings.Replace(s.Settings.Config, "lost_volume: wait", "lost_volume: resume", 1)
		}
	}
	app := connect(t, c.start().Servers[0], "app")
	app.create("ONE", 1, on(c.Servers[order[0]].Name))
	app.publish("ONE", 1, 5)
	app.create("S", 3, "")
	app.create("MEMORY", 3, `,"storage":"memory"`)
	app.publish("S", 1, 5)
	app.publish("MEMORY", 1, 5)
	time.Sleep(3 * time.Second) // all servers get the messages and the marks
	pause := func() {
		time.Sleep(12 * time.Second)
		c.expectNoAdviceToGiveUp()
	}
	for _, i := range slices.Backward(order) {
		stop(c.Servers[i])
		pause()
	}
	if wiped {
		takeDirectory(t, c.Servers[order[0]])
	}
	for _, i := range order {
		c.Servers[i].Start()
		pause()
	}
	c.awaitHealthy()
	c.expectNoAdviceToGiveUp()
	connect(t, c.Servers[0], "app").expectMessages("S", 5)
}
