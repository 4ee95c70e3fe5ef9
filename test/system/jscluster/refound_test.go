//go:build integration

package jscluster

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// leaveOnlyTheClusterID stores three messages in the stream S. Then n1 adopts the cluster's ID on an empty directory,
// and the other servers are stopped before it gets the metadata. It returns where the directories have gone.
func leaveOnlyTheClusterID(t *testing.T) (c *cluster, old meta.ID, volumes map[*testcluster.Server]string) {
	c = startCluster(t, 3)
	app, n1 := connect(t, c.Servers[0], "app"), c.Servers[0]
	app.create("S", 3, "")
	app.putDurable("worker", "")
	app.publish("S", 1, 3)
	connect(t, c.Servers[2], "sys").awaitStored(c.Servers[2], 1, 3)
	old = n1.Replication().Meta.ID()
	volumes = make(map[*testcluster.Server]string)
	for _, s := range c.Servers[:2] {
		volumes[s] = takeDirectory(t, s)
	}
	time.Sleep(5 * time.Second) // n3 no longer leads
	n1.Start()
	poll.Until(t, func() error { return errorUnless(n1.Replication().Meta.ID() == old, "n1 has no cluster ID") })
	volumes[c.Servers[2]] = takeDirectory(t, c.Servers[2])
	return c, old, volumes
}

// mount puts a directory that takeDirectory has taken in the place of the server's present one, and starts it.
func mount(t *testing.T, s *testcluster.Server, volume string) {
	s.Stop()
	check(t, os.RemoveAll(directoryOf(s)))
	check(t, os.Rename(volume, directoryOf(s)))
	s.Start()
}

func TestServersThatHaveOnlyTheClusterIDFoundANewCluster(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, _, _ := leaveOnlyTheClusterID(t)
		c.Servers[1].Start()
		c.Servers[2].Start()
		c.awaitHealthy()
		app := connect(t, c.Servers[0], "app")
		app.create("S", 3, "")
		app.publish("S", 1, 2)
		c.restartTogether(c.Servers...).expectMessages("S", 2)
	})
}

func TestServersWithoutMetadataWaitForTheServerThatMayHaveIt(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, old, volumes := leaveOnlyTheClusterID(t)
		c.Servers[1].Start()
		time.Sleep(time.Minute)
		doctorOf(t, c.Servers[0]).await("metadata is on no connected server", "with an empty directory")
		for _, s := range c.Servers[:2] {
			if id := s.Replication().Meta.ID(); id != old {
				t.Errorf("%s has the cluster ID %s, want %s", s.Name, id, old)
			}
		}
		mount(t, c.Servers[2], volumes[c.Servers[2]])
		c.awaitHealthy()
		connect(t, c.Servers[0], "app").acknowledge("S", "worker", 0, 3)
	})
}

func TestVolumeThatReturnsToANewClusterKeepsEverything(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, _, volumes := leaveOnlyTheClusterID(t)
		c.Servers[1].Start()
		c.Servers[2].Start()
		c.awaitHealthy()
		connect(t, c.Servers[0], "app").create("S", 3, "")
		young := c.Servers[0].Replication().Meta.ID()
		mount(t, c.Servers[2], volumes[c.Servers[2]])
		time.Sleep(2 * time.Minute)
		d := doctorOf(t, c.Servers[0])
		d.await("metadata", "the original data is on server n3")
		d.accept("cluster:" + young.String())
		c.restartTogether(c.Servers[:2]...).acknowledge("S", "worker", 0, 3)
	})
}

func TestClusterServesAfterAllServersRestartOnEmptyVolumes(t *testing.T) {
	for seed := range uint64(testsize.Pick(6, 200)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, random := startCluster(t, 3), rand.New(rand.NewPCG(seed, 0))
				steps := append(c.except(), c.Servers...) // the first of a server stops it, and the second starts it
				random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
				for _, s := range steps {
					if s.Running() {
						takeDirectory(t, s)
					} else {
						s.Start()
					}
					time.Sleep(time.Duration(random.Int64N(int64(2 * time.Second))))
				}
				c.awaitHealthy()
				app := connect(t, c.Servers[0], "app")
				app.create("S", 3, "")
				app.publish("S", 1, 1)
			})
		})
	}
}
