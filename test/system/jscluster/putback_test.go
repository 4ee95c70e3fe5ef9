//go:build integration

package jscluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/s3test"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// putBackAndKeepNewer follows the manual for a stopped server whose store in dir was set aside.
func putBackAndKeepNewer(t *testing.T, s *testcluster.Server, dir string) {
	t.Helper()
	newer := filepath.Join(t.TempDir(), "newer.backup")
	storeCommand(t, s, "backup", "--out", newer)
	repairAndPutBack(t, dir)
	storeCommand(t, s, "restore", "--from", newer, "--keep-set-aside")
}

func TestStoresThatWereSetAsideReturnBesideNewerStreams(t *testing.T) {
	for name, losesCatalogue := range map[string]bool{"with catalogues": false, "without catalogues": true} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { expectReturnBesideNewerStreams(t, losesCatalogue) })
		})
	}
}

func expectReturnBesideNewerStreams(t *testing.T, losesCatalogue bool) {
	c, _ := setMajorityAside(t, 3)
	app := connect(t, c.Servers[0], "app")
	app.create("ONE", 1, on("n2"))
	app.create("THREE", 3, "")
	app.publish("ONE", 1, 4)
	app.publish("THREE", 1, 4)
	for _, s := range c.Servers[1:] {
		s.Stop()
	}
	for _, s := range c.Servers[1:] {
		if losesCatalogue {
			check(t, os.Remove(filepath.Join(storeOf(t, s), "trellis.catalogue")))
		}
		putBackAndKeepNewer(t, s, storeOf(t, s))
		s.Start()
	}
	c.awaitHealthy()
	app = connect(t, c.Servers[0], "app")
	app.expectMessages("S", 10)
	app.expectMessages("ONE", 4)
	app.expectMessages("THREE", 4)
}

func TestSealedStoresThatWereSetAsideReturnWithTheirConsumers(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startSwapCluster(t, 3, `main { driver: file, dir: "DIR/main", journal_size: 1MB, seal { key: secret } }`)
		expectAllStoresReturn(t, c.cluster, func(s *testcluster.Server) string {
			return filepath.Join(c.dir, s.Name, "main")
		})
	})
}

func TestTieredStoresThatWereSetAsideReturnWithTheirConsumers(t *testing.T) {
	t.Parallel()
	fake, dir := s3test.NewFake(t), t.TempDir()
	c := reserveCluster(t, 3)
	for _, s := range c.Servers {
		s.Settings.Config += fmt.Sprintf(`storage { main { driver: tiered, keep_local: 2KB, object_size: 1KB, scrub: 0
			local { driver: file, dir: %q }, objects { driver: s3, timeout: "10m", prefix: %s, %s } } }
			`, filepath.Join(dir, s.Name), s.Name, s3test.Settings(fake.URL))
	}
	expectAllStoresReturn(t, c.start(), func(s *testcluster.Server) string { return filepath.Join(dir, s.Name) })
}

// expectAllStoresReturn has the stores of all servers set aside, and puts them back after a stream was created.
func expectAllStoresReturn(t *testing.T, c *cluster, dirOf func(*testcluster.Server) string) {
	const messages = 200
	app := connect(t, c.Servers[0], "app")
	app.create("S", 3, "")
	app.publish("S", 1, messages)
	_, err := app.CreateConsumer(app.ctx, "S", jetstream.ConsumerConfig{Durable: "C"})
	check(t, err)
	app.acknowledge("S", "C", 0, 3)
	for _, s := range c.Servers {
		s.Stop()
		damageCheckpoints(t, dirOf(s))
	}
	c.awaitRefusedRescue()
	app = connect(t, c.Servers[0], "app")
	app.create("NEW", 1, on("n1"))
	app.publish("NEW", 1, 2)

	for _, s := range c.Servers {
		s.Stop()
		putBackAndKeepNewer(t, s, dirOf(s))
	}
	c.start()
	app = connect(t, c.Servers[0], "app")
	app.expectMessages("S", messages)
	app.expectMessages("NEW", 2)
	app.acknowledge("S", "C", 3, 5)
}

func TestStoresThatWereSetAsideRepairEachOthersMessages(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		app := connect(t, c.Servers[0], "app")
		app.create("S", 3, "")
		payloadOf := func(s *testcluster.Server) string { return "damaged on " + s.Name }
		for _, s := range c.Servers {
			_, err := app.Publish(app.ctx, "S.x", []byte(payloadOf(s)))
			check(t, err)
		}
		for _, s := range c.Servers {
			connect(t, s, "sys").awaitStored(s, 1, 3)
		}
		for _, s := range c.Servers {
			s.Stop()
			overwriteInSegments(t, s, payloadOf(s))
			damageCheckpoints(t, storeOf(t, s))
		}
		c.awaitRefusedRescue()
		for _, s := range c.Servers {
			s.Stop()
			putBackAndKeepNewer(t, s, storeOf(t, s))
		}
		app = connect(t, c.start().Servers[0], "app")
		stream, err := app.Stream(app.ctx, "S")
		check(t, err)
		for i, s := range c.Servers {
			poll.Until(t, func() error {
				m, err := stream.GetMsg(app.ctx, uint64(i+1))
				if err != nil {
					return err
				}
				return errorUnless(string(m.Data) == payloadOf(s), "the message has changed")
			})
		}
	})
}

func TestFilesThatReplaceNewerStreamsAreRefusedWithTheRemedy(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, _ := setMajorityAside(t, 3)
		s := c.Servers[1]
		connect(t, s, "app").create("NEW", 1, on(s.Name))
		s.Stop()
		repairAndPutBack(t, storeOf(t, s))
		if err := s.TryStart(); err == nil || !strings.Contains(err.Error(), "store restore --keep-set-aside") {
			t.Errorf("the start ends with: %v", err)
		}
		const discarded = `/NEW messages" is missing and is discarded`
		if out := storeCommand(t, s, "repair", "--yes"); !strings.Contains(out, discarded) {
			t.Errorf("the repair does not name the stream:\n%s", out)
		}
	})
}
