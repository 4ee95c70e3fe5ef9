//go:build integration

package jscluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// backupOf stops a server, and returns the file with its backup.
func backupOf(t *testing.T, s *testcluster.Server) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "backup")
	s.Stop()
	storeCommand(t, s, "backup", "--out", file)
	return file
}

// startWithWorker returns a cluster whose stream S has 5 messages, of which the consumer "worker" has acknowledged 2.
func startWithWorker(t *testing.T) (*cluster, *client) {
	t.Helper()
	c := startCluster(t, 3)
	app := connect(t, c.Servers[0], "app")
	app.create("S", 3, "")
	app.putDurable("worker", `,"num_replicas":3`)
	app.publish("S", 1, 2)
	app.acknowledge("S", "worker", 0, 2)
	app.publish("S", 3, 5)
	app.settled("S")
	time.Sleep(time.Second)
	return c, app
}

// newMachines stops a cluster, and replaces it with empty servers that have other names and are not started. The
// first of them get the backups that are not "".
func (c *cluster) newMachines(size int, backups ...string) {
	c.t.Helper()
	dir, old := c.t.TempDir(), c.Servers
	var routes []string
	for range size {
		routes = append(routes, c.Reserve().RouteURL())
	}
	for _, s := range old {
		s.Stop()
	}
	c.Servers = c.Servers[len(old):]
	for i, s := range c.Servers {
		c.t.Cleanup(s.Stop)
		s.Settings = testcluster.Settings{
			Routes: routes, Config: fmt.Sprintf("jetstream { store_dir: %q }\n%s", dir+"/"+s.Name, accounts),
		}
		if i < len(backups) && backups[i] != "" {
			storeCommand(c.t, s, "restore", "--from", backups[i])
		}
	}
}

// backupsOfThreeAges returns the backups of S with 5, 8 and 9 messages, in that order.
func backupsOfThreeAges(t *testing.T) (*cluster, []string) {
	t.Helper()
	c, _ := startWithWorker(t)
	oldest := backupOf(t, c.Servers[0])
	c.restartTogether(c.Servers[0]).publish("S", 6, 8)
	time.Sleep(time.Second)
	older := backupOf(t, c.Servers[1])
	app := c.restartTogether(c.Servers[1])
	app.publish("S", 9, 9)
	time.Sleep(time.Second)
	return c, []string{oldest, older, backupOf(t, c.Servers[2])}
}

// expectRestored checks that S has three replicas, all messages up to last and its consumer, also after a restart.
func (c *cluster) expectRestored(last uint64) {
	c.t.Helper()
	doctorOf(c.t, c.Servers[0]).awaitWell()
	app := connect(c.t, c.Servers[0], "app")
	if holders := servers(app.settled("S").Cluster); len(holders) != 3 {
		c.t.Fatalf("S is on %q", holders)
	}
	app.expectMessages("S", last)
	app.publish("S", last+1, last+1)
	app = c.restartTogether(c.Servers...)
	app.acknowledge("S", "worker", 2, last+1)
	doctorOf(c.t, c.Servers[0]).awaitWell()
}

func TestNewMachinesServeTheBestOfAllBackups(t *testing.T) {
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, backups := backupsOfThreeAges(t)
				c.newMachines(size, append(backups, backups[0])...)
				c.start().expectRestored(9)
			})
		})
	}
}

func TestOneBackupRestoresTheStreamsThatItHas(t *testing.T) {
	for _, when := range []string{"before the first start", "into a running cluster"} {
		t.Run(when, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, app := startWithWorker(t)
				app.create("ONE", 1, on("n2"))
				app.publish("ONE", 1, 3)
				backup := backupOf(t, c.Servers[1])
				c.newMachines(3)
				if when == "into a running cluster" {
					c.start().Servers[2].Stop()
				}
				storeCommand(t, c.Servers[2], "restore", "--replace", "--from", backup)
				c.restartTogether(c.Servers...).expectMessages("ONE", 3)
				c.expectRestored(5)
			})
		})
	}
}

