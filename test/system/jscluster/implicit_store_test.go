//go:build integration

package jscluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// storeCommand runs a subcommand of "trellis store" for a stopped server.
func storeCommand(t *testing.T, s *testcluster.Server, name string, args ...string) (output string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.conf")
	check(t, os.WriteFile(file, []byte(s.ConfigText()), 0o600))
	out, err := exec.Command(server.Binary(t), append([]string{"store", name, "-c", file}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", s.Name, err, out)
	}
	return string(out)
}

func migrateStore(t *testing.T, s *testcluster.Server, from, to string) {
	t.Helper()
	storeCommand(t, s, "migrate", "--from", from, "--to", to)
}

// addSQLite adds an encrypted SQLite store to a server's settings.
func addSQLite(s *testcluster.Server, dir string) {
	s.Settings.Config += fmt.Sprintf("storage { lite { driver: sqlite, file: %q, seal { key: secret } } }\n",
		filepath.Join(dir, s.Name+".db"))
}

func TestReplicasLeaveTheImplicitStoreOneServerAtATime(t *testing.T) {
	vnet.Test(t, testReplicasLeaveTheImplicitStoreOneServerAtATime)
}

func testReplicasLeaveTheImplicitStoreOneServerAtATime(t *testing.T) {
	dir := t.TempDir()
	c := startCluster(t, 3)
	app := connect(t, c.Servers[0], "app")
	app.create("OLD", 3, "")
	app.create("SINGLE", 1, on("n2"))
	app.publish("OLD", 1, 5)
	app.publish("SINGLE", 1, 5)
	for _, s := range c.Servers {
		addSQLite(s, dir)
		s.Reload()
		s.Log.Await("--from default --to lite")
	}
	app.create("NEW", 3, "")
	app.publish("NEW", 1, 5)
	last := uint64(5)
	for _, s := range c.Servers {
		s.Stop()
		migrateStore(t, s, "default", "lite")
		s.Start()
		c.AwaitMesh()
		c.awaitHealthy()
		app = connect(t, s, "app")
		last++
		for _, stream := range []string{"OLD", "SINGLE", "NEW"} {
			app.publish(stream, last, last)
			app.settled(stream)
		}
	}
	for _, stream := range []string{"OLD", "SINGLE", "NEW"} {
		app.expectMessages(stream, last)
	}
	for _, s := range c.Servers {
		if n := s.Log.Count("Storage opened store=default"); n != 1 {
			t.Errorf("%s has opened the implicit store %d times", s.Name, n)
		}
	}
}

func TestStoppedClusterMigratesToSQLiteAndBack(t *testing.T) {
	vnet.Test(t, testStoppedClusterMigratesToSQLiteAndBack)
}

func testStoppedClusterMigratesToSQLiteAndBack(t *testing.T) {
	dir := t.TempDir()
	c := startCluster(t, 3)
	app := connect(t, c.Servers[0], "app")
	app.create("OLD", 3, "")
	app.publish("OLD", 1, 5)
	plain := make(map[string]string)
	for round, way := range [][2]string{{"default", "lite"}, {"lite", "default"}} {
		for _, s := range c.Servers {
			s.Stop()
			if round == 0 {
				plain[s.Name] = s.Settings.Config
				addSQLite(s, dir)
			}
			if migrateStore(t, s, way[0], way[1]); round == 1 {
				s.Settings.Config = plain[s.Name]
			}
		}
		app, last := connect(t, c.start().Servers[0], "app"), uint64(6+round)
		app.publish("OLD", last, last)
		app.settled("OLD")
		app.expectMessages("OLD", last)
	}
}

func TestStoppedClusterCopiesBetweenConfiguredStoresAndBack(t *testing.T) {
	vnet.Test(t, testStoppedClusterCopiesBetweenConfiguredStoresAndBack)
}

func testStoppedClusterCopiesBetweenConfiguredStoresAndBack(t *testing.T) {
	dir := t.TempDir()
	c := startCluster(t, 3)
	plain := make(map[string]string)
	useStore := func(s *testcluster.Server, name string) {
		s.Settings.Config = plain[s.Name] + fmt.Sprintf(
			"storage { default: %s, main { driver: file, dir: %q }, lite { driver: sqlite, file: %q } }\n",
			name, filepath.Join(dir, s.Name), filepath.Join(dir, s.Name+".db"))
	}
	for _, s := range c.Servers {
		plain[s.Name] = s.Settings.Config
		s.Stop()
		useStore(s, "main")
	}
	app := connect(t, c.start().Servers[0], "app")
	app.create("OLD", 3, "")
	app.publish("OLD", 1, 5)
	for round, way := range [][2]string{{"main", "lite"}, {"lite", "main"}} {
		if round == 1 { // without the store lite, the stale copy in main must not be served
			s := c.Servers[0]
			s.Stop()
			s.Settings.Config = plain[s.Name] +
				fmt.Sprintf("storage { main { driver: file, dir: %q } }\n", filepath.Join(dir, s.Name))
			if err := s.TryStart(); err == nil || !strings.Contains(err.Error(), `current data is in store "lite"`) {
				t.Fatalf("the start with only the old copy: %v", err)
			}
			useStore(s, "lite")
		}
		for _, s := range c.Servers {
			s.Stop()
			migrateStore(t, s, way[0], way[1])
			useStore(s, way[1])
		}
		app, last := connect(t, c.start().Servers[0], "app"), uint64(6+round)
		app.publish("OLD", last, last)
		app.settled("OLD")
		app.expectMessages("OLD", last)
	}
}
