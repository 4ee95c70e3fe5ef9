//go:build integration

package jscluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestDoctorAndTheHealthCheckNameTheDeadServerThatAStreamWaitsFor(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, _ := waitForN3(t, "memory", "S", "T")
		c.awaitHealthText(c.Servers[0], "If the wait does not end, run `trellis doctor`.")
		d := doctorOf(t, c.Servers[1])
		d.accept(d.await("APP/S waits for server n3, which may hold messages after 5. Start n3.").Name)
		app.publish("S", 6, 6)
		d.accept("server:n3")
		app.expectMessages("T", 5)
		for _, name := range []string{"S", "T"} {
			d.await("APP/" + name + " has 2 of its 3 replicas")
			app.update(name, 2, `,"storage":"memory"`)
		}
		d.awaitWell()
	})
}

func TestDoctorGivesUpOnlyTheStreamWhoseOnlyCopyWasOnALostVolume(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app, s := startWithOnlyCopy(t, mainBlock)
		s.Stop()
		check(t, os.RemoveAll(filepath.Join(c.dir, s.Name, "main")))
		s.Start()
		d := doctorOf(t, c.Servers[0])
		waiting := d.await("APP/ONE", "n3", "mount it", "loses all messages")
		d.refuses("APP/S", "a good copy")
		d.accept(waiting.Name)
		d.until(func(r doctor.Result) bool {
			return r.OK && len(r.Findings) == 1 && strings.Contains(r.Findings[0].Summary, "1 to 3 were lost")
		})
		app.expectMessages("S", 5)
		app.publish("ONE", 4, 4)
	})
}

func TestHealthCheckOffersNoRescueWhileAllOnlineReplicasAreEmpty(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, _, _ := waitForN3(t, "memory", "S")
		s := c.Servers[0]
		s.Stop()
		s.Start()
		c.awaitHealthText(s, "Start n3. If the data is lost, use an empty directory.")
		d := doctorOf(t, s)
		if text := d.healthz(s).Error; strings.Contains(text, "--accept-loss") {
			t.Fatalf("the health check says: %s", text)
		}
		takeDirectory(t, c.Servers[2])
		c.Servers[2].Start()
		d.awaitWell()
	})
}

func TestDoctorNoticesThatTheDatabaseOfAnIdleStoreIsDown(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("starting a database takes long")
	}
	db := testdb.Start(t, dbserver.Postgres)
	c := reserveCluster(t, 3, fmt.Sprintf("storage { db { driver: postgres, dsn: %q } }", db.DSN))
	c.UseMemoryNetwork()
	connect(t, c.start().Servers[0], "app").create("S", 1, "")
	d := doctorOf(t, c.Servers[0])
	d.awaitWell()
	db.Kill()
	var r doctor.Result
	check(t, d.ask(doctor.Check.Name(), doctor.Request{}, &r))
	if r.OK {
		t.Fatal("doctor says that all is well")
	}
	check(t, db.Run())
	d.awaitWell()
}
