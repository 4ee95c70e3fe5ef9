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
	"github.com/trellismq/trellis/test/kit/vnet"
)

// damageCheckpoints flips a bit in both checkpoints of a file store.
func damageCheckpoints(t *testing.T, dir string) {
	t.Helper()
	for _, name := range []string{"checkpoint.1", "checkpoint.2"} {
		path := filepath.Join(dir, name)
		data, err := os.ReadFile(path)
		check(t, err)
		data[50] ^= 1
		check(t, os.WriteFile(path, data, 0o600))
	}
}

// storeOf returns the directory of a server's implicit store.
func storeOf(t *testing.T, s *testcluster.Server) string {
	t.Helper()
	for _, dir := range []string{directoryOf(s), filepath.Join(directoryOf(s), "jetstream")} {
		if _, err := os.Stat(filepath.Join(dir, "checkpoint.1")); err == nil {
			return dir
		}
	}
	t.Fatalf("%s has no store", s.Name)
	return ""
}

func TestStoreThatCannotBeOpenedIsSetAsideAndRejoins(t *testing.T) {
	vnet.Test(t, testStoreThatCannotBeOpenedIsSetAsideAndRejoins)
}

func testStoreThatCannotBeOpenedIsSetAsideAndRejoins(t *testing.T) {
	c := startCluster(t, 3)
	app, victim := connect(t, c.Servers[0], "app"), c.named("n3")
	app.create("S", 3, "")
	app.publish("S", 1, 5)
	app.settled("S")
	for _, folder := range []string{"", "cluster-meta"} {
		victim.Stop()
		dir := filepath.Join(storeOf(t, victim), folder)
		damageCheckpoints(t, dir)
		victim.Start()
		victim.Log.Await("The store is damaged; its files were set aside")
		c.AwaitMesh()
		c.awaitHealthy()
		app.settled("S")
		connect(t, c.Servers[0], "sys").awaitStored(victim, 1, 5)
		if kept, _ := filepath.Glob(filepath.Join(dir, "damaged-*", "checkpoint.?")); len(kept) != 2 {
			t.Errorf("%s keeps the checkpoints %q", dir, kept)
		}
	}
	app.expectMessages("S", 5)
}

func TestOnlyCopyInADamagedStoreStaysOfflineUntilItIsPutBack(t *testing.T) {
	vnet.Test(t, testOnlyCopyInADamagedStoreStaysOfflineUntilItIsPutBack)
}

func testOnlyCopyInADamagedStoreStaysOfflineUntilItIsPutBack(t *testing.T) {
	c := startCluster(t, 3)
	app := connect(t, c.Servers[0], "app")
	app.create("SINGLE", 3, "")
	app.publish("SINGLE", 1, 5)
	app.update("SINGLE", 1, "")
	victim := c.named(app.info("SINGLE").Cluster.Leader)
	sys := connect(t, victim, "sys")
	poll.Until(t, func() error { // a replica counts until its Raft log is deleted, and the meta group always
		return errorUnless(sys.jsz(victim).HAAssets == 1, "the stream still has a group")
	})
	victim.Stop()
	dir := storeOf(t, victim)
	damageCheckpoints(t, dir)
	for range 2 {
		victim.Start()
		time.Sleep(10 * time.Second)
		if ack, err := connect(t, victim, "app").Publish(app.ctx, "SINGLE.x", nil); err == nil {
			t.Fatalf("the stream without its data acknowledges %+v", ack)
		}
		victim.Stop()
	}
	putBackAndKeepNewer(t, victim, dir)
	victim.Start()
	c.awaitHealthy()
	connect(t, victim, "app").expectMessages("SINGLE", 5)
}

func TestStreamWithDamageOnEveryServerHealsByItself(t *testing.T) {
	vnet.Test(t, testStreamWithDamageOnEveryServerHealsByItself)
}

func testStreamWithDamageOnEveryServerHealsByItself(t *testing.T) {
	c := startCluster(t, 3)
	app := connect(t, c.Servers[0], "app")
	app.create("S", 3, "")
	payload := func(i int) []byte { return fmt.Appendf(nil, "precious payload %d.", i) }
	const messages = 7
	for i := range messages {
		_, err := app.Publish(app.ctx, "S.x", payload(i))
		check(t, err)
	}
	for _, s := range c.Servers {
		connect(t, c.Servers[0], "sys").awaitStored(s, 1, messages)
	}
	for _, s := range c.Servers {
		s.Stop()
	}
	for i, s := range c.Servers {
		segments, _ := filepath.Glob(filepath.Join(storeOf(t, s), "segments", "*"))
		flips := 0
		for _, path := range segments {
			data, err := os.ReadFile(path)
			check(t, err)
			for _, damaged := range []int{2 * i, 2*i + 1} {
				if at := bytes.Index(data, payload(damaged)); at >= 0 {
					data[at] ^= 1
					flips++
				}
			}
			check(t, os.WriteFile(path, data, 0o600))
		}
		if flips < 2 {
			t.Fatalf("the segments of %s lack the messages", s.Name)
		}
	}
	c.start()
	app = connect(t, c.Servers[0], "app")
	app.settled("S")
	stream, err := app.Stream(app.ctx, "S")
	check(t, err)
	for i := range messages {
		m, err := stream.GetMsg(app.ctx, uint64(i+1))
		if check(t, err); !bytes.Equal(m.Data, payload(i)) {
			t.Errorf("message %d is %q", i+1, m.Data)
		}
	}
}