func TestRestoredStreamWaitsForTheServerWithABetterBackup(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, backups := backupsOfThreeAges(t)
		c.newMachines(3, backups...)
		c.Servers[0].Start()
		c.Servers[1].Start()
		c.Servers[0].Log.Await("Restored streams are offline")
		if health := connect(t, c.Servers[0], "sys").healthz(c.Servers[0]); !strings.Contains(health.Error, "APP/S") {
			t.Errorf("the health is %+v", health)
		}
		if err := connect(t, c.Servers[0], "app").call("STREAM.CREATE.S", streamConfig("S", 1, ""), nil); err == nil {
			t.Error("an empty stream has taken the name")
		}
		c.Servers[2].Start()
		c.expectRestored(9)
	})
}

func TestBetterBackupThatComesLateIsKeptUntilItIsGivenUp(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, backups := backupsOfThreeAges(t)
		c.newMachines(3, backups...)
		c.Servers[0].Start()
		c.Servers[1].Start()
		c.Servers[0].Log.Await("Restored streams are offline")
		c.Servers[1].Log.Await("Restored streams are offline")
		d := doctorOf(t, c.Servers[0])
		d.accept(d.await("replicas are stored, but not served: APP/S").Name)
		connect(t, c.Servers[0], "app").awaitMessages("S", 8)
		late := c.Servers[2]
		for range 2 {
			late.Stop()
			late.Start()
			time.Sleep(30 * time.Second)
			d.await("stray:"+late.Name+":APP/S", "messages up to 9")
		}
		d.accept("stray:" + late.Name + ":APP/S")
		c.expectRestored(8)
	})
}

func TestOldBackupDoesNotBringADeletedStreamToNewMachines(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, app := startWithWorker(t)
				placement := map[int]string{1: on("n1")}[replicas]
				for _, name := range []string{"DELETED", "AGAIN"} {
					app.create(name, replicas, placement)
					app.publish(name, 1, 4)
				}
				old := backupOf(t, c.Servers[0])
				app = c.restartTogether(c.Servers[0])
				app.must("STREAM.DELETE.DELETED", "", nil)
				app.must("STREAM.DELETE.AGAIN", "", nil)
				app.create("AGAIN", 3, "")
				app.publish("AGAIN", 1, 2)
				time.Sleep(time.Second)
				c.newMachines(3, old, backupOf(t, c.Servers[1]))
				d := doctorOf(t, c.start().Servers[0])
				d.await("APP/DELETED", "it was deleted after this copy was made")
				d.refuses("replicas", "nothing named")
				app = c.restartTogether(c.Servers...)
				app.expectMessages("AGAIN", 2)
				if err := app.call("STREAM.INFO.DELETED", "", nil); !strings.Contains(fmt.Sprint(err), "not found") {
					t.Errorf("the deleted stream: %v", err)
				}
			})
		})
	}
}

func TestRestoreFollowsAStreamThatWasScaledBetweenTheBackups(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app := connect(t, c.Servers[0], "app")
		app.create("S", 3, "")
		app.publish("S", 1, 5)
		old := backupOf(t, c.Servers[0])
		app = c.restartTogether(c.Servers[0])
		app.lead("S", "n2")
		app.update("S", 1, "")
		app.settled("S")
		app.publish("S", 6, 7)
		c.newMachines(3, old, backupOf(t, c.Servers[1]))
		app = connect(t, c.start().Servers[0], "app")
		app.expectMessages("S", 7)
		c.Servers[0].Log.Await("Deleting a restored copy")
		doctorOf(t, c.Servers[0]).awaitWell()
	})
}

// aloneWithDirectory stops a cluster, and configures one of its servers as a single one.
func aloneWithDirectory(t *testing.T) *testcluster.Server {
	t.Helper()
	c, _ := startWithWorker(t)
	for _, s := range c.Servers {
		s.Stop()
	}
	c.Servers[1].Settings.Standalone = true
	return c.Servers[1]
}

