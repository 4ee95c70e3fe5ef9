//go:build integration

package jscluster

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

var storeDirOption = regexp.MustCompile(`store_dir: "([^"]+)"`)

func directoryOf(s *testcluster.Server) string {
	return storeDirOption.FindStringSubmatch(s.Settings.Config)[1]
}

// copyDirectory stops a server, copies its directory and starts it again. The result does the reverse.
func (c *cluster) copyDirectory(s *testcluster.Server) (putBack func()) {
	c.t.Helper()
	saved := c.t.TempDir()
	s.Stop()
	check(c.t, os.CopyFS(saved, os.DirFS(directoryOf(s))))
	s.Start()
	c.AwaitMesh()
	c.awaitHealthy()
	return func() {
		c.t.Helper()
		awaitReleased(c.t, s)
		s.Stop()
		check(c.t, os.RemoveAll(directoryOf(s)))
		check(c.t, os.CopyFS(directoryOf(s), os.DirFS(saved)))
		s.Start()
		c.AwaitMesh()
	}
}

// awaitReleased waits until the cluster knows that a server has deleted its obsolete copies. Until then the server
// would delete them again by their assignments, and not as old copies.
func awaitReleased(t *testing.T, s *testcluster.Server) {
	t.Helper()
	catalog := s.Replication().Meta
	ctx, cancel := context.WithTimeout(t.Context(), testcluster.Patience)
	defer cancel()
	poll.Until(t, func() error { return catalog.Barrier(ctx) })
	poll.Until(t, func() error {
		for _, a := range catalog.All() {
			if a.Role(s.Name) == meta.Obsolete {
				return fmt.Errorf("%s has not released %s", s.Name, a.Name)
			}
		}
		return nil
	})
}

func awaitOldCopiesDeleted(t *testing.T, s *testcluster.Server, want int) {
	t.Helper()
	poll.Until(t, func() error {
		if got := s.Log.Count("Deleting an old copy of a stream"); got < want {
			return fmt.Errorf("%s has deleted %d old copies, want %d", s.Name, got, want)
		}
		return nil
	})
}

func (c *client) update(name string, replicas int, more string) {
	c.t.Helper()
	c.must("STREAM.UPDATE."+name, streamConfig(name, replicas, more), nil)
	c.settled(name)
}

func TestCopyFromBeforeAScaleUpFoundsNoSecondGroup(t *testing.T) {
	vnet.Test(t, testCopyFromBeforeAScaleUpFoundsNoSecondGroup)
}

func testCopyFromBeforeAScaleUpFoundsNoSecondGroup(t *testing.T) {
	c := startCluster(t, 3)
	app, restored := connect(t, c.Servers[0], "app"), c.named("n3")
	app.create("S", 1, on("n3"))
	app.publish("S", 1, 10)
	putBack := c.copyDirectory(restored)
	app.update("S", 3, "")
	app.publish("S", 11, 110)
	putBack()
	connect(t, restored, "app").publish("S", 111, 112)
	c.awaitHealthy()
	sys := connect(t, c.Servers[0], "sys")
	for _, s := range c.Servers {
		sys.awaitStored(s, 1, 112)
	}
	app.expectMessages("S", 112)
}

func TestOldCopyFollowsLaterChanges(t *testing.T) { vnet.Test(t, testOldCopyFollowsLaterChanges) }

func testOldCopyFollowsLaterChanges(t *testing.T) {
	c := startCluster(t, 3)
	app, restored := connect(t, c.Servers[0], "app"), c.named("n3")
	app.create("GONE1", 1, on("n3"))
	app.create("GONE3", 3, "")
	app.create("AGAIN", 1, on("n3"))
	app.create("MOVED", 1, on("n3"))
	app.create("RETURNED", 1, on("n3"))
	app.create("SHRUNK", 3, "")
	for _, name := range []string{"GONE1", "GONE3", "AGAIN", "MOVED", "RETURNED", "SHRUNK"} {
		app.publish(name, 1, 3)
	}
	sys := connect(t, c.Servers[0], "sys")
	sys.awaitStored(restored, 6, 18) // a follower may lag, and the copy will be the only one of SHRUNK
	putBack := c.copyDirectory(restored)

	for _, name := range []string{"GONE1", "GONE3", "AGAIN"} {
		app.must("STREAM.DELETE."+name, "", nil)
	}
	app.create("AGAIN", 1, on("n1"))
	app.update("MOVED", 1, on("n1"))
	app.update("RETURNED", 1, on("n1"))
	app.update("RETURNED", 3, "")
	app.update("SHRUNK", 1, "")
	app.update("SHRUNK", 1, on("n3"))
	app.publish("AGAIN", 1, 5)
	app.publish("MOVED", 4, 5)
	app.publish("RETURNED", 4, 5)
	sys.awaitStored(restored, 2, 8)
	putBack()

	for range 2 {
		c.awaitHealthy()
		awaitOldCopiesDeleted(t, restored, 4)
		sys.awaitStored(restored, 2, 8)
		for _, name := range []string{"GONE1", "GONE3"} {
			app.refused("STREAM.INFO."+name, "", 10059, "")
		}
		for name, last := range map[string]uint64{"AGAIN": 5, "MOVED": 5, "RETURNED": 5, "SHRUNK": 3} {
			app.expectMessages(name, last)
		}
		restored.Stop()
		restored.Start()
		c.AwaitMesh()
	}
}

