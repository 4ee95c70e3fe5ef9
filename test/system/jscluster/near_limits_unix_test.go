//go:build integration && unix

package jscluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/s3test"
)

// mixedCluster has small limits and a tiered store. Its server "old" runs the last release.
type mixedCluster struct {
	processes
	t      *testing.T
	old    *process
	leader *process // of the metadata
}

func startMixed(t *testing.T, released string, oldLeads bool) *mixedCluster {
	t.Helper()
	c, fake := &mixedCluster{processes: startProgram(t, 3, released), t: t}, s3test.NewFake(t)
	c.old = c.processes[0]
	c.leader = c.processes[1]
	if oldLeads {
		c.leader = c.old
	}
	for _, p := range c.processes {
		p.Stop()
		p.options.Config = withMaxFile(p.options.Config, smallMaxFile) + fmt.Sprintf(`storage { default: main,
			main { driver: file, dir: js/jetstream }, cold { driver: tiered, keep_local: 1MB, object_size: 256KB,
			local { driver: file, dir: cold }, objects { driver: s3, timeout: "10m", prefix: %s, %s } } }`,
			p.name, s3test.Settings(fake.URL))
		if p != c.old {
			p.options.Program = ""
		}
		c.restart(p)
	}
	return c
}

// restart starts a stopped server, and gives the leadership of the metadata back.
func (c *mixedCluster) restart(p *process) {
	c.t.Helper()
	p.start()
	c.awaitHealthy()
	sys := c.leader.connect("sys")
	poll.Until(c.t, func() error {
		err := sys.call("META.LEADER.STEPDOWN", `{"placement":{"preferred":"`+c.leader.name+`"}}`, nil)
		if err == nil || !strings.Contains(err.Description, "already leader") {
			return fmt.Errorf("%s does not lead: %v", c.leader.name, err)
		}
		return nil
	})
}

// awaitAccountFull waits until the server that leads a stream knows enough to refuse a message. One that is stored
// meanwhile is purged.
func (c *client) awaitAccountFull(stream string, size int) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		if strings.Contains(c.request(stream+".x", strings.Repeat("x", size)), "10002") {
			return nil
		}
		c.must("STREAM.PURGE."+stream, "", nil)
		return errors.New("the message was stored")
	})
}

func TestRollingUpgradeNearLimits(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	for name, oldLeads := range map[string]bool{"old leader": true, "old follower": false} {
		t.Run(name, func(t *testing.T) {
			c := startMixed(t, released, oldLeads)
			c.expectAccountCountedOnce()
			c.expectNoOrphan()
			c.expectTieredStreamToGrow()
		})
	}
}

func (c *mixedCluster) expectAccountCountedOnce() {
	small := c.named("n3").connect("small")
	small.create("S", 3, "")
	small.create("PROBE", 3, "")
	small.publishSized("S", 6, 1000)
	for _, leaders := range [][2]string{{"n1", "n2"}, {"n2", "n1"}, {"n2", "n3"}} {
		small.leadWhenReady("S", leaders[0])
		small.leadWhenReady("PROBE", leaders[1])
		small.awaitAccountFull("PROBE", 5000)
		small.awaitRoom("PROBE", 3000)
		small.must("STREAM.PURGE.PROBE", "", nil)
	}
	for _, name := range []string{"n1", "n2"} {
		small.leadWhenReady("S", name)
		small.leadWhenReady("PROBE", "n3")
		small.awaitAccountFull("PROBE", 5000)
		c.named(name).Stop()
		small.awaitInfo("S", "a new leader", func(info *api.StreamInfo) bool {
			return info.Cluster.Leader != "" && info.Cluster.Leader != name
		})
		small.awaitAccountFull("PROBE", 5000)
		small.awaitRoom("PROBE", 3000)
		small.must("STREAM.PURGE.PROBE", "", nil)
		c.restart(c.named(name))
	}
}

func (c *mixedCluster) expectNoOrphan() {
	app := c.old.connect("app")
	app.create("UP", 3, interestRetention)
	app.leadWhenReady("UP", "n3")
	app.create("DOWN", 2, sourcesUp)
	for app.settled("DOWN").Cluster.Leader == c.old.name {
		app.stepDown("DOWN")
	}
	app.awaitCopy(app)
	owner := c.named(app.settled("DOWN").Cluster.Leader)
	app.leadWhenReady("UP", c.except(c.old.name, owner.name)[0].name)
	app.must("STREAM.PURGE.DOWN", "", nil)
	app.awaitCopy(app)
	app.update("DOWN", 1, sourcesUp)
	owner.Stop()
	app.mustEventually("STREAM.DELETE.DOWN", "")
	app.awaitRetained(false)
	c.restart(owner)
}

// expectTieredStreamToGrow begins on the old server, which could not catch up with such a stream.
func (c *mixedCluster) expectTieredStreamToGrow() {
	app := c.named("n3").connect("app")
	app.create("COLD", 3, inStore("cold"))
	app.leadWhenReady("COLD", c.old.name)
	app.update("COLD", 1, inStore("cold"))
	app.storeTiered("COLD", fourTimesMaxFile)
	app.update("COLD", 3, inStore("cold"))
	app.awaitInfo("COLD", "three replicas", func(info *api.StreamInfo) bool { return len(servers(info.Cluster)) == 3 })
	app.leadWhenReady("COLD", "n3")
	app.expectNoRoomInMain("COLD", 3)
	c.old.Stop()
	app.storeTiered("COLD", 1)
	app.awaitMessages("COLD", fourTimesMaxFile+1)
}
