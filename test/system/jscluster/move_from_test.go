//go:build integration

package jscluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	liteFromMain = `lite { driver: sqlite, file: "DIR/lite.db", move_from: main }, `
	canBeRemoved = "can be removed"
)

// awaitMove waits until every server describes the move from a store with one of some texts.
func (c *swapCluster) awaitMove(from string, texts ...string) {
	c.t.Helper()
	for _, s := range c.Servers {
		poll.Until(c.t, func() error {
			lines := wiring.Get[wiring.MoveProgress](s.Node().Host())()
			for _, line := range lines {
				says := func(text string) bool { return strings.Contains(line, text) }
				if says(fmt.Sprintf("Store %q", from)) && slices.ContainsFunc(texts, says) {
					return nil
				}
			}
			return fmt.Errorf("%s says %q, want one of %q for store %s", s.Name, lines, texts, from)
		})
	}
}

func TestMoveFromBeginsWhenItsRolloutHasEnded(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startSwapCluster(t, 3, mainBlock+liteBlock+"default: main, replicated: main")
		app := connect(t, c.Servers[0], "app")
		app.create("R3", 3, "")
		app.create("NAMED", 1, inStore("main"))
		app.publish("NAMED", 1, 3)
		for _, s := range c.Servers[1:] {
			s.Stop()
			c.configure(s, mainBlock+liteFromMain)
			s.Start()
			c.awaitHealthy()
			doctorOf(t, s).until(func(r doctor.Result) bool {
				return r.OK && strings.Contains(fmt.Sprint(r), c.Servers[0].Name+" does not have this move_from yet")
			})
		}
		for _, s := range c.Servers {
			if s.Log.Count(movedLine) > 0 {
				t.Fatalf("%s has begun", s.Name)
			}
		}
		last := app.publishDuring("R3", 1, func() {
			c.reload(mainBlock + liteFromMain)
			c.awaitMove("main", canBeRemoved)
		})

		t.Log("a finished move does not mind the rollout that removes it")
		passes := c.Servers[1].Log.Count("Moving the contents")
		c.configure(c.Servers[0], mainBlock+liteBlock+"default: lite")
		c.Servers[0].Reload()
		time.Sleep(25 * time.Second)
		doctorOf(t, c.Servers[1]).until(func(r doctor.Result) bool {
			return r.OK && strings.Count(fmt.Sprint(r), canBeRemoved) == 2
		})
		if more := c.Servers[1].Log.Count("Moving the contents") - passes; more > 0 {
			t.Errorf("%d more passes", more)
		}

		c.restartWithoutMain(liteFromMain)
		doctorOf(t, c.Servers[0]).awaitWell()
		app = connect(t, c.Servers[0], "app")
		app.expectMessages("R3", last)
		app.expectMessages("NAMED", 3)
	})
}

func TestMoveFromWaitsForAServerAndNamesWhatHoldsTheStore(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startSwapCluster(t, 3, mainBlock)
		app, down := connect(t, c.Servers[1], "app"), c.Servers[0]
		app.create("S", 3, "")
		app.publish("S", 1, 3)
		down.Kill()
		for _, s := range c.Servers {
			c.configure(s, mainBlock+liteFromMain+"default: main")
			if s != down {
				s.Reload()
			}
		}
		c.Servers[2].Log.Await(down.Name + " is down")
		down.Start()
		c.awaitMove("main", "`default` in the storage block")
		app.create("LATER", 3, "")
		app.publish("LATER", 1, 3)
		c.reload(mainBlock + liteFromMain)
		c.awaitMove("main", canBeRemoved)
		c.reload(liteFromMain)
		app.expectMessages("S", 3)
		app.expectMessages("LATER", 3)
	})
}

func TestMoveFromAVolatileStoreLetsItsRolloutPassDoctor(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const volatile = "main { driver: memory }, "
		c := startSwapCluster(t, 3, volatile)
		first := c.Servers[0]
		app := connect(t, first, "app")
		app.create("FILE", 1, on(first.Name))
		app.create("R3", 3, "")
		app.publish("FILE", 1, 3)
		app.publish("R3", 1, 3)
		c.configure(first, volatile+liteFromMain)
		first.Reload()
		doctorOf(t, first).until(func(r doctor.Result) bool {
			return r.OK && strings.Contains(fmt.Sprint(r), "the next restart loses")
		})
		c.reload(volatile + liteFromMain)
		c.awaitMove("main", canBeRemoved)
		c.restartWithoutMain(liteFromMain)
		app = connect(t, first, "app")
		app.expectMessages("FILE", 3)
		app.expectMessages("R3", 3)
	})
}

func TestClusterThatStartsWithMoveFromKeepsItsMetadata(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startSwapCluster(t, 3, mainBlock+"replicated: main")
		app := connect(t, c.Servers[0], "app")
		app.create("S", 3, "")
		app.publish("S", 1, 3)
		cluster := c.Servers[0].Replication().Meta.ID()
		for _, s := range c.Servers {
			s.Stop()
			c.configure(s, mainBlock+liteFromMain+"replicated: lite")
		}
		c.start()
		c.awaitMove("main", canBeRemoved)
		c.restartWithoutMain(liteFromMain + "replicated: lite")
		if now := c.Servers[0].Replication().Meta.ID(); now != cluster {
			t.Errorf("the cluster %v has become %v", cluster, now)
		}
		connect(t, c.Servers[0], "app").expectMessages("S", 3)
	})
}

func testSharedMoveByOption(t *testing.T, block string) {
	c := startSwapCluster(t, 3, mainBlock)
	app := connect(t, c.Servers[0], "app")
	app.create("S", 1, "")
	app.create("R", 3, "")
	app.publish("S", 1, 3)
	c.reload(mainBlock + "db " + strings.Replace(block, "{", "{ move_from: main, ", 1))
	c.awaitMove("main", "`nats stream edit R --replicas 1`")
	app.must("STREAM.UPDATE.R", streamConfig("R", 1, ""), nil)
	c.awaitMove("main", canBeRemoved)
	c.awaitCopies("R", "db")

	back := strings.Replace(mainBlock, "{", "{ move_from: db, ", 1)
	c.reload(back + "db " + block)
	c.awaitMove("db", canBeRemoved)
	c.reload(back)
	app.expectMessages("S", 3)
}
