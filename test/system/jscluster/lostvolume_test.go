//go:build integration

package jscluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// startWithOneReplica starts servers that have only a store_dir. n3 has the stream S, with three messages.
func startWithOneReplica(t *testing.T) (c *cluster, app *client, n3 *testcluster.Server) {
	c = startCluster(t, 3)
	app = connect(t, c.Servers[0], "app")
	app.create("S", 1, `,"retention":"interest"`+on("n3"))
	app.putDurable("worker", "")
	app.publish("S", 1, 3)
	return c, app, c.named("n3")
}

// takeDirectory stops a server, and moves its directory to the returned path.
func takeDirectory(t *testing.T, s *testcluster.Server) string {
	s.Stop()
	away := filepath.Join(t.TempDir(), "volume")
	check(t, os.Rename(directoryOf(s), away))
	return away
}

func TestOnlyCopyWaitsForALostStoreDirUntilItReturns(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithOneReplica(t)
		volume := takeDirectory(t, s)
		for range 2 {
			s.Start()
			doctorOf(t, c.Servers[0]).await("APP/S", "n3", "mount it")
			if ack, err := app.Publish(app.ctx, "S.x", nil); err == nil {
				t.Fatalf("the stream without its data acknowledges %+v", ack)
			}
			s.Stop()
		}
		takeDirectory(t, s)
		check(t, os.Rename(volume, directoryOf(s)))
		c.restartTogether(s).acknowledge("S", "worker", 0, 3)
	})
}

func TestAcceptingTheLossOfAStoreDirEndsTheWaitForGood(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithOneReplica(t)
		app.create("EMPTY", 1, on("n3"))
		app.create("MEMORY", 1, `,"storage":"memory"`+on("n3"))
		app.publish("MEMORY", 1, 2)
		app.create("SHRUNK", 3, "")
		app.publish("SHRUNK", 1, 2)
		time.Sleep(3 * time.Second)
		app.update("SHRUNK", 1, "")
		app.update("SHRUNK", 1, on("n3"))
		time.Sleep(70 * time.Second) // marks are pruned meanwhile
		takeDirectory(t, s)
		d := doctorOf(t, c.Servers[0])
		d.await("server:n3", "all messages of APP/EMPTY, APP/MEMORY, APP/S, APP/SHRUNK")
		s.Start()
		app.publish("EMPTY", 1, 1)
		app.publish("MEMORY", 1, 1)
		for _, name := range []string{"APP/S ", "APP/SHRUNK "} {
			d.accept(d.await(name, "loses all messages").Name)
		}
		d.awaitWell()
		app = c.restartTogether(c.Servers...)
		app.expectLostRange("SHRUNK", 1, 2)
		app.expectLostRange("S", 1, 3)
		app.acknowledge("S", "worker", 3, 4)
	})
}

func TestOldCopyOfAStoreDirReportsWhatAnOnlyCopyHasLost(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithOneReplica(t)
		putBack := c.copyDirectory(s)
		app.publish("S", 4, 6)
		time.Sleep(3 * time.Second)
		putBack()
		app.publish("S", 7, 7)
		s.Log.Await("the store has an older copy")
		doctorOf(t, s).awaitWell()
	})
}

func TestBackupEndsTheWaitForALostStoreDir(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithOneReplica(t)
		backup := filepath.Join(t.TempDir(), "backup")
		s.Stop()
		storeCommand(t, s, "backup", "--out", backup)
		c.restartTogether(s).publish("S", 4, 6)
		time.Sleep(3 * time.Second)
		takeDirectory(t, s)
		s.Start()
		doctorOf(t, c.Servers[0]).await("APP/S", "mount it")
		s.Stop()
		storeCommand(t, s, "restore", "--replace", "--from", backup)
		c.restartTogether(s)
		app.expectLostRange("S", 4, 6)
		app.acknowledge("S", "worker", 0, 3)
	})
}

