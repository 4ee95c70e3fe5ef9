//go:build integration

package jscluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sys/unix"

	"github.com/trellismq/trellis/test/kit/poll"
)

func TestServerWithAFullDiskIsAvoided(t *testing.T) {
	t.Parallel()
	c := reserveCluster(t, 3)
	full, dir := c.Servers[2], storeDir(c.Servers[2])
	check(t, os.MkdirAll(dir, 0o700))
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=16m"); err != nil {
		t.Skipf("NOT TESTED: a file system cannot be mounted here: %v", err)
	}
	t.Cleanup(func() { full.Stop(); check(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	// With this limit, placement prefers the server while it has room.
	full.Settings.Config = strings.Replace(full.Settings.Config, "store_dir:", "max_file: 1000TB, store_dir:", 1)
	app, sys := connect(t, c.start().Servers[0], "app"), connect(t, c.Servers[0], "sys")
	advisories := sys.subscribe("$JS.EVENT.ADVISORY.SERVER.OUT_OF_STORAGE")
	c.awaitInterest(t, "SYS", advisories.Subject)
	app.create("S", 3, "")
	app.lead("S", full.Name)
	app.publish("S", 1, 3)

	t.Log("another stream fills the leader's disk up to its reserve")
	app.create("BULK", 1, on(full.Name))
	body := make([]byte, 64<<10)
	fill := func() {
		for sent := 0; ; sent++ {
			_, err := app.Publish(app.ctx, "BULK.x", body)
			if refusal := new(jetstream.APIError); errors.As(err, &refusal) && refusal.ErrorCode == 10077 {
				return
			} else if err != nil || sent == 1000 {
				t.Fatalf("message %d: %v", sent, err)
			}
		}
	}
	poll.Until(t, func() error { // what is being written counts twice, so the first refusal need not last
		fill()
		if leader := app.info("S").Cluster.Leader; leader == full.Name || leader == "" {
			return fmt.Errorf("the leader is %q", leader)
		}
		return nil
	})
	app.publish("S", 4, 6)
	var advisory struct{ Type, Server, Stream, Cluster string }
	check(t, json.Unmarshal(sys.next(advisories).Data, &advisory))
	if got := fmt.Sprint(advisory); got != "{io.nats.jetstream.advisory.v1.server_out_of_space n3 BULK C1}" {
		t.Errorf("the advisory is %s", got)
	}

	poll.Until(t, func() error {
		if fill(); app.create("NEW", 1, "").Cluster.Leader == full.Name {
			app.must("STREAM.DELETE.NEW", "", nil)
			return errors.New("a new stream is placed on the full server")
		}
		return nil
	})
	app.must("STREAM.DELETE.BULK", "", nil)
	c.awaitHealthy()
	app.expectMessages("S", 6)
}
