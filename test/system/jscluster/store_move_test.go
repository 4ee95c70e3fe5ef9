//go:build integration

package jscluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/streams/storemove"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// swapCluster is a cluster whose storage block changes.
type swapCluster struct {
	*cluster
	dir  string
	base map[string]string // each server's configuration without the block
}

const (
	mainBlock = `main { driver: file, dir: "DIR/main", journal_size: 1MB }, `
	liteBlock = `lite { driver: sqlite, file: "DIR/lite.db" }, `
)

func startSwapCluster(t *testing.T, size int, block string) *swapCluster {
	t.Helper()
	dir := t.TempDir()
	c := &swapCluster{reserveCluster(t, size), dir, make(map[string]string)}
	for _, s := range c.Servers {
		s.Settings.Standalone = size == 1
		c.base[s.Name] = s.Settings.Config
		check(t, os.Mkdir(filepath.Join(dir, s.Name), 0o700))
		c.configure(s, block)
	}
	c.start()
	return c
}

func (c *swapCluster) configure(s *testcluster.Server, block string) {
	block = strings.ReplaceAll(block, "DIR", filepath.ToSlash(filepath.Join(c.dir, s.Name)))
	s.Settings.Config = c.base[s.Name] + "storage { " + block + " }\n"
}

func (c *swapCluster) reload(block string) {
	for _, s := range c.Servers {
		c.configure(s, block)
		s.Reload()
	}
}

// restartWithoutMain stops all servers, deletes the store main, and starts them with a block.
func (c *swapCluster) restartWithoutMain(block string) {
	c.t.Helper()
	for _, s := range c.Servers {
		s.Stop()
		check(c.t, os.RemoveAll(filepath.Join(c.dir, s.Name, "main")))
		c.configure(s, block)
	}
	c.start()
	for _, s := range c.Servers {
		for _, text := range []string{"rejoins", "offline", "two stores"} {
			if s.Log.Count(text) > 0 {
				c.t.Errorf("%s has logged %q", s.Name, text)
			}
		}
	}
}

// moveStore does what `trellis store move` does, as a user of the system account on the first server.
func (c *swapCluster) moveStore(q storemove.Selection) (storemove.Result, error) {
	return c.moveStoreWithin(testcluster.Patience, q)
}

// moveStoreWithin gives up a server or a stream that has made no progress for a time.
func (c *swapCluster) moveStoreWithin(wait time.Duration, q storemove.Selection) (storemove.Result, error) {
	sys := connect(c.t, c.Servers[0], "sys")
	ask := func(ctx context.Context, q storemove.Request) ([]storemove.Report, error) {
		body, _ := json.Marshal(q)
		ctx, cancel := context.WithTimeout(ctx, testcluster.Patience)
		defer cancel()
		subject := "$SYS.REQ.SERVER." + sys.nc.ConnectedServerId() + "." + storemove.Move.Name()
		m, err := sys.nc.RequestWithContext(ctx, subject, body)
		if err != nil {
			return nil, err
		}
		var response struct{ Data []storemove.Report }
		err = json.Unmarshal(m.Data, &response)
		return response.Data, err
	}
	coordinator := storemove.Coordinator{
		Selection: q, Ask: ask, Wait: wait,
		Say: func(line string) { c.t.Log(line) }, Progress: func(storemove.Progress) {},
	}
	return coordinator.Run(c.t.Context())
}

var mainToLite = storemove.Selection{From: "main", To: "lite"}

// expectHolders runs a move that must be complete, and leave one holder with each text on every server.
func (c *swapCluster) expectHolders(q storemove.Selection, texts ...string) {
	c.t.Helper()
	result, err := c.moveStore(q)
	check(c.t, err)
	if result.Incomplete || len(result.Failures) > 0 || len(result.Holders) != len(texts)*len(c.Servers) {
		c.t.Fatalf("got %+v, want the holders %q", result, texts)
	}
	for i, holder := range result.Holders {
		if !strings.Contains(holder, texts[i%len(texts)]) {
			c.t.Fatalf("got the holders %q, want %q", result.Holders, texts)
		}
	}
}

func TestStoreMoveEmptiesAStoreOfAClusterUnderLoad(t *testing.T) {
	vnet.Test(t, testStoreMoveEmptiesAStoreOfAClusterUnderLoad)
}