func TestRestoreAfterALossKeepsTheMark(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, backup := startAlone(t), filepath.Join(t.TempDir(), "backup")
		app := connect(t, s, "app")
		app.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
		app.publish("S", 1, 3)
		old := copyOfStore(t, s)
		storeCommand(t, s, "backup", "--out", backup)
		s.Start()
		connect(t, s, "app").publish("S", 4, 6)
		putBackupBack(t, s, old)
		s.Log.Await("the store has an older copy")
		s.Stop()
		storeCommand(t, s, "restore", "--replace", "--from", backup)
		s.Start()
		connect(t, s, "app").expectLostRange("S", 4, 6)
	})
}

func TestServerStartsOnItsVolumeAfterStreamsHaveLandedInTheMountPoint(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startSwapCluster(t, 3, mainBlock)
		app, s := connect(t, c.Servers[0], "app"), c.named("n3")
		app.create("S", 3, "")
		app.create("SHRUNK", 3, "")
		app.publish("S", 1, 5)
		volume := c.startUnmounted(s)
		app.create("ONE", 1, on("n3"))
		app.publish("ONE", 1, 3)
		app.update("SHRUNK", 1, "")
		app.update("SHRUNK", 1, on("n3"))
		app.publish("SHRUNK", 1, 2)
		s.Stop()
		check(t, os.Rename(volume, volume+".hidden"))
		check(t, os.Rename(volume+".unmounted", volume))
		s.Start()
		doctorOf(t, c.Servers[0]).await("APP/ONE", "put-back")
		app.publish("S", 6, 6)
		app.expectLostRange("SHRUNK", 1, 2)
		s.Stop()
		storeCommand(t, s, "put-back", "--from", filepath.Join(volume+".hidden", "main"))
		app = c.restartTogether(s)
		app.expectMessages("ONE", 3)
		app.expectMessages("S", 6)
	})
}

func TestServerRecognizesTheStoreOfAnotherServer(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := stopWithStream(t)
		s := c.Servers[0]
		putBackupBack(t, s, copyOfStore(t, c.Servers[1]))
		s.Log.Await("not those that this server has used")
	})
}

func TestOnlyCopyThatWaitsIsListedAsOffline(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithOneReplica(t)
		takeDirectory(t, s)
		s.Start()
		doctorOf(t, c.Servers[0]).await("APP/S", "mount it")
		c.awaitHealthText(s, "mount it")
		var list api.StreamListResponse
		app.must("STREAM.LIST", "", &list)
		if len(list.Streams) > 0 || !strings.Contains(list.Offline["S"], "trellis doctor") {
			t.Fatalf("the list is %+v", list)
		}
	})
}

func TestMirrorWaitsForALostStoreDirOnlyIfItKeepsMoreThanItsOrigin(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app, s, d := connect(t, c.Servers[0], "app"), c.named("n3"), doctorOf(t, c.Servers[0])
		app.create("S", 3, "")
		app.must("STREAM.CREATE.ARCHIVE", `{"name":"ARCHIVE","mirror":{"name":"S"}`+on("n3")+`}`, nil)
		app.must("STREAM.CREATE.CACHE", `{"name":"CACHE","mirror":{"name":"S"},"max_msgs":2`+on("n3")+`}`, nil)
		app.publish("S", 1, 5)
		app.awaitMessages("ARCHIVE", 5)
		hasLastTwo := func(info *api.StreamInfo) bool { return info.State.Messages == 2 && info.State.LastSeq == 5 }
		app.awaitInfo("CACHE", "the last two messages", hasLastTwo)
		app.update("S", 3, `,"max_msgs":2`)
		takeDirectory(t, s)
		s.Start()
		app.awaitInfo("CACHE", "the last two messages", hasLastTwo)
		d.accept(d.await("APP/ARCHIVE", "mount it", "loses all messages").Name)
		app.awaitInfo("ARCHIVE", "the last two messages", hasLastTwo)
		d.awaitWell()
	})
}

