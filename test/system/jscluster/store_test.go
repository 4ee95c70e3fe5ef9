//go:build integration

package jscluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const movedLine = "Stream was moved to another store"

func inStore(name string) string { return `,"metadata":{"trellis.store":"` + name + `"}` }

// startWithStores starts servers of which the first three have the encrypted SQLite store "lite", and the small memory
// store "tiny", beside their implicit store.
func startWithStores(t *testing.T, size int) *cluster {
	t.Helper()
	dir := t.TempDir()
	c := reserveCluster(t, size)
	for _, s := range c.Servers[:3] {
		s.Settings.Config += fmt.Sprintf("storage {\n default: default\n tiny { driver: memory, max_bytes: 64KB }\n"+
			" lite { driver: sqlite, file: %q, seal { key: secret } }\n}\n", filepath.Join(dir, s.Name+".db"))
	}
	return c.start()
}

// storedLogs returns the number of logs in each store of a stopped server.
func storedLogs(t *testing.T, dir, config string) map[string]int {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.conf")
	check(t, os.WriteFile(file, []byte(config), 0o600))
	inspect := exec.Command(server.Binary(t), "store", "inspect", "-c", file)
	inspect.Dir = dir
	output, err := inspect.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	counts := make(map[string]int)
	for _, match := range regexp.MustCompile(`(?m)^store (\S+) .*\n.*logs: (\d+)`).FindAllSubmatch(output, -1) {
		counts[string(match[1])], _ = strconv.Atoi(string(match[2])) // it has only digits
	}
	if len(counts) < 2 {
		t.Fatalf("no stores in:\n%s", output)
	}
	return counts
}

// expectOnlyIn stops servers, and expects each to have logs in one store and in no other.
func expectOnlyIn(t *testing.T, store string, all ...*testcluster.Server) {
	t.Helper()
	for _, s := range all {
		s.Stop()
	}
	for _, s := range all {
		for name, logs := range storedLogs(t, "", s.ConfigText()) {
			if (logs > 0) != (name == store) {
				t.Errorf("%s has %d logs in the store %s", s.Name, logs, name)
			}
		}
	}
}

// awaitProgress waits until a stream's info describes a move with a text.
func (c *client) awaitProgress(stream, text string) {
	c.t.Helper()
	c.awaitInfo(stream, text, func(info *api.StreamInfo) bool {
		group := info.Cluster.Group
		return group != nil && group.Desired != nil && strings.Contains(group.Desired.Status.Description, text)
	})
}

// moveTo changes the store of a stream, and waits until all its copies are there.
func (c *client) moveTo(stream string, replicas int, more string) {
	c.t.Helper()
	c.must("STREAM.UPDATE."+stream, streamConfig(stream, replicas, more), nil)
	c.awaitInfo(stream, "the end of the move", func(info *api.StreamInfo) bool {
		group := info.Cluster.Group
		return group == nil || fromLeader(info) && group.Desired == nil
	})
	c.settled(stream)
}

func TestStreamMovesToAnotherStoreWhileItServes(t *testing.T) {
	vnet.Test(t, testStreamMovesToAnotherStoreWhileItServes)
}

func testStreamMovesToAnotherStoreWhileItServes(t *testing.T) {
	c := startWithStores(t, 3)
	app := connect(t, c.Servers[0], "app")
	for replicas := 1; replicas <= 3; replicas++ {
		name := fmt.Sprint("R", replicas)
		app.create(name, replicas, "")
		app.publish(name, 1, 10)
		_, err := app.CreateConsumer(app.ctx, name, jetstream.ConsumerConfig{Durable: "C"})
		check(t, err)
		acked := app.acknowledge(name, "C", 0, 5)
		last := app.publishDuring(name, 11, func() { app.moveTo(name, replicas, inStore("lite")) })
		app.acknowledge(name, "C", acked, last)
		app.expectMessages(name, last)
		if ack, err := app.tryPublish(name+".x", "1"); err != nil || !ack.Duplicate {
			t.Errorf("a repeated message of %s got %+v, %v", name, ack, err)
		}
	}
	moves := 0
	for _, s := range c.Servers {
		moves += s.Log.Count(movedLine)
		if s.Log.Count("rejoins") > 0 {
			t.Errorf("a replica on %s has become a new member", s.Name)
		}
	}
	if moves != 1+2+3 {
		t.Errorf("%d copies have moved", moves)
	}
	expectOnlyIn(t, "lite", c.Servers...)
}

