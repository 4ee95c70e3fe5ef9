//go:build integration

package jscluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// fillDisk takes all space of the file system of a server's directory, and returns the file that has it.
func fillDisk(t *testing.T, s *testcluster.Server) string {
	f, err := os.Create(filepath.Join(storeDir(s), "foreign"))
	check(t, err)
	defer f.Close()
	for block := make([]byte, 4096); err == nil; {
		_, err = f.Write(block)
	}
	if !errors.Is(err, unix.ENOSPC) {
		t.Fatal(err)
	}
	return f.Name()
}

func TestDoctorNamesTheFullDisksThatStopTheMetaGroupAndOffersNoLoss(t *testing.T) {
	for _, fullDisks := range []int{2, 3} {
		t.Run(fmt.Sprint(fullDisks, " of 3"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { testFullDisksStopTheMetaGroup(t, fullDisks) })
		})
	}
}

func testFullDisksStopTheMetaGroup(t *testing.T, fullDisks int) {
	c := reserveCluster(t, 3)
	full := c.Servers[3-fullDisks:]
	for _, s := range full {
		dir := storeDir(s)
		check(t, os.MkdirAll(dir, 0o700))
		if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=16m"); err != nil {
			t.Skipf("NOT TESTED: a file system cannot be mounted here: %v", err)
		}
		t.Cleanup(func() {
			s.Stop()
			check(t, unix.Unmount(dir, unix.MNT_DETACH))
		})
	}
	app, d := connect(t, c.start().Servers[0], "app"), doctorOf(t, c.Servers[0])
	app.create("S", 3, `,"storage":"memory"`)
	var files []string
	for _, s := range full {
		files = append(files, fillDisk(t, s))
	}
	description := strings.Repeat("x", 4000)
	for i := 0; c.Servers[0].Replication().Meta.Leader() != ""; i++ {
		if i == 5000 {
			t.Fatal("the meta group goes on")
		}
		app.call("CONSUMER.CREATE.S.c",
			`{"stream_name":"S","config":{"durable_name":"c","description":"`+description+`"}}`, nil)
		app.call("CONSUMER.DELETE.S.c", "", nil)
	}
	for range 50 {
		var r doctor.Result
		check(t, d.ask(doctor.Check.Name(), doctor.Request{}, &r))
		for _, f := range r.Findings {
			if f.Accept != nil {
				t.Fatalf("doctor offers to give up %s of %s, which %s", f.Loss, f.Name, f.Summary)
			}
		}
		time.Sleep(770 * time.Millisecond)
	}
	d.await("metadata waits for the disk of server", "no space left", "Free space")
	d.refuses("metadata", "Free space")
	named := 0
	for _, s := range c.Servers {
		health := d.healthz(s).Error
		if strings.Contains(health, "accept-loss") {
			t.Errorf("%s reports %s", s.Name, health)
		}
		if strings.Contains(health, "no space left") {
			named++
		}
	}
	if named < 2 {
		t.Errorf("%d health checks name the disk", named)
	}

	for _, file := range files {
		check(t, os.Remove(file))
	}
	d.awaitWell()
	app.create("T", 3, "")
}
