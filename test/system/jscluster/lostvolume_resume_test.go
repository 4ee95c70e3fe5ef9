//go:build integration

package jscluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/machine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	workQueue = `,"retention":"workqueue"`
	minuteTTL = `,"max_age":60000000000,"duplicate_window":1000000000`
)

// setLostVolume replaces the option in a server's configuration. With "" it has the default.
func setLostVolume(s *testcluster.Server, value string) {
	if value != "" {
		value = ", lost_volume: " + value
	}
	s.Settings.Config = strings.Replace(s.Settings.Config, ", lost_volume: wait", value, 1)
}

// expectResumed expects that a stream is empty, reports no loss, and continues after a sequence.
func (c *client) expectResumed(stream string, last uint64) {
	c.t.Helper()
	c.awaitInfo(stream, fmt.Sprint("no message and no loss up to ", last), func(info *api.StreamInfo) bool {
		return info.State.LastSeq == last && info.State.Messages == 0 && info.State.Lost == nil
	})
	c.publish(stream, last+1, last+1)
}

// startWithDrainedQueue starts a cluster whose server n3 has the work queue S, with three acknowledged messages.
func startWithDrainedQueue(t *testing.T) (c *cluster, app *client, n3 *testcluster.Server) {
	c = startCluster(t, 3)
	app = connect(t, c.Servers[0], "app")
	app.create("S", 1, workQueue+on("n3"))
	app.putDurable("worker", "")
	app.publish("S", 1, 3)
	app.acknowledge("S", "worker", 0, 3)
	return c, app, c.named("n3")
}

// loseAbruptly takes the directory of a server that can send nothing while it stops, and starts it again.
func (c *cluster) loseAbruptly(s *testcluster.Server) {
	heal := c.isolate(s)
	takeDirectory(c.t, s)
	heal()
	s.Start()
}

func TestDrainedQueueResumesWithoutItsVolume(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithDrainedQueue(t)
		takeDirectory(t, s)
		c.restartTogether(s)
		app.expectResumed("S", 3)
		app.acknowledge("S", "worker", 3, 4)
		time.Sleep(5 * time.Second)
		c.loseAbruptly(s)
		c.awaitHealthy()
		c.restartTogether(s)
		app.expectResumed("S", 4)
		app.acknowledge("S", "worker", 4, 5)
	})
}

func TestDrainedQueueWaitsForItsVolumeRightAfterANewMessage(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithDrainedQueue(t)
		time.Sleep(5 * time.Second)
		app.publish("S", 4, 4)
		time.Sleep(100 * time.Millisecond)
		c.loseAbruptly(s)
		time.Sleep(time.Minute)
		doctorOf(t, c.Servers[0]).await("APP/S", "mount it")
	})
}

func TestDrainedQueueWaitsForItsVolumeIfItWasRefilledRightAfterAnother(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithDrainedQueue(t)
		app.create("OTHER", 1, `,"max_age":1000000000,"duplicate_window":1000000000`+on("n3"))
		app.publish("OTHER", 1, 1)
		time.Sleep(5 * time.Second)
		app.publish("OTHER", 2, 2)
		time.Sleep(5 * time.Millisecond)
		app.publish("S", 4, 4)
		time.Sleep(5 * time.Millisecond)
		c.loseAbruptly(s)
		time.Sleep(time.Minute)
		doctorOf(t, c.Servers[0]).await("APP/S", "mount it")
	})
}

func TestStreamResumesWithoutItsVolumeOnceAllMessagesHaveExpired(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app, s := connect(t, c.Servers[0], "app"), c.named("n3")
		d := doctorOf(t, c.Servers[0])
		app.create("OLD", 1, minuteTTL+on("n3"))
		app.publish("OLD", 1, 2)
		time.Sleep(50 * time.Second)
		app.create("S", 1, minuteTTL+on("n3"))
		app.putDurable("worker", "")
		app.publish("S", 1, 3)
		app.create("OWNTTL", 1, minuteTTL+`,"allow_msg_ttl":true`+on("n3"))
		app.publish("OWNTTL", 1, 1)
		app.create("COPY", 1, minuteTTL+`,"sources":[{"name":"S"}]`+on("n3"))
		app.awaitMessages("COPY", 3)
		takeDirectory(t, s)
		time.Sleep(20 * time.Second)
		s.Start()
		app.expectResumed("OLD", 2)
		d.await("APP/S", "mount it")
		time.Sleep(time.Minute)
		app.expectResumed("S", 3)
		app.acknowledge("S", "worker", 3, 4)
		d.await("volume:n3", "held of APP/COPY, APP/OWNTTL")
	})
}

