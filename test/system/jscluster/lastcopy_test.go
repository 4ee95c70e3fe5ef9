//go:build integration

package jscluster

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/storemove"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// stopWithStream stops a cluster whose stream S has grown from one replica on n1 to three, and has five messages.
func stopWithStream(t *testing.T) *cluster {
	t.Helper()
	c := startCluster(t, 3)
	app, sys := connect(t, c.Servers[0], "app"), connect(t, c.Servers[0], "sys")
	app.create("S", 1, on("n1"))
	app.publish("S", 1, 5)
	app.update("S", 3, "")
	app.settled("S")
	for _, s := range c.Servers {
		sys.awaitStored(s, 1, 5)
	}
	for _, s := range c.Servers {
		s.Stop()
	}
	return c
}

// awaitRefusedRescue starts all servers, and waits until they have decided not to restart S.
func (c *cluster) awaitRefusedRescue() {
	c.t.Helper()
	for _, s := range c.Servers {
		s.Start()
	}
	c.Servers[0].Log.Await("The group has lost its majority, and is not restarted")
	sys := connect(c.t, c.Servers[0], "sys")
	poll.Until(c.t, func() error {
		h := sys.healthz(c.Servers[0])
		return errorUnless(strings.Contains(h.Error, "set aside"), "the health check does not name the cause")
	})
}

var storeFiles = []string{"checkpoint.1", "checkpoint.2", "journal", "segments"}

func TestStreamWaitsForItsOnlyCopyInAStoreThatWasSetAside(t *testing.T) {
	vnet.Test(t, testStreamWaitsForItsOnlyCopyInAStoreThatWasSetAside)
}

func testStreamWaitsForItsOnlyCopyInAStoreThatWasSetAside(t *testing.T) {
	c := stopWithStream(t)
	for _, s := range c.Servers[1:] { // as if they had copied nothing yet
		dir := storeOf(t, s)
		for _, name := range append(storeFiles, "trellis.catalogue") {
			check(t, os.RemoveAll(filepath.Join(dir, name)))
		}
	}
	origin := c.Servers[0]
	dir := storeOf(t, origin)
	damageCheckpoints(t, dir)
	origin.Start()
	origin.Stop() // the next start must remember
	c.awaitRefusedRescue()

	origin.Stop()
	repairAndPutBack(t, dir)
	origin.Start()
	c.awaitHealthy()
	app := connect(t, origin, "app")
	app.publish("S", 6, 6)
	app.expectMessages("S", 6)
}

// setMajorityAside leaves S with messages 1 to 7 on n1, and with 1 to 10 only in the stores of the other servers, which
// are set aside. It returns a backup of n2's store with 1 to 5.
func setMajorityAside(t *testing.T, servers int) (c *cluster, backup string) {
	t.Helper()
	c, backup = startCluster(t, servers), t.TempDir()
	app, sys := connect(t, c.Servers[2], "app"), connect(t, c.Servers[2], "sys")
	app.create("S", servers, "")
	app.publish("S", 1, 5)
	sys.awaitStored(c.Servers[1], 1, 5)
	c.Servers[1].Stop()
	check(t, os.CopyFS(backup, os.DirFS(storeOf(t, c.Servers[1]))))
	c.Servers[1].Start()
	app.publish("S", 6, 7)
	sys.awaitStored(c.Servers[0], 1, 7)
	c.Servers[0].Stop()
	app.publish("S", 8, 10)
	for _, s := range c.Servers[1:] {
		s.Stop()
		damageCheckpoints(t, storeOf(t, s))
	}
	for _, s := range c.Servers {
		s.Start()
	}
	c.Servers[0].Log.Await("The group has lost its majority, and is not restarted")
	return c, backup
}

// expectAllTenAfterPuttingBack gives S time to restart too early, and then repairs the stores of some servers.
func (c *cluster) expectAllTenAfterPuttingBack(servers ...*testcluster.Server) {
	c.t.Helper()
	time.Sleep(time.Minute)
	for _, s := range servers {
		s.Stop()
		repairAndPutBack(c.t, storeOf(c.t, s))
		s.Start()
	}
	c.awaitHealthy()
	connect(c.t, c.Servers[0], "app").expectMessages("S", 10)
}

