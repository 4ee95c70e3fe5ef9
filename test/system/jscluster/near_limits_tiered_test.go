//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/storemove"
	"github.com/trellismq/trellis/test/kit/s3test"
)

const (
	smallMaxFile = 4 << 20
	largeMessage = 128 << 10
	// fourTimesMaxFile is a number of large messages.
	fourTimesMaxFile = 4 * smallMaxFile / largeMessage
)

// startSmallTiered starts servers with a small max_file, the file store main, and the tiered store cold.
func startSmallTiered(t *testing.T, size int) (*swapCluster, *client) {
	t.Helper()
	return startTieredOn(t, s3test.NewFake(t), size, smallMaxFile, "1MB")
}

// startTieredOn is startSmallTiered with a given object store, max_file, keep_local and further options.
func startTieredOn(
	t *testing.T, fake *s3test.Fake, size, maxFile int, keepLocal string, options ...string,
) (*swapCluster, *client) {
	t.Helper()
	dir := t.TempDir()
	c := &swapCluster{reserveCluster(t, size, options...), dir, make(map[string]string)}
	for _, s := range c.Servers {
		s.Settings.Standalone = size == 1
		c.base[s.Name] = withMaxFile(s.Settings.Config, maxFile)
		c.configure(s, fmt.Sprintf(`default: main, %s cold { driver: tiered, keep_local: %s, object_size: 256KB,
			local { driver: file, dir: "DIR/cold" }, objects { driver: s3, timeout: "10m", prefix: %s, %s } }`,
			mainBlock, keepLocal, s.Name, s3test.Settings(fake.URL)))
	}
	return c, connect(t, c.start().Servers[0], "app")
}

// storeTiered publishes large messages, and waits for the uploads whenever the server is full.
func (c *client) storeTiered(stream string, messages int) {
	c.t.Helper()
	for range messages {
		c.awaitRoom(stream, largeMessage)
	}
}

func TestTieredStreamLargerThanMaxFileGetsReplicas(t *testing.T) {
	t.Parallel()
	c, app := startSmallTiered(t, 3)
	app.create("S", 1, inStore("cold"))
	app.storeTiered("S", fourTimesMaxFile)
	app.must("STREAM.UPDATE.S", streamConfig("S", 3, inStore("cold")), nil)
	app.awaitInfo("S", "three replicas", func(info *api.StreamInfo) bool { return len(servers(info.Cluster)) == 3 })
	app.leadWhenReady("S", "n1")
	app.settled("S")

	c.named("n3").Stop()
	app.storeTiered("S", fourTimesMaxFile)
	c.named("n3").Start()
	c.awaitHealthy()
	app = connect(t, c.named("n3"), "app")
	c.named("n1").Stop()
	app.awaitLeaderOtherThan("S", c.named("n1"))
	app.storeTiered("S", 1)
	app.awaitMessages("S", 2*fourTimesMaxFile+1)
}

func TestTieredStreamLargerThanMaxFileIsRestored(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			_, app := startSmallTiered(t, size)
			app.create("S", size, inStore("cold"))
			app.storeTiered("S", fourTimesMaxFile)
			saved, archive := app.backUp("S")
			app.must("STREAM.DELETE.S", "", nil)
			app.restore(saved, archive)
			app.settled("S")
			app.awaitMessages("S", fourTimesMaxFile)
		})
	}
}

// expectNoRoomInMain expects that the move of a stream is refused, with the sizes.
func (c *client) expectNoRoomInMain(stream string, replicas int) {
	c.t.Helper()
	err := c.call("STREAM.UPDATE."+stream, streamConfig(stream, replicas, inStore("main")), nil)
	if err == nil || !strings.Contains(err.Description, "MiB back from the object store, but max_file has room for") {
		c.t.Fatalf("the move of %s got %v", stream, err)
	}
}

func TestMoveOutOfATieredStoreMustFitMaxFile(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			c, app := startSmallTiered(t, size)
			app.create("S", size, inStore("cold"))
			app.storeTiered("S", 2*smallMaxFile/largeMessage)
			app.expectNoRoomInMain("S", size)
			_, err := c.moveStore(storemove.Selection{From: "cold", To: "main"})
			if err == nil || !strings.Contains(err.Error(), "max_file") {
				t.Fatalf("the move of the store got %v", err)
			}
			app.storeTiered("S", 1)

			// What is local already needs no further room.
			app.must("STREAM.PURGE.S", "", nil)
			app.storeTiered("S", smallMaxFile/largeMessage-2)
			app.mustEventually("STREAM.UPDATE.S", streamConfig("S", size, inStore("main")))
			for _, s := range c.Servers {
				s.Log.Await("Stream was moved to another store")
			}
		})
	}
}

func TestMoveOutOfATieredStoreWaitsWhileItsServerHasNoRoom(t *testing.T) {
	t.Parallel()
	c, app := startSmallTiered(t, 3)
	app.create("S", 3, inStore("cold"))
	app.leadWhenReady("S", "n1")
	app.create("FILL", 1, on("n3"))
	app.storeTiered("FILL", smallMaxFile/2/largeMessage)
	app.storeTiered("S", smallMaxFile*3/4/largeMessage)
	app.settled("S")
	full := c.named("n3")
	full.Stop() // so it cannot object
	app.mustEventually("STREAM.UPDATE.S", streamConfig("S", 3, inStore("main")))
	full.Start()
	full.Log.Await("but max_file has room for")
	app.awaitRoom("FILL", 100)
	app.must("STREAM.PURGE.FILL", "", nil)
	full.Log.Await("Stream was moved to another store")
}

func TestStreamOutgrowsMaxFileAfterMoveFromIntoATieredStore(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	c := startSwapCluster(t, 1, mainBlock+"default: main")
	s := c.Servers[0]
	s.Stop()
	c.base[s.Name] = withMaxFile(c.base[s.Name], smallMaxFile)
	c.configure(s, mainBlock+"default: main")
	app := connect(t, c.start().Servers[0], "app")
	app.create("S", 1, "")
	app.storeTiered("S", 2)
	c.reload(fmt.Sprintf(`%s cold { driver: tiered, move_from: main, keep_local: 1GB, object_size: 256KB,
		local { driver: file, dir: "DIR/cold" }, objects { driver: s3, %s } }`, mainBlock, s3test.Settings(fake.URL)))
	c.awaitMove("main", canBeRemoved)
	app.storeTiered("S", fourTimesMaxFile)
}
