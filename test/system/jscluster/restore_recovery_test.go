//go:build integration

package jscluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// expectFailure runs a command with a stopped server's configuration, and expects it to fail with a text.
func expectFailure(t *testing.T, s *testcluster.Server, text string, args ...string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.conf")
	check(t, os.WriteFile(file, []byte(s.ConfigText()), 0o600))
	out, err := exec.Command(server.Binary(t), append(args, "-c", file)...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), text) {
		t.Errorf("%q: %v, want a failure with %q\n%s", args, err, text, out)
	}
}

func TestRestoreOnAllServersUndoesTheDeletionOfAConsumer(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		for _, retention := range []string{"limits", "interest"} {
			t.Run(fmt.Sprint(retention, replicas), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) { expectRestoredConsumer(t, replicas, retention) })
			})
		}
	}
}

func expectRestoredConsumer(t *testing.T, replicas int, retention string) {
	c, dir := startCluster(t, 3), t.TempDir()
	onAll := func(command string, args ...string) *client {
		time.Sleep(3 * time.Second)
		for _, s := range c.Servers {
			s.Stop()
			storeCommand(t, s, command, append(args, filepath.Join(dir, s.Name))...)
		}
		return c.restartTogether(c.Servers...)
	}
	app := connect(t, c.Servers[0], "app")
	app.create("S", replicas, fmt.Sprintf(`,"retention":%q`, retention))
	app.putDurable("worker", "")
	app.publish("S", 1, 5)
	onAll("backup", "--out").must("CONSUMER.DELETE.S.worker", "", nil)
	app = onAll("restore", "--replace", "--from")
	time.Sleep(70 * time.Second)
	app.acknowledge("S", "worker", 0, 5)
	for _, s := range c.Servers {
		meta := s.Replication().Meta
		if id := meta.Lookup("APP", "S").ID; meta.Consumer(id, "worker") == nil || meta.Restored().Has(id) {
			t.Errorf("%s lacks the consumer's record, or still has the restore note", s.Name)
		}
	}
}

func TestAnOldCopyKeepsTheConsumerThatRetainsItsMessages(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		s := c.Servers[0]
		app := connect(t, s, "app")
		app.create("S", 1, `,"retention":"interest"`+on(s.Name))
		app.putDurable("worker", "")
		app.publish("S", 1, 5)
		old := copyOfStore(t, s)
		c.restartTogether(s).must("CONSUMER.DELETE.S.worker", "", nil)
		putBackupBack(t, s, old)
		s.Log.Await("Keeping a consumer of an older copy")
		c.awaitHealthy()
		connect(t, s, "app").acknowledge("S", "worker", 0, 5)
	})
}

// startUnmounted restarts a server with an empty volume. Its data is at the returned path plus ".unmounted".
func (c *swapCluster) startUnmounted(s *testcluster.Server) (volume string) {
	volume = filepath.Join(c.dir, s.Name)
	s.Stop()
	check(c.t, os.Rename(volume, volume+".unmounted"))
	check(c.t, os.Mkdir(volume, 0o700))
	s.Start()
	time.Sleep(20 * time.Second)
	return volume
}

func TestStoreThatWaitsForItsVolumeGetsNoOnlyCopy(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithOnlyCopy(t, mainBlock)
		volume := c.startUnmounted(s)
		for i := range 6 {
			app.create(fmt.Sprint("N", i), 1, "")
		}
		err := app.call("STREAM.CREATE.PINNED", streamConfig("PINNED", 1, on(s.Name)), nil)
		if !strings.Contains(fmt.Sprint(err), "a store waits for its volume") {
			t.Errorf("a stream on the waiting store: %v", err)
		}
		s.Stop()
		check(t, os.RemoveAll(volume))
		check(t, os.Rename(volume+".unmounted", volume))
		expectFailure(t, s, "lacks only placeholders", "doctor")
		s.Start()
		c.awaitHealthy()
		app.expectMessages("ONE", 3)
		time.Sleep(5 * time.Second)
		app.create("PINNED", 1, on(s.Name))
	})
}

func TestRestoreAfterALostVolumeServesAnOnlyCopyAfterItsMark(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithOnlyCopy(t, mainBlock)
		backup := filepath.Join(t.TempDir(), "backup")
		s.Stop()
		storeCommand(t, s, "backup", "--out", backup)
		c.restartTogether(s).publish("ONE", 4, 6)
		c.startUnmounted(s)
		s.Stop()
		storeCommand(t, s, "restore", "--replace", "--from", backup)
		c.restartTogether(s)
		app.expectLostRange("ONE", 4, 6)
		c.restartTogether(s).awaitMessages("ONE", 4)
	})
}

func TestPutBackReportsForeignOldAndLateCopies(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, _, s := startWithOnlyCopy(t, mainBlock)
		snapshot := func(of *testcluster.Server) string {
			dir := t.TempDir()
			of.Stop()
			check(t, os.CopyFS(dir, os.DirFS(filepath.Join(c.dir, of.Name, "main"))))
			return dir
		}
		old, foreign := snapshot(s), snapshot(c.named("n2"))
		c.restartTogether(s, c.named("n2")).publish("ONE", 4, 6)
		right := snapshot(s)
		damageCheckpoints(t, filepath.Join(c.dir, s.Name, "main"))
		s.Start()
		time.Sleep(20 * time.Second)
		s.Stop()
		expectFailure(t, s, "lacks 1 to 6", "store", "put-back", "--from", foreign)
		expectFailure(t, s, "lacks 4 to 6", "store", "put-back", "--from", old)
		storeCommand(t, s, "put-back", "--from", old, "--yes")
		c.restartTogether(s).expectLostRange("ONE", 4, 6)
		s.Stop()
		expectFailure(t, s, "were not taken", "store", "put-back", "--from", right)
		c.restartTogether(s).awaitMessages("ONE", 4)
	})
}