func TestRollingRestartOnDisposableVolumesNeedsNoOperator(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3)
		for _, s := range c.Servers {
			setLostVolume(s, "resume")
		}
		app := connect(t, c.start().Servers[0], "app")
		app.create("S", 1, on("n3"))
		app.putDurable("worker", "")
		app.publish("S", 1, 3)
		app.create("KEPT", 3, "")
		app.publish("KEPT", 1, 5)
		for _, s := range c.Servers {
			takeDirectory(t, s)
			app = c.restartTogether(s)
		}
		c.named("n3").Log.Await("because lost_volume is resume")
		app.expectLostRange("S", 1, 3)
		app.acknowledge("S", "worker", 3, 4)
		app.expectMessages("KEPT", 5)
		doctorOf(t, c.Servers[0]).awaitWell()
	})
}

func TestReplicatedStreamResumesOnlyIfAllItsServersGiveUpTheirVolumes(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, third, _ := startWithoutAnyReplica(t)
		d := doctorOf(t, third)
		for _, s := range c.except(third.Name) {
			time.Sleep(20 * time.Second)
			d.await("volume:"+s.Name, "the missing volumes of other servers held of APP/S")
			setLostVolume(s, "resume")
			s.Reload()
		}
		d.awaitWell()
		app := connect(t, third, "app")
		app.expectLostRange("S", 1, 3)
		app.acknowledge("S", "worker", 3, 4)
	})
}

func TestDamagedStoreIsNoLostVolume(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, _, s := startWithOneReplica(t)
		s.Stop()
		damageCheckpoints(t, storeOf(t, s))
		setLostVolume(s, "resume")
		s.Start()
		time.Sleep(20 * time.Second)
		doctorOf(t, c.Servers[0]).await("APP/S", "put-back")
	})
}

func TestStreamsResumeByDefaultOnlyInADisposableStoreDir(t *testing.T) {
	for name, configuredStore := range map[string]bool{"implicit store": false, "configured store": true} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, volume := reserveCluster(t, 3), t.TempDir()
				s := c.named("n3")
				setLostVolume(s, "")
				if configuredStore {
					s.Settings.Config += fmt.Sprintf("\nstorage { main { driver: file, dir: %q } }", volume)
				}
				app := connect(t, c.start().Servers[0], "app")
				app.create("S", 1, on("n3"))
				app.publish("S", 1, 3)
				takeDirectory(t, s)
				check(t, os.RemoveAll(volume))
				s.Start()
				if machine.InMemory(filepath.Dir(volume)) && !configuredStore {
					app.expectLostRange("S", 1, 3)
					return
				}
				time.Sleep(10 * time.Second)
				doctorOf(t, c.Servers[0]).await("APP/S", "mount it")
			})
		})
	}
}

func TestStreamsResumeByDefaultWithoutAStoreDir(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	temporary := filepath.Join(os.TempDir(), "nats")
	c := reserveCluster(t, 3)
	s := c.named("n3")
	_, rest, _ := strings.Cut(s.Settings.Config, "\n")
	s.Settings.Config = "jetstream {}\n" + rest
	app := connect(t, c.start().Servers[0], "app")
	app.create("S", 1, on("n3"))
	app.publish("S", 1, 3)
	s.Stop()
	check(t, os.RemoveAll(temporary))
	s.Start()
	app.expectLostRange("S", 1, 3)
}

func TestOneCommandGivesUpAllThatWaitsForAVolume(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithOneReplica(t)
		const more = 12
		for i := range more {
			app.create(fmt.Sprint("T", i), 1, on("n3"))
			app.publish(fmt.Sprint("T", i), 1, 2)
		}
		app.create("ELSEWHERE", 1, on("n2"))
		app.publish("ELSEWHERE", 1, 1)
		d := doctorOf(t, c.Servers[0])
		d.refuses("volume:n3", "nothing named")
		for _, emptied := range []*testcluster.Server{s, c.named("n2")} {
			takeDirectory(t, emptied)
			emptied.Start()
			d.await("volume:" + emptied.Name)
		}
		d.accept(d.await("volume:n3", "wait for it: 13", "APP/S, APP/T0", "and 3 more").Name)
		for i := range more {
			app.expectLostRange(fmt.Sprint("T", i), 1, 2)
		}
		app.expectLostRange("S", 1, 3)
		app.acknowledge("S", "worker", 3, 4)
		d.await("APP/ELSEWHERE", "mount it")
	})
}
