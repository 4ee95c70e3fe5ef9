//go:build integration

package jscluster

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// setDistance sets the round trip between some servers and all others, and waits until they have measured it.
func (c *cluster) setDistance(roundTrip time.Duration, distant ...*testcluster.Server) {
	for _, near := range c.Servers {
		if slices.Contains(distant, near) {
			continue
		}
		for _, s := range distant {
			c.Link(near, s).SetLatency(roundTrip / 2)
		}
	}
	time.Sleep(time.Minute)
}

// publishSteadily sends messages without waiting for their acks. stop returns their number.
func (c *client) publishSteadily(subject string, perSecond int) (stop func() uint64) {
	stopped, sent := make(chan struct{}), make(chan uint64, 1)
	go func() {
		ticker := time.NewTicker(time.Second / time.Duration(perSecond))
		defer ticker.Stop()
		for n := uint64(0); ; n++ {
			select {
			case <-ticker.C:
			case <-stopped:
				sent <- n
				return
			case <-c.ctx.Done():
				return
			}
			_ = c.nc.PublishRequest(subject, "acks", strconv.AppendUint(nil, n+1, 10)) // a failure shows as a gap
		}
	}()
	return func() uint64 {
		close(stopped)
		return <-sent
	}
}

func TestBusyStreamMovesToDistantServers(t *testing.T) {
	type load struct {
		roundTrip           time.Duration
		perSecond, replicas int
	}
	loads := []load{{300 * time.Millisecond, 400, 1}}
	if testsize.Extended() {
		loads = append(loads, load{160 * time.Millisecond, 2000, 3})
	}
	if testsize.Full() {
		loads = append(loads,
			load{40 * time.Millisecond, 4000, 3}, load{160 * time.Millisecond, 2000, 1},
			load{600 * time.Millisecond, 2000, 1}, load{1200 * time.Millisecond, 200, 3})
	}
	for _, l := range loads {
		t.Run(fmt.Sprintf("%v, %d a second, %d replicas", l.roundTrip, l.perSecond, l.replicas), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := reserveCluster(t, max(2*l.replicas, 3))
				distant := c.Servers[len(c.Servers)-l.replicas:]
				for _, s := range distant {
					s.Settings.Config += `server_tags: ["distant"]`
				}
				c.start()
				created := connect(t, c.Servers[0], "app").create("S", l.replicas, `,"placement":{"tags":["!distant"]}`)
				app := connect(t, c.named(created.Cluster.Leader), "app")
				c.setDistance(l.roundTrip, distant...)

				stop := connect(t, app.server, "app").publishSteadily("S.x", l.perSecond)
				time.Sleep(l.roundTrip)
				began := time.Now()
				app.call("STREAM.UPDATE.S", streamConfig("S", l.replicas, `,"placement":{"tags":["distant"]}`), nil)
				var info api.StreamInfo
				for moved := false; !moved; {
					if time.Since(began) > 5*time.Second+40*l.roundTrip {
						t.Fatalf("the move has not ended: %+v", info.Cluster.Group)
					}
					time.Sleep(l.roundTrip)
					info = api.StreamInfo{}
					app.must("STREAM.INFO.S", "", &info)
					settled := info.Cluster.Group == nil || info.Cluster.Desired == nil
					moved = settled && info.Cluster.Leader >= distant[0].Name
				}
				t.Logf("the move took %v", time.Since(began))
				app.awaitMessages("S", stop())
			})
		})
	}
}

func TestDistantFollowerOfABusyStreamIsCurrentAndCanLead(t *testing.T) {
	for _, roundTrip := range []time.Duration{300 * time.Millisecond, 1200 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 3)
				leader := c.named(connect(t, c.Servers[0], "app").create("S", 3, "").Cluster.Leader)
				app, distant := connect(t, leader, "app"), c.except(leader.Name)[0]
				c.setDistance(roundTrip, distant)

				stop := connect(t, leader, "app").publishSteadily("S.x", int(100*time.Second/roundTrip))
				time.Sleep(2 * roundTrip)
				for range 10 {
					for _, peer := range app.info("S").Cluster.Replicas {
						if !peer.Current {
							t.Fatalf("%s is not current, with a lag of %d", peer.Name, peer.Lag)
						}
					}
					time.Sleep(roundTrip / 3)
				}
				app.lead("S", distant.Name)
				app.awaitMessages("S", stop())
				if now := app.info("S").Cluster.Leader; now != distant.Name {
					t.Errorf("%s leads, want %s", now, distant.Name)
				}
			})
		})
	}
}

func TestSilentFollowerOfABusyStreamIsSoonNotCurrent(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const roundTrip = 200 * time.Millisecond
		c := startCluster(t, 3)
		leader := c.named(connect(t, c.Servers[0], "app").create("S", 3, "").Cluster.Leader)
		app, distant := connect(t, leader, "app"), c.except(leader.Name)[0]
		c.setDistance(roundTrip, distant)
		defer connect(t, leader, "app").publishSteadily("S.x", 400)()
		time.Sleep(2 * roundTrip)
		c.Link(leader, distant).Stall()
		defer c.Link(leader, distant).Heal()
		time.Sleep(3 * roundTrip) // long before its server counts as down
		for _, peer := range app.info("S").Cluster.Replicas {
			if peer.Current != (peer.Name != distant.Name) {
				t.Errorf("%s: current is %v", peer.Name, peer.Current)
			}
		}
	})
}

func TestServersThatAreAllFarApartChangeTheirLeaders(t *testing.T) {
	for _, roundTrip := range []time.Duration{600 * time.Millisecond, 1200 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 3)
				old := c.named(connect(t, c.Servers[0], "app").create("S", 3, "").Cluster.Leader)
				c.setDistance(roundTrip, c.Servers[0])
				c.setDistance(roundTrip, c.Servers[1])
				app := connect(t, old, "app")
				next := c.named(app.stepDown("S"))
				connect(t, old, "sys").must("META.LEADER.STEPDOWN", "", nil)

				next.Kill()
				poll.Until(t, func() error {
					_, err := app.nc.Request("S.x", nil, 4*roundTrip)
					return err
				})
			})
		})
	}
}
