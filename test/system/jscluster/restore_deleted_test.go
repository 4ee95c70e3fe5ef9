//go:build integration

package jscluster

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

// A deletion is confirmed after a short wait, even if the stream's server has not stopped it by then.
func TestRestoreFollowsADeletionThatItsServerHasNotFinished(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		dirs := []any{t.TempDir(), t.TempDir()} // removed after the servers have stopped
		c := reserveCluster(t, 3)
		holder, driver := c.Servers[0], new(pausingDriver)
		holder.Drivers.Storage = append(holder.Drivers.Storage, driver)
		holder.Settings.Config += fmt.Sprintf(
			"storage { main { driver: file, dir: %q }, slow { driver: pausing, dir: %q }, default: main }", dirs...)
		c.start()
		e := &editor{client: connect(t, holder, "app"), replicas: 1, prepare: func(string) {}}
		e.add("S", `,"metadata":{"trellis.store":"slow"}`+on(holder.Name))
		e.send("S.x", 1, 10)
		saved := e.backUp("S", nil)
		driver.paused.Lock()
		thaw := sync.OnceFunc(driver.paused.Unlock)
		defer thaw()
		check(t, e.nc.Publish("S.x", []byte("11"))) // the stream cannot stop before this is stored
		time.Sleep(time.Second)
		e.replace(saved, func() { time.AfterFunc(time.Second, thaw) })
		e.expectNumbers("S", 1, 10)
	})
}

func TestRestoreFollowsADeletionThatItsServerHasNotHeardOf(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		leader, followers := c.metaRoles()
		near, late := followers[0], followers[1]
		e := &editor{client: connect(t, near, "app"), replicas: 1, prepare: func(string) {}}
		e.add("S", on(near.Name))
		e.send("S.x", 1, 10)
		saved := e.backUp("S", nil)
		saved.config.Placement.Tags = []string{"at:" + late.Name}
		c.Link(leader, late).Stall()
		e.replace(saved, func() { time.AfterFunc(200*time.Millisecond, c.Link(leader, late).Heal) })
		e.expectNumbers("S", 1, 10)
	})
}