func expectServedAlone(t *testing.T, s *testcluster.Server) {
	t.Helper()
	doctorOf(t, s).awaitWell()
	app := connect(t, s, "app")
	app.expectMessages("S", 5)
	app.publish("S", 6, 6)
	if replicas := app.info("S").Config.Replicas; replicas != 1 {
		t.Errorf("S has %d replicas", replicas)
	}
	app.expectReportedConfigIsAccepted("worker")
	app.acknowledge("S", "worker", 2, 6)
	s.Stop()
	s.Start()
	connect(t, s, "app").expectMessages("S", 6)
	doctorOf(t, s).awaitWell()
}

func TestMemberThatStartsAloneNamesItsReplicasAndServesThemOnRequest(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := aloneWithDirectory(t)
		s.Start()
		if health := connect(t, s, "sys").healthz(s); !strings.Contains(health.Error, "--accept-loss replicas") {
			t.Errorf("the health is %+v", health)
		}
		if err := connect(t, s, "app").call("STREAM.CREATE.S", streamConfig("S", 1, ""), nil); err == nil {
			t.Error("an empty stream has taken the name")
		}
		d := doctorOf(t, s)
		d.accept(d.await("replicas are not served outside their cluster: APP/S").Name)
		expectServedAlone(t, s)
	})
}

func TestMemberAloneServesATenantsReplicaWithoutItsLogin(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startTenantCluster(t, 3, false, customers(10, ""))
		tenant := connect(t, c.Servers[0], "c-1")
		tenant.create("S", 3, "")
		tenant.publish("S", 1, 2)
		tenant.settled("S")
		time.Sleep(time.Second)
		for _, s := range c.Servers {
			s.Stop()
		}
		s := c.Servers[1]
		s.Settings.Standalone = true
		s.Start()
		d := doctorOf(t, s)
		d.accept(d.await("replicas are not served outside their cluster: c-1/S").Name)
		d.awaitWell()
		connect(t, s, "c-1").expectMessages("S", 2)
	})
}

func TestDoctorLetsAStoppedMemberServeItsReplicasAlone(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := aloneWithDirectory(t)
		expectFailure(t, s, "outside their cluster: APP/S", "doctor")
		file := filepath.Join(t.TempDir(), "server.conf")
		check(t, os.WriteFile(file, []byte(s.ConfigText()), 0o600))
		accept := exec.Command(server.Binary(t), "doctor", "--accept-loss", "replicas", "--yes", "-c", file)
		if out, err := accept.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		s.Start()
		expectServedAlone(t, s)
	})
}

func TestDoctorOffersNoLossOfAStreamThatIsBeingRestored(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, backups := backupsOfThreeAges(t)
		c.newMachines(3, backups...)
		for _, s := range c.Servers {
			s.Start()
		}
		healed := false
		doctorOf(t, c.Servers[0]).until(func(r doctor.Result) bool {
			for _, f := range r.Findings {
				if f.Name == "APP/S" && f.State == diagnosis.Waiting && f.Loss != "" {
					t.Errorf("doctor offers to give up %s: %s", f.Loss, f.Summary)
				}
				healed = healed || strings.Contains(f.Summary, "is being restored")
			}
			return r.OK
		})
		if !healed {
			t.Error("doctor did not report the restore")
		}
	})
}

func TestBackupFromBeforeAScaleUpReplacesTheReplicaOfAMemberAlone(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app := connect(t, c.Servers[0], "app")
		app.create("S", 1, "")
		app.publish("S", 1, 2)
		leader := app.settled("S").Cluster.Leader
		s := c.Servers[slices.IndexFunc(c.Servers, func(s *testcluster.Server) bool { return s.Name == leader })]
		backup := backupOf(t, s)
		app = c.restartTogether(s)
		if err := app.call("STREAM.UPDATE.S", streamConfig("S", 3, ""), nil); err != nil {
			t.Fatal(err)
		}
		app.settled("S")
		app.publish("S", 3, 5)
		for _, member := range c.Servers {
			member.Stop()
		}
		s.Settings.Standalone = true
		storeCommand(t, s, "restore", "--from", backup, "--replace")
		s.Start()
		connect(t, s, "app").expectMessages("S", 2)
	})
}
