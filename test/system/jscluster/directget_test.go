//go:build integration

package jscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// localGets returns how many of some gets were answered without a round trip to another server.
func localGets(t *testing.T, s *testcluster.Server, gets int) (local int) {
	app := connect(t, s, "app")
	for i := range gets {
		value := fmt.Sprint(s.Name, i)
		_, err := app.nc.Request("KV.key", []byte(value), testcluster.Patience)
		check(t, err)
		began := time.Now()
		m, err := app.nc.Request("$JS.API.DIRECT.GET.KV.KV.key", nil, testcluster.Patience)
		check(t, err)
		if time.Since(began) < getDistance && string(m.Data) == value {
			local++
		}
	}
	return local
}

const getDistance = 5 * time.Millisecond

func TestOnlyTheLeaderAnswersAllDirectGetsOfItsOwnServer(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const gets = 40
		c := startCluster(t, 3)
		app := connect(t, c.Servers[0], "app")
		leader := app.create("KV", 3, `,"allow_direct":true`).Cluster.Leader
		app.must("STREAM.CREATE.COPY", fmt.Sprintf(
			`{"name":"COPY","mirror":{"name":"KV"},"allow_direct":true,"mirror_direct":true%s}`, on(leader)), nil)
		for i, s := range c.Servers {
			c.Link(s, c.Servers[(i+1)%3]).SetLatency(getDistance)
		}
		for range 3 {
			time.Sleep(2 * time.Second)
			for _, s := range c.Servers {
				if local := localGets(t, s, gets); (local == gets) != (s.Name == leader) {
					t.Errorf("%s has answered %d of its %d gets at once, and %s leads", s.Name, local, gets, leader)
				}
			}
			leader = app.stepDown("KV")
		}
	})
}

func TestOtherReplicasAnswerDirectGetsWhileTheLeadersReadsAreStalled(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const gets = 40
		c, drivers := reserveCluster(t, 3), make(map[string]*pausingDriver)
		for _, s := range c.Servers {
			drivers[s.Name] = new(pausingDriver)
			s.Drivers.Storage = append(s.Drivers.Storage, drivers[s.Name])
			s.Settings.Config += fmt.Sprintf("\nstorage { main { driver: pausing, dir: %q } }", t.TempDir())
		}
		c.start()
		leader := c.named(connect(t, c.Servers[0], "app").create("KV", 3, `,"allow_direct":true`).Cluster.Leader)
		app := connect(t, leader, "app")
		app.publish("KV", 1, gets)
		time.Sleep(time.Second)
		drivers[leader.Name].paused.Lock()
		answered := 0
		for seq := range gets {
			request := fmt.Appendf(nil, `{"seq":%d}`, seq+1)
			if _, err := app.nc.Request("$JS.API.DIRECT.GET.KV", request, 100*time.Millisecond); err == nil {
				answered++
			}
		}
		drivers[leader.Name].paused.Unlock()
		if answered < gets/4 {
			t.Errorf("%d of %d gets were answered", answered, gets)
		}
		time.Sleep(time.Second)
		for _, s := range c.except(leader.Name) {
			c.Link(leader, s).SetLatency(getDistance)
		}
		app.lead("KV", leader.Name)
		if local := localGets(t, leader, gets); local != gets {
			t.Errorf("afterwards, the leader answers %d of %d", local, gets)
		}
	})
}