func TestStreamGoesOnWaitingForItsStoresWhenTheirCataloguesAreLost(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, _ := setMajorityAside(t, 3)
		for _, s := range c.Servers[1:] {
			s.Stop()
			check(t, os.Remove(filepath.Join(storeOf(t, s), "trellis.catalogue")))
			s.Start()
		}
		c.expectAllTenAfterPuttingBack(c.Servers[1:]...)
	})
}

// putBackupBack restarts a server with a backup in place of its store.
func putBackupBack(t *testing.T, s *testcluster.Server, backup string) {
	t.Helper()
	s.Stop()
	dir := storeOf(t, s)
	for _, name := range storeFiles {
		check(t, os.RemoveAll(filepath.Join(dir, name)))
		check(t, os.Rename(filepath.Join(backup, name), filepath.Join(dir, name)))
	}
	s.Start()
}

func TestBackupElectsNoLeaderWhileAnotherStoreIsSetAside(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, backup := setMajorityAside(t, 3)
		restored, other := c.Servers[1], c.Servers[2]
		putBackupBack(t, restored, backup)
		time.Sleep(time.Minute)
		other.Stop()
		restored.Stop() // the next start must remember, and gets no answer
		restored.Start()
		const reason = "waits for the stores of n3"
		restored.Log.Await(reason)
		time.Sleep(time.Minute)
		if h := connect(t, restored, "sys").healthz(restored); !strings.Contains(h.Error, reason) {
			t.Errorf("the health check says %q", h.Error)
		}
		other.Start()
		c.expectAllTenAfterPuttingBack(other)
	})
}

func TestBackupDoesNotLetALaggingReplicaRestartItsGroup(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, backup := setMajorityAside(t, 4)
		putBackupBack(t, c.Servers[1], backup)
		c.expectAllTenAfterPuttingBack(c.Servers[2:]...)
	})
}

func repairAndPutBack(t *testing.T, dir string) {
	t.Helper()
	folders, _ := filepath.Glob(filepath.Join(dir, "damaged-*"))
	damageCheckpoints(t, folders[0]) // flips the bits back
	for _, name := range storeFiles {
		check(t, os.RemoveAll(filepath.Join(dir, name)))
		check(t, os.Rename(filepath.Join(folders[0], name), filepath.Join(dir, name)))
	}
}

func TestStreamOutsideTheDefaultStoreReturnsWithItsStore(t *testing.T) {
	vnet.Test(t, testStreamOutsideTheDefaultStoreReturnsWithItsStore)
}

func testStreamOutsideTheDefaultStoreReturnsWithItsStore(t *testing.T) {
	c := startSwapCluster(t, 3, mainBlock+`spare { driver: file, dir: "DIR/spare", journal_size: 1MB }, default: main`)
	app := connect(t, c.Servers[0], "app")
	app.create("S", 3, "")
	app.publish("S", 1, 5)
	_, err := c.moveStore(storemove.Selection{From: "main", To: "spare", Stream: "S"})
	check(t, err)
	for _, s := range c.Servers {
		s.Stop()
		damageCheckpoints(t, filepath.Join(c.dir, s.Name, "spare"))
	}
	c.awaitRefusedRescue()
	for _, s := range c.Servers {
		s.Stop()
		repairAndPutBack(t, filepath.Join(c.dir, s.Name, "spare"))
	}
	c.start()
	app = connect(t, c.Servers[0], "app")
	app.publish("S", 6, 6)
	app.expectMessages("S", 6)
}

func TestOnlyAnOperatorGivesUpAStreamWhoseStoresWereAllSetAside(t *testing.T) {
	vnet.Test(t, testOnlyAnOperatorGivesUpAStreamWhoseStoresWereAllSetAside)
}

func testOnlyAnOperatorGivesUpAStreamWhoseStoresWereAllSetAside(t *testing.T) {
	c := stopWithStream(t)
	for _, s := range c.Servers {
		damageCheckpoints(t, storeOf(t, s))
	}
	c.awaitRefusedRescue()
	rescued, err := c.Servers[0].Replication().Meta.Rescue(t.Context(), true)
	if err != nil || len(rescued) != 1 || !rescued[0].Done || len(rescued[0].Warnings) != 3 {
		t.Fatalf("the rescue returns %+v: %v", rescued, err)
	}
	c.awaitHealthy()
	connect(t, c.Servers[0], "app").expectLostRange("S", 1, 5)
}