func TestBucketMovesToTheDefaultStoreWhileItsKeysChange(t *testing.T) {
	vnet.Test(t, testBucketMovesToTheDefaultStoreWhileItsKeysChange)
}

func testBucketMovesToTheDefaultStoreWhileItsKeysChange(t *testing.T) {
	c := startWithStores(t, 3)
	app := connect(t, c.Servers[0], "app")
	config := jetstream.KeyValueConfig{Bucket: "B", Replicas: 3, Metadata: map[string]string{"trellis.store": "lite"}}
	bucket, err := app.CreateKeyValue(app.ctx, config)
	check(t, err)
	const keys = 7
	written := 0
	put := func() {
		_, err := app.tryPublish(fmt.Sprint("$KV.B.", written%keys), strconv.Itoa(written))
		check(t, err)
		written++
	}
	for range 3 * keys {
		put()
	}
	config.Metadata["trellis.store"] = ""
	_, err = app.UpdateKeyValue(app.ctx, config)
	check(t, err)
	app.awaitInfo("KV_B", "the end of the move", func(info *api.StreamInfo) bool {
		put()
		return fromLeader(info) && info.Cluster.Desired == nil
	})
	for n := written - keys; n < written; n++ {
		poll.Until(t, func() error { // any replica answers
			entry, err := bucket.Get(app.ctx, strconv.Itoa(n%keys))
			if err == nil && string(entry.Value()) != strconv.Itoa(n) {
				return fmt.Errorf("got %s, want %d", entry.Value(), n)
			}
			return err
		})
	}
	for _, s := range c.Servers {
		connect(t, s, "sys").awaitStored(s, 1, keys)
	}
	expectOnlyIn(t, "default", c.Servers...)
}

func TestPlacementChoosesServersThatHaveTheStore(t *testing.T) {
	vnet.Test(t, testPlacementChoosesServersThatHaveTheStore)
}

func testPlacementChoosesServersThatHaveTheStore(t *testing.T) {
	c := startWithStores(t, 4)
	app, lite := connect(t, c.named("n4"), "app"), inStore("lite")
	const none = "no suitable peers for placement, "
	const missing = none + "store 'lite' missing on ['n4']"
	expectPlaced := func(stream string) {
		t.Helper()
		if got := servers(app.settled(stream).Cluster); !slices.Equal(got, []string{"n1", "n2", "n3"}) {
			t.Fatalf("%s is on %v", stream, got)
		}
	}
	app.refused("STREAM.CREATE.S", streamConfig("S", 4, lite), 10005, missing)
	app.refused("STREAM.CREATE.S", streamConfig("S", 1, lite+on("n4")), 10005, "")
	app.create("S", 1, lite)
	app.publish("S", 1, 5)
	app.update("S", 3, lite)
	expectPlaced("S")
	app.refused("STREAM.UPDATE.S", streamConfig("S", 4, lite), 10005, missing)
	app.refused("STREAM.PEER.REMOVE.S", `{"peer":"n1"}`, 10075, "peer remap failed: "+missing)
	app.refused("STREAM.UPDATE.S", streamConfig("S", 3, inStore("tiny")), 10052, "")
	app.refused("STREAM.UPDATE.S", streamConfig("S", 3, inStore("x")), 10005,
		none+"store 'x' missing on ['n1', 'n2', 'n3', 'n4']")

	t.Log("a backup is restored through the server that lacks the store")
	saved, archive := app.backUp("S")
	app.must("STREAM.DELETE.S", "", nil)
	app.restore(saved, archive)
	expectPlaced("S")
	app.expectMessages("S", 5)

	t.Log("a member that lacks the new store is replaced")
	app.create("T", 1, on("n4"))
	app.publish("T", 1, 5)
	app.update("T", 3, "")
	app.moveTo("T", 3, lite)
	expectPlaced("T")
	app.expectMessages("T", 5)
	connect(t, c.named("n4"), "sys").awaitStored(c.named("n4"), 0, 0)
	expectOnlyIn(t, "lite", c.Servers[:3]...)
}

