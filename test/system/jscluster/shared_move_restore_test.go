//go:build integration

package jscluster

import (
	"os"
	"path/filepath"
	"testing"
)

// restoreFromBeforeAMove returns a cluster that serves the stream S from a backup, while a database has it too.
func restoreFromBeforeAMove(t *testing.T) (*swapCluster, *client, doctorClient) {
	block := mainBlock + "db " + startDatabase(t, "postgres")("a_") + ", default: main"
	c := startSwapCluster(t, 3, block)
	holder := c.Servers[0]
	app := connect(t, c.Servers[1], "app")
	app.create("S", 1, on(holder.Name))
	app.publish("S", 1, 5)
	backup := filepath.Join(t.TempDir(), "backup")
	holder.Stop()
	storeCommand(t, holder, "backup", "--store", "main", "--out", backup)
	app = c.restartTogether(holder)
	c.sharedOwner()
	app.edit("S", inStore("db"))
	c.awaitCopies("S", "db")
	app.awaitMessages("S", 5)

	t.Log("new machines serve the backup before they reach the database")
	c.newMachines(3)
	for _, s := range c.Servers {
		s.Drivers = holder.Drivers
		c.base[s.Name] = s.Settings.Config
		check(t, os.Mkdir(filepath.Join(c.dir, s.Name), 0o700))
		c.configure(s, mainBlock)
	}
	storeCommand(t, c.Servers[0], "restore", "--from", backup)
	app = connect(t, c.start().Servers[0], "app")
	app.awaitMessages("S", 5)
	c.configure(c.Servers[0], block)
	c.Servers[0].Reload()
	c.sharedOwner()
	d := doctorOf(t, c.Servers[0])
	d.await("stray:db:APP/S", "may be newer")
	return c, app, d
}

func TestListedSharedCopyOutlastsItsStream(t *testing.T) {
	t.Parallel()
	c, app, d := restoreFromBeforeAMove(t)
	app.must("STREAM.DELETE.S", "", nil)
	stray := d.await("APP/S.", "messages 1 to 5")
	c.Servers[0].Stop()
	c.Servers[0].Start()
	d = doctorOf(t, c.Servers[0])
	d.accept(d.await(stray.Name, "messages 1 to 5").Name)
	d.awaitWell()
}

func TestBackupFromBeforeAMoveDoesNotOverwriteTheSharedCopy(t *testing.T) {
	t.Parallel()
	c, app, d := restoreFromBeforeAMove(t)
	app.edit("S", inStore("db"))
	c.Servers[0].Log.Await("the target has another copy of the stream")
	app.awaitMessages("S", 5)

	d.accept("stray:db:APP/S")
	c.awaitCopies("S", "db")
	d.awaitWell()
	app.awaitMessages("S", 5)
}