// startWithoutAnyReplica gives the stream S two replicas with three messages, and restarts both their servers on empty
// directories. It returns the third server, and where the directories of the two have gone.
func startWithoutAnyReplica(t *testing.T) (c *cluster, third *testcluster.Server, gone map[*testcluster.Server]string) {
	c = startCluster(t, 3)
	app := connect(t, c.Servers[0], "app")
	app.create("S", 2, "")
	app.putDurable("worker", "")
	app.publish("S", 1, 3)
	var info api.StreamInfo
	app.must("STREAM.INFO.S", "", &info)
	time.Sleep(70 * time.Second) // marks are shared and pruned meanwhile
	gone = make(map[*testcluster.Server]string)
	for _, s := range c.Servers {
		if s == c.named(info.Cluster.Leader) || s == c.named(info.Cluster.Replicas[0].Name) {
			gone[s] = takeDirectory(t, s)
		} else {
			third = s
		}
	}
	for s := range gone {
		s.Start()
	}
	return c, third, gone
}

func TestReplicatedStreamWaitsWhileAllItsVolumesAreUnmounted(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, third, gone := startWithoutAnyReplica(t)
		d := doctorOf(t, third)
		d.await("APP/S", "mount it")
		for s := range gone {
			s.Stop()
			s.Start()
			time.Sleep(15 * time.Second)
			d.await("APP/S", "mount it")
		}
		for s, volume := range gone {
			takeDirectory(t, s)
			check(t, os.Rename(volume, directoryOf(s)))
			s.Start()
			d.awaitWell()
		}
		c.restartTogether(third).acknowledge("S", "worker", 0, 3)
	})
}

func TestReplicatedStreamContinuesAfterItsMarkWhenAllItsVolumesAreGivenUp(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, third, _ := startWithoutAnyReplica(t)
		d := doctorOf(t, third)
		d.accept(d.await("APP/S", "mount it", "loses all messages").Name)
		d.awaitWell()
		app := c.restartTogether(c.Servers...)
		app.expectLostRange("S", 1, 3)
		app.acknowledge("S", "worker", 3, 4)
	})
}

// expectOffline expects that the stream S is described as offline, and that no change of it is accepted.
func expectOffline(t *testing.T, s *testcluster.Server, holder, retention string) {
	t.Helper()
	const reason = "stream is offline: it waits for missing data; run `trellis doctor`"
	app, sys := connect(t, s, "app"), connect(t, s, "sys")
	before := s.Replication().Meta.Lookup("APP", "S")
	app.refused("STREAM.INFO.S", "", 10194, reason)
	var list api.StreamListResponse
	app.must("STREAM.LIST", "", &list)
	if len(list.Streams) > 0 || list.Offline["S"] == "" {
		t.Errorf("the list is %+v", list)
	}
	app.refused("STREAM.UPDATE.S", streamConfig("S", 3, `,"retention":"`+retention+`"`), 10194, reason)
	sys.refused("ACCOUNT.STREAM.MOVE.APP.S", `{"server":"`+holder+`"}`, 10194, reason)
	if after := s.Replication().Meta.Lookup("APP", "S"); after.Revision != before.Revision {
		t.Errorf("a refused request has changed the assignment to %+v", after)
	}
}

func TestReplicatedStreamThatWaitsForItsVolumesIsOffline(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, third, gone := startWithoutAnyReplica(t)
		for s := range gone {
			c.awaitHealthText(s, "mount it")
		}
		for s := range gone {
			expectOffline(t, third, s.Name, "limits")
		}
	})
}

func TestOnlyCopyThatWaitsForItsVolumeRefusesChanges(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, _, s := startWithOneReplica(t)
		takeDirectory(t, s)
		s.Start()
		c.awaitHealthText(s, "mount it")
		expectOffline(t, c.Servers[0], s.Name, "interest")
	})
}

func TestEmptyReplicaDoesNotDescribeAStreamWhoseOtherServerIsDown(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 5)
		app := connect(t, c.Servers[0], "app")
		app.create("S", 2, "")
		app.publish("S", 1, 3)
		holders := c.Servers[0].Replication().Meta.Lookup("APP", "S").Members
		down, emptied := c.named(holders[0]), c.named(holders[1])
		down.Stop()
		takeDirectory(t, emptied)
		emptied.Start()
		c.awaitHealthText(emptied, "waits for server "+down.Name)
		connect(t, emptied, "app").refused("STREAM.INFO.S", "", 10008, "")
	})
}