func TestMoveWaitsForAnOfflineReplica(t *testing.T) {
	vnet.Test(t, testMoveWaitsForAnOfflineReplica)
}

func testMoveWaitsForAnOfflineReplica(t *testing.T) {
	c := startWithStores(t, 3)
	app, offline := connect(t, c.Servers[0], "app"), c.named("n3")
	streams := []string{"MOVED", "EDITED", "CANCELLED", "DELETED", "SHRUNK"}
	for _, name := range streams {
		app.create(name, 3, "")
		app.publish(name, 1, 3)
	}
	offline.Stop()
	for _, name := range streams {
		app.awaitInfo(name, "an offline replica", func(info *api.StreamInfo) bool {
			return fromLeader(info) && info.Cluster.Replicas[1].Offline
		})
		app.must("STREAM.UPDATE."+name, streamConfig(name, 3, inStore("lite")), nil)
		app.awaitProgress(name, "moving to store 'lite': 0 of 3 replicas done, waiting for n3 to be current")
		app.publish(name, 4, 6)
	}
	app.must("STREAM.UPDATE.EDITED", streamConfig("EDITED", 3, inStore("default")), nil)
	app.awaitProgress("EDITED", "moving to store 'default': 2 of 3 replicas done")
	var cancelled api.StreamResponse
	app.must("STREAM.CANCEL_MOVE.CANCELLED", "", &cancelled)
	if store, named := cancelled.Config.Metadata["trellis.store"]; named {
		t.Errorf("the stream still names the store %q", store)
	}
	app.must("STREAM.DELETE.DELETED", "", nil)
	app.moveTo("SHRUNK", 1, inStore("lite"))

	offline.Start()
	c.AwaitMesh()
	for _, name := range []string{"MOVED", "EDITED", "CANCELLED", "SHRUNK"} {
		app.settled(name)
		app.expectMessages(name, 6)
	}
	c.awaitHealthy()
	for _, name := range []string{"EDITED", "CANCELLED"} {
		app.must("STREAM.DELETE."+name, "", nil)
	}
	moves := 0
	for _, s := range c.Servers {
		moves += s.Log.Count(movedLine)
		streams := 1
		if s.Name == app.info("SHRUNK").Cluster.Leader {
			streams++
		}
		connect(t, s, "sys").awaitStored(s, streams, uint64(6*streams))
	}
	if moves != 3+1 {
		t.Errorf("%d copies have moved", moves)
	}
	expectOnlyIn(t, "lite", c.Servers...)
}

func TestMoveStopsAtAStoreThatCannotTakeTheStream(t *testing.T) {
	vnet.Test(t, testMoveStopsAtAStoreThatCannotTakeTheStream)
}

func testMoveStopsAtAStoreThatCannotTakeTheStream(t *testing.T) {
	c := startWithStores(t, 3)
	app := connect(t, c.Servers[0], "app")
	const memory = `,"storage":"memory"`
	app.create("S", 3, memory)
	for n := range 20 {
		_, err := app.tryPublish("S.x", fmt.Sprintf("%-10000d.", n))
		check(t, err)
	}
	app.must("STREAM.UPDATE.S", streamConfig("S", 3, memory+inStore("tiny")), nil)
	app.awaitProgress("S", "has failed and will retry: the store is full")
	poll.Until(t, func() error {
		for _, s := range c.Servers {
			sys := connect(t, s, "sys")
			health := sys.healthz(s)
			sys.nc.Close()
			if health.Status == "ok" && strings.Contains(fmt.Sprint(health), "cannot move to store 'tiny'") {
				return nil
			}
		}
		return fmt.Errorf("no healthy server warns")
	})

	t.Log("the store leaves the configuration")
	for _, s := range c.Servers {
		s.Settings.Config = regexp.MustCompile(`tiny \{.*`).ReplaceAllString(s.Settings.Config, "")
		s.Reload()
	}
	app.awaitProgress("S", "has failed and will retry: the store is not configured")
	_, err := app.tryPublish("S.x", "later")
	check(t, err)

	t.Log("another edit ends the attempts")
	app.moveTo("S", 3, memory+inStore("lite"))
	app.awaitMessages("S", 21)
	expectOnlyIn(t, "lite", c.Servers...)
}
