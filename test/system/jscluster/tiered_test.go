//go:build integration

package jscluster

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/s3test"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/tieredtest"
)

func TestReplicasKeepTheirOwnObjectsAndRepairThemFromEachOther(t *testing.T) {
	t.Parallel()
	const messages = 400
	fake, dir := s3test.NewFake(t), t.TempDir()
	c := reserveCluster(t, 3)
	for _, s := range c.Servers {
		s.Settings.Config += fmt.Sprintf(`storage { main { driver: tiered, keep_local: 2KB, object_size: 1KB, scrub: 0
			local { driver: file, dir: %q }, objects { driver: s3, timeout: "10m", prefix: %s, %s } } }
			`, filepath.Join(dir, s.Name), s.Name, s3test.Settings(fake.URL))
	}
	app := connect(t, c.start().Servers[0], "app")
	awaitUploads := func(servers ...*testcluster.Server) {
		for _, s := range servers {
			poll.Until(t, func() error {
				objects := 0
				for key := range fake.Objects() {
					if strings.HasPrefix(key, s.Name+"/") {
						objects++
					}
				}
				if objects < 10 { // more than one round of uploads, so some are confirmed
					return fmt.Errorf("%s has %d objects", s.Name, objects)
				}
				return nil
			})
		}
	}
	app.create("S", 1, on("n1"))
	app.publish("S", 1, messages)
	awaitUploads(c.Servers[0])
	app.must("STREAM.UPDATE.S", streamConfig("S", 3, ""), nil) // the new replicas copy from the objects
	app.awaitInfo("S", "three replicas", func(info *api.StreamInfo) bool { return len(servers(info.Cluster)) == 3 })
	leader := app.settled("S").Cluster.Leader
	awaitUploads(c.Servers...)

	c.named(leader).Stop() // its cache goes too
	lost := map[string]bool{}
	for key, data := range fake.Objects() {
		if strings.HasPrefix(key, leader+"/") && !strings.HasSuffix(key, "owner") {
			fake.Set(key, nil)
			if len(lost)%2 == 1 {
				fake.Set(key, bytes.Repeat([]byte{7}, len(data)))
			}
			lost[key] = true
		}
	}
	c.named(leader).Start()
	c.AwaitMesh()
	c.awaitHealthy()
	app = connect(t, c.named(leader), "app")
	for app.settled("S").Cluster.Leader != leader {
		app.stepDown("S")
	}
	app.expectMessages("S", messages)
	c.named(leader).Log.Await("Replaced damaged messages with copies from another server")
	poll.Until(t, func() error {
		for key := range fake.Objects() {
			if lost[key] {
				return fmt.Errorf("the corrupt object %s is still there", key)
			}
		}
		return nil
	})
	app.expectMessages("S", messages)
}

func TestReplicasWithoutACheckpointWaitOutAnOutage(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	const messages = 200
	fake, dir := s3test.NewFake(t), t.TempDir()
	c := reserveCluster(t, 3)
	local := func(s *testcluster.Server) string {
		return fmt.Sprintf("driver: file, dir: %q", filepath.Join(dir, s.Name))
	}
	for _, s := range c.Servers {
		s.Settings.Config += fmt.Sprintf("storage { main { %s } }\n", local(s))
	}
	app := connect(t, c.start().Servers[0], "app")
	app.create("S", 3, "")
	app.publish("S", 1, messages)
	for _, s := range c.Servers {
		connect(t, s, "sys").awaitStored(s, 1, messages)
	}
	for _, s := range c.Servers {
		s.Stop()
	}
	for _, s := range c.Servers {
		tieredtest.UploadUnindexed(t, filepath.Join(dir, s.Name), fake.URL)
		s.Settings.Config = strings.Replace(s.Settings.Config, local(s), fmt.Sprintf(`driver: tiered, keep_local: 1MB
			local { %s }, objects { driver: s3, timeout: "10m", %s }`, local(s), s3test.Settings(fake.URL)), 1)
	}
	fake.Fail(s3test.Throttle)
	for _, s := range c.Servers {
		s.Start()
	}
	c.AwaitMesh()
	for _, s := range c.Servers {
		s.Log.Await("attaching stream")
	}
	fake.Fail(nil)
	c.awaitHealthy()
	app = connect(t, c.Servers[0], "app")
	app.settled("S")
	app.publish("S", messages+1, messages+1)
	app.expectMessages("S", messages+1)
	for _, s := range c.Servers {
		if s.Log.Count("catches up from another server") > 0 {
			t.Errorf("%s has taken the outage for damage", s.Name)
		}
	}
}

func TestFiveReplicasMoveIntoAndOutOfATieredStoreWhileTheyScale(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	fake, dir := s3test.NewFake(t), t.TempDir()
	c := reserveCluster(t, 5)
	for _, s := range c.Servers {
		s.Settings.Config += fmt.Sprintf(`storage { default: default, cold { driver: tiered, keep_local: 2KB
			object_size: 1KB, local { driver: file, dir: %q }, objects { driver: s3, timeout: "10m", %s } } }
			`, filepath.Join(dir, s.Name), s3test.Settings(fake.URL))
	}
	awaitObjects := func(holds func(n int) bool) {
		poll.Until(t, func() error {
			if n := len(fake.Objects()); !holds(n) {
				return fmt.Errorf("%d objects", n)
			}
			return nil
		})
	}
	app := connect(t, c.start().Servers[0], "app")
	app.create("S", 3, "")
	app.publish("S", 1, 200)
	app.must("STREAM.UPDATE.S", streamConfig("S", 3, inStore("cold")), nil)
	last := app.publishDuring("S", 201, func() { app.moveTo("S", 5, inStore("cold")) })
	awaitObjects(func(n int) bool { return n > 20 })
	app.moveTo("S", 5, inStore(""))
	app.expectMessages("S", last)
	expectOnlyIn(t, "default", c.Servers...)
}

func TestDoctorReportsMissingObjectsThatOnlyTheScrubberHasMet(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	s := reserveCluster(t, 1).Servers[0]
	s.Settings.Standalone = true
	s.Settings.Config += fmt.Sprintf(`storage { main { driver: tiered, keep_local: 2KB, object_size: 1KB
		local { driver: file, dir: %q }, objects { driver: s3, timeout: "10m", %s } } }
		`, t.TempDir(), s3test.Settings(fake.URL))
	s.Start()
	app := connect(t, s, "app")
	app.create("S", 1, "")
	app.publish("S", 1, 400)
	poll.Until(t, func() error {
		if objects := len(fake.Objects()); objects < 10 { // more than one round of uploads, so some are confirmed
			return fmt.Errorf("there are %d objects", objects)
		}
		return nil
	})
	s.Stop()
	for key := range fake.Objects() {
		if !strings.HasSuffix(key, "owner") {
			fake.Set(key, nil)
		}
	}
	s.Start()
	s.Log.Await("Storage is damaged")
	doctorOf(t, s).await("APP/S", "the object is missing", "loses the unavailable messages")
}