func testStoreMoveEmptiesAStoreOfAClusterUnderLoad(t *testing.T) {
	c := startSwapCluster(t, 3, mainBlock+liteBlock+"default: main, replicated: main")
	app, other := connect(t, c.Servers[0], "app"), connect(t, c.Servers[1], "other")
	streams := []struct {
		name     string
		replicas int
		more     string
	}{{"R3", 3, ""}, {"R2", 2, ""}, {"R1", 1, ""}, {"NAMED3", 3, inStore("main")}, {"NAMED1", 1, inStore("main")}}
	metadata := make(map[string]map[string]string)
	for _, s := range streams {
		metadata[s.name] = app.create(s.name, s.replicas, s.more).Config.Metadata
		app.publish(s.name, 1, 10)
	}
	other.create("THEIRS", 3, "")
	other.publish("THEIRS", 1, 10)
	_, err := app.CreateConsumer(app.ctx, "R3", jetstream.ConsumerConfig{Durable: "C"})
	check(t, err)
	acked := app.acknowledge("R3", "C", 0, 5)
	cluster := c.Servers[0].Replication().Meta.ID()

	last := app.publishDuring("R3", 11, func() { c.expectHolders(mainToLite, "`default`", "`replicated`") })
	repeatRequests := func() {
		for _, s := range streams {
			app.create(s.name, s.replicas, s.more)
			app.must("STREAM.UPDATE."+s.name, streamConfig(s.name, s.replicas, s.more), nil)
			if got := app.settled(s.name).Config.Metadata; !maps.Equal(got, metadata[s.name]) {
				t.Errorf("%s has the metadata %v, and had %v", s.name, got, metadata[s.name])
			}
		}
	}
	moves := c.Servers[0].Log.Count(movedLine)
	repeatRequests()
	time.Sleep(5 * time.Second)
	c.reload(mainBlock + liteBlock + "default: lite, replicated: lite")
	c.expectHolders(mainToLite)
	if again := c.Servers[0].Log.Count(movedLine) - moves; again > 0 {
		t.Errorf("the application's requests have caused %d moves", again)
	}

	c.restartWithoutMain(liteBlock + "default: lite, replicated: lite")
	if now := c.Servers[0].Replication().Meta.ID(); now != cluster {
		t.Fatalf("the cluster %v has become %v", cluster, now)
	}
	app = connect(t, c.Servers[2], "app")
	repeatRequests()
	app.acknowledge("R3", "C", acked, last)
	app.expectMessages("R3", last)
	for _, s := range streams[1:] {
		app.expectMessages(s.name, 10)
	}
	connect(t, c.Servers[0], "other").expectMessages("THEIRS", 10)
	app.must("STREAM.UPDATE.NAMED1", streamConfig("NAMED1", 3, inStore("main")), nil)
	app.awaitMessages("NAMED1", 10)
}

func TestMovedMetadataOfAClusterIsFoundWhileItsRoleNamesTheOldStore(t *testing.T) {
	vnet.Test(t, testMovedMetadataOfAClusterIsFoundWhileItsRoleNamesTheOldStore)
}

func testMovedMetadataOfAClusterIsFoundWhileItsRoleNamesTheOldStore(t *testing.T) {
	const block = mainBlock + liteBlock + "default: lite, replicated: main"
	c := startSwapCluster(t, 3, block)
	app := connect(t, c.Servers[0], "app")
	app.create("S", 3, "")
	app.publish("S", 1, 3)
	c.expectHolders(mainToLite, "`replicated`")
	c.restartWithoutMain(block)
	connect(t, c.Servers[1], "app").expectMessages("S", 3)
}

func TestStoreMoveWaitsForEveryServer(t *testing.T) { vnet.Test(t, testStoreMoveWaitsForEveryServer) }

func testStoreMoveWaitsForEveryServer(t *testing.T) {
	c := startSwapCluster(t, 3, mainBlock+liteBlock+"default: lite")
	app, last := connect(t, c.Servers[0], "app"), c.Servers[2]
	app.create("S", 3, inStore("main"))
	app.create("T", 3, inStore("main"))
	app.publish("S", 1, 3)

	last.Stop()
	result, err := c.moveStoreWithin(10*time.Second, mainToLite)
	if err != nil || !result.Incomplete || fmt.Sprint(result.Holders) != "["+last.Name+" is down]" {
		t.Fatalf("with a server down: %+v, %v", result, err)
	}
	c.configure(last, mainBlock+"default: main")
	last.Start()
	c.awaitHealthy()
	_, err = c.moveStore(mainToLite)
	if err == nil || !strings.Contains(err.Error(), last.Name+`: there is no store "lite"`) {
		t.Fatalf("with a server that lacks the target: %v", err)
	}
	c.reload(mainBlock + liteBlock + "default: lite")
	last.Replication().Transport.Handle("store.move", nil)
	result, err = c.moveStore(mainToLite)
	if err != nil || !result.Incomplete || !strings.Contains(fmt.Sprint(result.Holders), "older release") {
		t.Fatalf("with a server that does not know the request: %+v, %v", result, err)
	}
	if moves := c.Servers[0].Log.Count(movedLine); moves > 0 {
		t.Fatalf("%d streams have moved", moves)
	}

	last.Stop()
	last.Start()
	_, err = c.moveStore(storemove.Selection{From: "main", To: "lite", Account: "OTHER", Stream: "S"})
	if err == nil || errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "no stream matches") {
		t.Fatalf("for a stream of another account: %v", err)
	}
	c.expectHolders(storemove.Selection{From: "main", To: "lite", Account: "APP", Stream: "S"}, `stream "T"`)
	c.expectHolders(mainToLite)
	app.expectMessages("S", 3)

	app.moveTo("S", 3, inStore("")) // an edit of the name applies again
	app.moveTo("S", 3, inStore("main"))
	c.expectHolders(storemove.Selection{From: "main", To: "lite", Stream: "T"}, `stream "S"`)
}
