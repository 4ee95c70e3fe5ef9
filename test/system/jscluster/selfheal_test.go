//go:build integration

package jscluster

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const sqliteMain = `main { driver: sqlite, file: "DIR/main.db" }`

// startWithOnlyCopy starts a cluster with 5 messages in the replicated stream S, and 3 in ONE, which only n3 has.
func startWithOnlyCopy(t *testing.T, block string) (c *swapCluster, app *client, n3 *testcluster.Server) {
	c = startSwapCluster(t, 3, block)
	app = connect(t, c.Servers[0], "app")
	app.create("S", 3, "")
	app.create("ONE", 1, on("n3"))
	app.publish("S", 1, 5)
	app.publish("ONE", 1, 3)
	n3 = c.named("n3")
	connect(t, n3, "sys").awaitStored(n3, 2, 8)
	return c, app, n3
}

// expectOnlyCopyOffline expects a server to copy the messages of S, and to serve no empty ONE.
func (c *client) expectOnlyCopyOffline(s *testcluster.Server, messages uint64) {
	c.t.Helper()
	time.Sleep(20 * time.Second)
	c.settled("S")
	sys := connect(c.t, s, "sys")
	if got := sys.jsz(s).Messages; got != messages || sys.healthz(s).Status == "ok" {
		c.t.Errorf("the server has %d messages, and says %+v", got, sys.healthz(s))
	}
	if ack, err := c.Publish(c.ctx, "ONE.x", nil); err == nil {
		c.t.Fatalf("the stream without its data acknowledges %+v", ack)
	}
}

func TestServerWithAnEmptyVolumeCopiesReplicasAndWaitsForOnlyCopies(t *testing.T) {
	for driver, block := range map[string]string{"file": mainBlock, "sqlite": sqliteMain} {
		t.Run(driver, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, app, s := startWithOnlyCopy(t, block)
				volume := filepath.Join(c.dir, s.Name)
				s.Stop()
				check(t, os.Rename(volume, volume+".unmounted"))
				check(t, os.Mkdir(volume, 0o700))
				s.Start()
				s.Stop() // the next start must remember
				s.Start()
				app.publish("S", 6, 7)
				app.expectOnlyCopyOffline(s, 7)
				app.create("NEW", 3, "")

				s.Stop()
				check(t, os.Rename(volume, volume+".hidden"))
				check(t, os.Rename(volume+".unmounted", volume))
				s.Start()
				c.awaitHealthy()
				app.expectMessages("ONE", 3)
				connect(t, s, "sys").awaitStored(s, 3, 10)
			})
		})
	}
}

func removeSegmentsWith(t *testing.T, dir, text string) {
	t.Helper()
	segments, _ := filepath.Glob(filepath.Join(dir, "segments", "*"))
	removed := 0
	for _, path := range segments {
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(text)) {
			check(t, os.Remove(path))
			removed++
		}
	}
	if removed == 0 {
		t.Fatalf("no segment has %q", text)
	}
}

func TestServerThatLacksASegmentAfterACrashStartsAndCopies(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithOnlyCopy(t, `main { driver: file, dir: "DIR/main", journal_size: 8MB }`)
		const payload = "written past the journal"
		_, err := app.Publish(app.ctx, "S.x", append(make([]byte, 512<<10), payload...))
		check(t, err)
		app.publish("S", 7, 8)
		connect(t, s, "sys").awaitStored(s, 2, 11)
		time.Sleep(time.Millisecond) // until all writes have ended
		dir := filepath.Join(c.dir, s.Name, "main")
		check(t, os.CopyFS(dir+".crashed", os.DirFS(dir)))
		s.Stop()
		check(t, os.RemoveAll(dir))
		check(t, os.Rename(dir+".crashed", dir))
		removeSegmentsWith(t, dir, payload)
		s.Start()
		s.Log.Await("last writes before a crash is missing")
		app.expectOnlyCopyOffline(s, 8)

		_, err = s.Replication().Meta.Rescue(t.Context(), true)
		check(t, err)
		c.awaitHealthy()
		app.expectLostRange("ONE", 1, 3)
	})
}

// breakPages gives the pages of a SQLite database that match an invalid type.
func breakPages(t *testing.T, path string, matches func(number int, page []byte) bool) {
	t.Helper()
	data, err := os.ReadFile(path)
	check(t, err)
	size := int(data[16])<<8 | int(data[17])<<16
	for at := 0; at < len(data); at += size {
		if matches(at/size, data[at:at+size]) {
			data[at] ^= 0x40
		}
	}
	check(t, os.WriteFile(path, data, 0o600))
}

func pagesWith(text string) func(int, []byte) bool {
	return func(_ int, page []byte) bool { return bytes.Contains(page, []byte(text)) }
}

// publishPages adds 20 messages that fill several pages of a database.
func (c *client) publishPages(stream string) {
	for i := range 20 {
		_, err := c.Publish(c.ctx, stream+".x", fmt.Appendf(make([]byte, 3000), "page %d.", i))
		check(c.t, err)
	}
}

func TestMalformedDatabaseIsRebuiltAndKeepsItsOnlyCopies(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithOnlyCopy(t, sqliteMain)
		app.publishPages("S")
		connect(t, s, "sys").awaitStored(s, 2, 28)
		s.Stop()
		path := filepath.Join(c.dir, s.Name, "main.db")
		breakPages(t, path, pagesWith("page 10."))
		s.Start()
		s.Log.Await("its files were set aside")
		c.awaitHealthy()
		app.publish("S", 26, 26)
		poll.Until(t, func() error { // an idle stream learns of the store's failure from a refused write
			_, err := app.tryPublish("ONE.x", "4")
			return err
		})
		connect(t, s, "sys").awaitStored(s, 2, 30)
		s.Stop()
		storeCommand(t, s, "verify")
		s.Start()
		c.awaitHealthy()
		app.expectMessages("ONE", 4)
		if kept, _ := filepath.Glob(path + ".damaged-*/main.db"); len(kept) != 1 {
			t.Errorf("the malformed database is in %q", kept)
		}
	})
}

func TestMalformedDatabaseStaysWhileAnOnlyCopyIsUnreadable(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithOnlyCopy(t, sqliteMain)
		app.publishPages("ONE")
		s.Stop()
		breakPages(t, filepath.Join(c.dir, s.Name, "main.db"), pagesWith("page 10."))
		s.Start()
		s.Log.Await("this may be its only copy")
		app.publish("S", 6, 6)
		time.Sleep(10 * time.Second)
		app.settled("S")
		doctorOf(t, s).await("store:main", "cannot be rebuilt yet", "its only copy")
		if s.Log.Count("its files were set aside") > 0 {
			t.Error("the database was set aside")
		}
	})
}

func TestReplicaHealsWhicheverPageOfItsDatabaseIsMalformed(t *testing.T) {
	for page := 0; page < 20; page += testsize.Pick(6, 1) {
		t.Run(fmt.Sprint("page ", page), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startSwapCluster(t, 3, `main { driver: sqlite, file: "DIR/main.db", seal { key: secret } }`)
				app, s := connect(t, c.Servers[0], "app"), c.named("n3")
				app.create("S", 3, "")
				app.publishPages("S")
				s.Stop()
				breakPages(t, filepath.Join(c.dir, s.Name, "main.db"), func(n int, _ []byte) bool { return n == page })
				app.publish("S", 21, 21)
				s.Start()
				c.awaitHealthy()
				connect(t, s, "sys").awaitStored(s, 1, 21)
			})
		})
	}
}