func TestAdoptedStreamStaysDeleted(t *testing.T) { vnet.Test(t, testAdoptedStreamStaysDeleted) }

func testAdoptedStreamStaysDeleted(t *testing.T) {
	c := reserveCluster(t, 3)
	restored := c.named("n3")
	restored.Settings.Standalone = true
	restored.Start()
	connect(t, restored, "app").must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
	restored.Stop()
	restored.Settings.Standalone = false
	app := connect(t, c.start().Servers[0], "app")
	app.settled("S")
	putBack := c.copyDirectory(restored)
	app.must("STREAM.DELETE.S", "", nil)
	putBack()
	c.awaitHealthy()
	awaitOldCopiesDeleted(t, restored, 1)
	app.refused("STREAM.INFO.S", "", 10059, "")
}

func TestWipedServerIsHealthyOnlyWhenItVotesEverywhere(t *testing.T) {
	vnet.Test(t, testWipedServerIsHealthyOnlyWhenItVotesEverywhere)
}

func testWipedServerIsHealthyOnlyWhenItVotesEverywhere(t *testing.T) {
	c := startCluster(t, 3)
	app := connect(t, c.Servers[0], "app")
	for i := range 6 {
		app.create(fmt.Sprint("S", i), 3, "")
		app.publish(fmt.Sprint("S", i), 1, 2)
	}
	for _, s := range c.Servers {
		s.Stop()
		check(t, os.RemoveAll(directoryOf(s)))
		s.Start()
		sys := connect(t, s, "sys")
		poll.Until(t, func() error {
			if h := sys.healthz(s); h.Status != "ok" {
				return fmt.Errorf("%s: %s", s.Name, h.Error)
			}
			return nil
		})
		groups := s.Replication().Node.Groups()
		for _, g := range groups {
			status := g.Status()
			votes := func(m consensus.MemberStatus) bool { return m.Member == status.Self && m.Voter }
			if !slices.ContainsFunc(status.Members, votes) || len(groups) != 7 {
				t.Fatalf("%s is healthy with %d groups, and in %s: %+v", s.Name, len(groups), g.Name(), status)
			}
		}
	}
	connect(t, c.Servers[0], "app").expectMessages("S0", 2)
}

func TestPairRecoversWhenItsDeadServerIsRemoved(t *testing.T) {
	vnet.Test(t, testPairRecoversWhenItsDeadServerIsRemoved)
}

func testPairRecoversWhenItsDeadServerIsRemoved(t *testing.T) {
	c := startCluster(t, 3)
	app := connect(t, c.Servers[0], "app")
	for _, name := range []string{"PEER", "SERVER"} {
		app.create(name, 2, `,"placement":{"tags":["!at:n2"]}`)
		app.update(name, 2, "")
		app.publish(name, 1, 5)
	}
	c.named("n3").Stop()
	recovers := func(name string) {
		app.awaitInfo(name, "a replacement", func(info *api.StreamInfo) bool {
			return slices.Equal(servers(info.Cluster), []string{"n1", "n2"}) && info.Cluster.Desired == nil
		})
		app.publish(name, 6, 6)
		app.expectMessages(name, 6)
	}
	app.must("STREAM.PEER.REMOVE.PEER", `{"peer":"n3"}`, nil)
	recovers("PEER")
	connect(t, c.Servers[0], "sys").must("SERVER.REMOVE", `{"peer":"n3"}`, nil)
	recovers("SERVER")
}
