//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// startDatabase returns a function that writes the block of a store in a new database server.
func startDatabase(t *testing.T, driver string) (block func(prefix string) string) {
	if testing.Short() {
		t.Skip("starting a database takes long")
	}
	kind := map[string]dbserver.Kind{"postgres": dbserver.Postgres, "mysql": dbserver.MariaDB}[driver]
	dsn := testdb.Start(t, kind).DSN
	return func(prefix string) string {
		return fmt.Sprintf("{ driver: %s, dsn: %q, prefix: %q }", driver, dsn, prefix)
	}
}

func (c *client) awaitOwner(stream string, but ...string) string {
	c.t.Helper()
	return c.awaitInfo(stream, "a new owner", func(info *api.StreamInfo) bool {
		return info.Cluster.Leader != "" && !strings.Contains(strings.Join(but, " "), info.Cluster.Leader)
	}).Cluster.Leader
}

func TestSharedStore(t *testing.T) {
	t.Parallel()
	for _, driver := range testsize.Pick([]string{"postgres"}, []string{"postgres", "mysql"}) {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			block := startDatabase(t, driver)
			t.Run("fails over with its streams", func(t *testing.T) { t.Parallel(); testFailover(t, block("a_")) })
			t.Run("is not confused with another database", func(t *testing.T) {
				t.Parallel()
				testOtherDatabase(t, block)
			})
		})
	}
}

func testFailover(t *testing.T, block string) {
	c := reserveCluster(t, 3, "storage { db "+block+" }")
	c.UseMemoryNetwork()
	t.Log("a single server has used the database before")
	single := server.Start(t, server.Options{Config: c.Servers[2].Settings.Config})
	app := dial(t, single.URL(""), "app")
	app.must("STREAM.CREATE.OLD", streamConfig("OLD", 1, ""), nil)
	app.publish("OLD", 1, 3)
	single.Stop()

	app = connect(t, c.start().Servers[0], "app")
	app.awaitMessages("OLD", 3)
	c.Servers[0].Log.Await(`new streams with several replicas go to store "default"`)
	app.create("LOCAL", 3, "")
	app.publish("LOCAL", 1, 2)
	app.refused("STREAM.CREATE.R", streamConfig("R", 3, inStore("db")), 10005,
		"no suitable peers for placement, a shared store takes no replicas")
	app.create("MEM", 3, `,"storage":"memory"`)
	app.create("GONE", 1, "")
	first := c.named(app.create("S", 1, "").Cluster.Leader)
	app.publish("S", 1, 10)
	_, err := app.CreateConsumer(app.ctx, "S", jetstream.ConsumerConfig{Durable: "C"})
	check(t, err)
	acked := app.acknowledge("S", "C", 0, 5)

	t.Log("a backup is restored through a server that does not own the store")
	app = connect(t, c.except(first.Name)[0], "app")
	app.create("SAVED", 1, "")
	app.publish("SAVED", 1, 4)
	saved, archive := app.backUp("SAVED")
	app.must("STREAM.DELETE.SAVED", "", nil)
	app.restore(saved, archive)

	t.Log("the owner stops")
	first.Stop()
	second := c.named(app.awaitOwner("S", first.Name))
	app.publish("S", 11, 20)
	acked = app.acknowledge("S", "C", acked, 15)
	for name, last := range map[string]uint64{"OLD": 3, "SAVED": 4} {
		app.awaitOwner(name, first.Name)
		app.expectMessages(name, last)
	}
	app.must("STREAM.DELETE.GONE", "", nil)
	first.Start()
	c.AwaitMesh()
	c.awaitHealthy()
	if owner := app.info("S").Cluster.Leader; owner != second.Name {
		t.Fatalf("the store went from %s to %s when a server started", second.Name, owner)
	}

	t.Log("the owner is cut off, and still reaches the database")
	app, stale := connect(t, c.except(second.Name)[0], "app"), connect(t, second, "app")
	heal := c.isolate(second)
	app.awaitOwner("S", second.Name)
	app.publish("S", 21, 30)
	if ack, err := stale.Publish(stale.ctx, "S.x", []byte("stale"), jetstream.WithRetryAttempts(0)); err == nil {
		t.Fatalf("the old owner has acknowledged %+v", ack)
	}
	heal()
	c.AwaitMesh()
	c.awaitHealthy()
	stale.publish("S", 31, 35)
	app.expectMessages("S", 35)
	app.awaitMessages("LOCAL", 2)
	app.acknowledge("S", "C", acked, 35)
	app.refused("STREAM.INFO.GONE", "", 10059, "")
}

func testOtherDatabase(t *testing.T, block func(prefix string) string) {
	c := reserveCluster(t, 3, "")
	for _, s := range c.Servers {
		s.Settings.Config += fmt.Sprintf("storage { default: files, files { driver: file, dir: %q }, db %s }",
			t.TempDir(), block(s.Name+"_"))
	}
	t.Cleanup(func() {
		for _, s := range c.Servers {
			s.Stop() // before its directory is removed
		}
	})
	app := connect(t, c.start().Servers[0], "app")
	owner := c.named(app.create("S", 1, `,"metadata":{"trellis.store":"db"}`).Cluster.Leader)
	app.publish("S", 1, 3)
	owner.Stop()
	for _, s := range c.except(owner.Name) {
		s.Log.Await("not the database that the cluster's streams are in")
	}
	owner.Start()
	app = connect(t, owner, "app")
	poll.Until(t, func() error {
		if err := app.call("STREAM.INFO.S", "", nil); err != nil {
			return err
		}
		return nil
	})
	app.expectMessages("S", 3)
}
