//go:build integration

package jscluster

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/test/kit/enginetest"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const workQueueRetention = `,"retention":"workqueue"`

// runOnStopped stops servers, runs a store command with each one's backup file, and returns the output for the last.
func runOnStopped(t *testing.T, servers []*testcluster.Server, dir, command string, args ...string) (output string) {
	t.Helper()
	time.Sleep(3 * time.Second) // for the record of the consumers
	for _, s := range servers {
		s.Stop()
	}
	for _, s := range servers {
		output = storeCommand(t, s, command, append(args, filepath.Join(dir, s.Name))...)
	}
	return output
}

func TestRestoreOnAllServersDeletesConsumersThatAreNewerThanTheBackup(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { expectOnlyConsumersOfBackup(t, replicas) })
		})
	}
}

func expectOnlyConsumersOfBackup(t *testing.T, replicas int) {
	c, dir := startCluster(t, 3), t.TempDir()
	app := connect(t, c.Servers[0], "app")
	settings := workQueueRetention
	if replicas == 1 {
		settings += on(c.Servers[2].Name)
	}
	app.create("S", replicas, settings)
	app.putDurable("worker", `,"filter_subject":"S.x"`)
	app.publish("S", 1, 5)
	runOnStopped(t, c.Servers, dir, "backup", "--all", "--out")
	app = c.restartTogether(c.Servers...)
	app.must("CONSUMER.DELETE.S.worker", "", nil)
	app.putDurable("successor", `,"filter_subject":"S.x"`)
	app.putDurable("other", `,"filter_subject":"S.y"`)

	output := runOnStopped(t, c.Servers, dir, "restore", "--replace", "--from")
	for _, name := range []string{"successor", "other"} {
		if !strings.Contains(output, fmt.Sprintf("deleted consumer %q of stream APP/S", name)) {
			t.Errorf("the restore does not name the consumer %s:\n%s", name, output)
		}
	}
	c.restartTogether(c.Servers...).expectConsumerNames("worker")
	time.Sleep(70 * time.Second)
	for _, s := range c.Servers {
		meta := s.Replication().Meta
		id := meta.Lookup("APP", "S").ID
		if recorded, _ := meta.Consumers(id); len(recorded) != 1 || meta.Restored().Has(id) {
			t.Errorf("%s has records of %d consumers, or still has the restore note", s.Name, len(recorded))
		}
	}
	app = c.restartTogether(c.Servers...)
	app.expectConsumerNames("worker")
	app.acknowledge("S", "worker", 0, 5)
}

func TestRestoreOfOneReplicaDeletesNoConsumer(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, dir := startCluster(t, 3), t.TempDir()
		restored := c.Servers[2:]
		connect(t, c.Servers[0], "app").create("S", 3, "")
		runOnStopped(t, restored, dir, "backup", "--all", "--out")
		c.restartTogether(restored...).putDurable("newer", "")
		output := runOnStopped(t, restored, dir, "restore", "--replace", "--from")
		if !strings.Contains(output, "unless you restore all servers of the stream") {
			t.Errorf("the restore does not say that the consumer comes back:\n%s", output)
		}
		c.restartTogether(restored...)
		for range 6 {
			c.restartTogether(c.Servers...).expectConsumerNames("newer")
		}
	})
}

func TestRestoreOfALostStreamKeepsNewerConsumersAndGivesEachJobToOne(t *testing.T) {
	losses := map[string]func(*swapCluster, *testcluster.Server){
		"a start without the volume": func(c *swapCluster, s *testcluster.Server) { c.startUnmounted(s) },
		"a deleted store": func(c *swapCluster, s *testcluster.Server) {
			s.Stop()
			check(c.t, os.RemoveAll(filepath.Join(c.dir, s.Name, "main")))
		},
	}
	for loss, lose := range losses {
		for filter, want := range map[string][]string{"S.x": {"newer"}, "S.y": {"newer", "worker"}} {
			t.Run(loss+", the newer one takes "+filter, func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) { expectConsumersAfterLoss(t, lose, filter, want) })
			})
		}
	}
}

func TestInterruptedRestoreOfALostStreamKeepsNewerConsumers(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, dir := startSwapCluster(t, 3, mainBlock), t.TempDir()
		s := c.named("n3")
		holders, storeDir := []*testcluster.Server{s}, filepath.Join(c.dir, s.Name, "main")
		connect(t, c.Servers[0], "app").create("S", 1, on(s.Name))
		runOnStopped(t, holders, dir, "backup", "--all", "--out")
		c.restartTogether(s).putDurable("newer", "")
		time.Sleep(3 * time.Second) // for the record of the consumers
		s.Stop()
		check(t, os.RemoveAll(storeDir))

		// A restore that is killed has written logs and its mark, but has not changed the catalogue.
		catalogue := filepath.Join(directoryOf(s), "trellis.catalogue")
		before, err := os.ReadFile(catalogue)
		check(t, err)
		runOnStopped(t, holders, dir, "restore", "--replace", "--from")
		check(t, os.WriteFile(catalogue, before, 0o600))
		markUnfinished(t, storeDir)

		runOnStopped(t, holders, dir, "restore", "--replace", "--from")
		c.restartTogether(s).expectConsumerNames("newer")
	})
}

func markUnfinished(t *testing.T, storeDir string) {
	t.Helper()
	opened := enginetest.OpenStore(t, file.Driver{}, fmt.Sprintf(`{"dir":%q}`, storeDir), slog.New(slog.DiscardHandler))
	session, opening := opened.Session()
	mark := storage.Document{Key: store.UnfinishedKey(storage.LogID{15: 0xff}), Revision: 1}
	to := transfer.Target{Store: session, Opening: opening}
	check(t, to.Write(t.Context(), storage.Op{Kind: storage.Put, Document: mark}))
	_, err := opened.Close(t.Context())
	check(t, err)
}

func expectConsumersAfterLoss(
	t *testing.T, lose func(*swapCluster, *testcluster.Server), newerFilter string, want []string,
) {
	c, dir := startSwapCluster(t, 3, mainBlock), t.TempDir()
	s := c.named("n3")
	holders := []*testcluster.Server{s}
	app := connect(t, c.Servers[0], "app")
	app.create("S", 1, workQueueRetention+on(s.Name))
	app.putDurable("worker", `,"filter_subject":"S.x"`)
	app.publish("S", 1, 5)
	runOnStopped(t, holders, dir, "backup", "--out")
	c.restartTogether(s).must("CONSUMER.DELETE.S.worker", "", nil)
	app.putDurable("newer", fmt.Sprintf(`,"filter_subject":%q`, newerFilter))
	lose(c, s)
	for range 2 { // the second run finds the stream, which says nothing about its consumers
		output := runOnStopped(t, holders, dir, "restore", "--replace", "--from")
		if strings.Contains(output, "deleted consumer") {
			t.Errorf("the restore names a consumer:\n%s", output)
		}
	}
	c.restartTogether(s).expectConsumerNames(want...)
	app.acknowledge("S", want[len(want)-1], 0, 5)
}