func TestDamagedStoreStaysInPlaceAtEveryStartWithoutItsCatalogue(t *testing.T) {
	vnet.Test(t, testDamagedStoreStaysInPlaceAtEveryStartWithoutItsCatalogue)
}

func testDamagedStoreStaysInPlaceAtEveryStartWithoutItsCatalogue(t *testing.T) {
	c := stopWithStream(t)
	check(t, os.Remove(filepath.Join(storeOf(t, c.Servers[0]), "trellis.catalogue")))
	check(t, os.WriteFile(filepath.Join(storeOf(t, c.Servers[1]), "trellis.catalogue"), []byte("damage\n"), 0o600))
	for _, s := range c.Servers[:2] {
		damageCheckpoints(t, storeOf(t, s))
		for attempt := range 2 {
			if err := s.TryStart(); err == nil || !strings.Contains(err.Error(), "Without an intact catalogue") {
				t.Fatalf("start %d of %s ends with: %v", attempt, s.Name, err)
			}
		}
	}
}

func TestServersThatSetTheirMetadataAsideFoundNoNewCluster(t *testing.T) {
	vnet.Test(t, testServersThatSetTheirMetadataAsideFoundNoNewCluster)
}

func testServersThatSetTheirMetadataAsideFoundNoNewCluster(t *testing.T) {
	c := stopWithStream(t)
	for _, s := range c.Servers {
		damageCheckpoints(t, filepath.Join(storeOf(t, s), "cluster-meta"))
		s.Start()
	}
	c.Servers[0].Log.Await("has set its damaged metadata aside")
	for _, s := range c.Servers {
		folders, _ := filepath.Glob(filepath.Join(storeOf(t, s), "cluster-meta", "damaged-*"))
		check(t, os.RemoveAll(folders[0]))
	}
	c.awaitVoters()
}

func TestScaleDownKeepsAMessageThatIsDamagedOnTheLeader(t *testing.T) {
	vnet.Test(t, testScaleDownKeepsAMessageThatIsDamagedOnTheLeader)
}

func testScaleDownKeepsAMessageThatIsDamagedOnTheLeader(t *testing.T) {
	c := startCluster(t, 3)
	app := connect(t, c.Servers[0], "app")
	app.create("S", 3, "")
	const payload = "precious payload"
	_, err := app.Publish(app.ctx, "S.x", []byte(payload))
	check(t, err)
	for _, s := range c.Servers {
		connect(t, s, "sys").awaitStored(s, 1, 1)
	}
	for _, s := range c.Servers {
		s.Stop() // writes the segments
	}
	c.start()
	app = connect(t, c.Servers[0], "app")
	leader := c.named(app.settled("S").Cluster.Leader)
	overwriteInSegments(t, leader, payload)
	app.update("S", 1, "")
	for _, s := range c.except(leader.Name) {
		connect(t, s, "sys").awaitStored(s, 0, 0)
	}
	stream, err := app.Stream(app.ctx, "S")
	check(t, err)
	m, err := stream.GetMsg(app.ctx, 1)
	if err != nil || string(m.Data) != payload {
		t.Errorf("got %+v: %v", m, err)
	}
}

// overwriteInSegments damages a text in the store of a server, which may be running.
func overwriteInSegments(t *testing.T, s *testcluster.Server, text string) {
	t.Helper()
	segments, _ := filepath.Glob(filepath.Join(storeOf(t, s), "segments", "*"))
	found := false
	for _, path := range segments {
		data, _ := os.ReadFile(path) // it may be gone
		for at := bytes.LastIndex(data, []byte(text)); at >= 0; at = bytes.LastIndex(data[:at], []byte(text)) {
			file, err := os.OpenFile(path, os.O_WRONLY, 0)
			check(t, err)
			_, err = file.WriteAt([]byte{data[at] ^ 1}, int64(at))
			check(t, err)
			check(t, file.Close())
			found = true
		}
	}
	if !found {
		t.Fatalf("the segments of %s lack %q", s.Name, text)
	}
}
