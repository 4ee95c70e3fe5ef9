//go:build integration

package jscluster

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// expectLostRange expects a stream to report a range as lost, and to continue after it.
func (c *client) expectLostRange(stream string, first, last uint64) {
	c.t.Helper()
	c.awaitInfo(stream, fmt.Sprintf("the loss of %d to %d", first, last), func(info *api.StreamInfo) bool {
		lost := info.State.Lost
		return lost != nil && uint64(len(lost.Seqs)) == last-first+1 && lost.Seqs[0] == first
	})
	c.publish(stream, last+1, last+1)
}

// startAlone starts a server without a cluster.
func startAlone(t *testing.T, extra ...string) *testcluster.Server {
	s := reserveCluster(t, 1, extra...).Servers[0]
	s.Settings.Standalone = true
	s.Start()
	return s
}

// copyOfStore stops a server, and returns a copy of its implicit store.
func copyOfStore(t *testing.T, s *testcluster.Server) string {
	s.Stop()
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS(storeOf(t, s))))
	return dir
}

func TestOldCopiesOfStoresThatWereSetAsideReuseNoSequence(t *testing.T) {
	for name, shift := range map[string]int{"their own": 0, "each other's": 1} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { expectNoReuseAfterOldCopies(t, shift) })
		})
	}
}

func expectNoReuseAfterOldCopies(t *testing.T, shift int) {
	c := stopWithStream(t)
	var old []string
	for _, s := range c.Servers {
		old = append(old, copyOfStore(t, s))
	}
	connect(t, c.start().Servers[0], "app").publish("S", 6, 10)
	for _, s := range c.Servers {
		s.Stop()
		damageCheckpoints(t, storeOf(t, s))
	}
	c.awaitRefusedRescue()
	for i, s := range c.Servers {
		putBackupBack(t, s, old[(i+shift)%len(old)])
	}
	c.awaitHealthy()
	connect(t, c.Servers[0], "app").expectLostRange("S", 6, 10)
}

func TestRescuedReplicaContinuesAfterTheMarksOfOtherServers(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, _ := setMajorityAside(t, 3)
		_, err := c.Servers[0].Replication().Meta.Rescue(t.Context(), true)
		check(t, err)
		c.awaitHealthy()
		connect(t, c.Servers[0], "app").expectLostRange("S", 8, 10)
	})
}

func TestSingleServerNoticesAnOldCopyOfItsStore(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlone(t)
		app := connect(t, s, "app")
		app.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
		app.must("STREAM.CREATE.M", `{"name":"M","mirror":{"name":"S"}}`, nil)
		_, err := app.CreateConsumer(app.ctx, "S", jetstream.ConsumerConfig{Durable: "C"})
		check(t, err)
		app.publish("S", 1, 5)
		old := copyOfStore(t, s)
		s.Start()
		app = connect(t, s, "app")
		app.publish("S", 6, 10)
		app.awaitMessages("M", 10)
		putBackupBack(t, s, old)
		s.Log.Await("the store has an older copy")
		s.Stop() // the loss is stored
		s.Start()
		app = connect(t, s, "app")
		app.expectLostRange("S", 6, 10)
		app.acknowledge("S", "C", 0, 5)
		app.acknowledge("S", "C", 10, 11)
		app.awaitMessages("M", 6)
		if lost := app.info("M").State.Lost; lost != nil {
			t.Errorf("the mirror has skipped %+v instead of asking its origin", lost)
		}
	})
}

func TestMarksLeaveRestoresPurgesAndRecreatedStreamsAlone(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, backup := startAlone(t), filepath.Join(t.TempDir(), "backup")
		app := connect(t, s, "app")
		for _, last := range []uint64{9, 3} {
			_ = app.call("STREAM.DELETE.S", "", nil) // it does not exist at first
			app.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
			app.publish("S", 1, last)
			time.Sleep(5 * time.Second)
		}
		s.Stop()
		storeCommand(t, s, "backup", "--out", backup)
		s.Start()
		app = connect(t, s, "app")
		app.publish("S", 4, 6)
		app.must("STREAM.PURGE.S", "", nil)
		time.Sleep(5 * time.Second)
		s.Stop()
		storeCommand(t, s, "restore", "--from", backup, "--replace")
		s.Start()
		connect(t, s, "app").expectMessages("S", 3)
		if s.Log.Count("Messages are lost") > 0 {
			t.Error("a loss is reported")
		}
	})
}

func TestServerStartsWithoutSegmentsWhoseMessagesHaveExpired(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlone(t)
		app := connect(t, s, "app")
		app.must("STREAM.CREATE.S", streamConfig("S", 1, fmt.Sprintf(`,"max_age":%d`, time.Hour)), nil)
		const payload = "in a missing segment"
		for range 3 {
			_, err := app.Publish(app.ctx, "S.x", append(make([]byte, 512<<10), payload...))
			check(t, err)
		}
		s.Stop()
		removeSegmentsWith(t, storeOf(t, s), payload)
		time.Sleep(2 * time.Hour)
		s.Start()
		app = connect(t, s, "app")
		app.awaitMessages("S", 0)
		app.publish("S", 4, 4)
	})
}
