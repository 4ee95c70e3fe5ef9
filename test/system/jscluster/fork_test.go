//go:build integration

package jscluster

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// forkHistory returns a client of n2 and n3, which run without what `lost` has done. Only n1 has that, and is stopped.
// Both histories begin with three messages in the stream S, and two in ONE, which is only on n2.
func forkHistory(t *testing.T, lost func(*cluster, *client), announced bool) (*cluster, *client) {
	c := startCluster(t, 3)
	n1, n2, n3 := c.Servers[0], c.Servers[1], c.Servers[2]
	app, saved := connect(t, n1, "app"), t.TempDir()
	app.create("S", 3, "")
	app.publish("S", 1, 3)
	app.create("ONE", 1, on("n2"))
	app.publish("ONE", 1, 2)
	n2.Stop()
	check(t, os.CopyFS(saved, os.DirFS(directoryOf(n2))))
	n2.Start()
	c.awaitHealthy()
	app.leadWhenReady("S", "n1")
	stopWhenIdle(n3)
	lost(c, app)
	stopWhenIdle(n1, n2)
	check(t, os.RemoveAll(directoryOf(n2)))
	check(t, os.CopyFS(directoryOf(n2), os.DirFS(saved)))
	if announced {
		storeCommand(t, n2, "restore", "--snapshot")
	}
	n2.Start()
	n3.Start()
	time.Sleep(15 * time.Second) // they give up on n1
	return c, connect(t, n2, "app")
}

func publishTen(_ *cluster, app *client) { app.publish("S", 4, 13) }

func stopWhenIdle(servers ...*testcluster.Server) {
	time.Sleep(time.Second)
	for _, s := range servers {
		s.Stop()
	}
	time.Sleep(5 * time.Second) // for the elections
}

func TestMessagesOfAnotherHistoryStayUntilTheirLossIsAccepted(t *testing.T) {
	for name, test := range map[string]struct {
		meanwhile func(app *client)
		kept      string
	}{
		"no new messages": {func(*client) {}, "4 to 13"},
		"fewer messages":  {func(app *client) { app.publish("S", 4, 5) }, "4 to 13"},
		"more messages":   {func(app *client) { app.publish("S", 4, 30) }, "4 to 13"},
		"purged": {func(app *client) {
			app.publish("S", 4, 30)
			app.must("STREAM.PURGE.S", "", nil)
		}, "4 to 13"},
		"purged and scaled down": {func(app *client) {
			app.publish("S", 4, 30)
			app.must("STREAM.PURGE.S", "", nil)
			app.update("S", 1, "")
		}, "4 to 13"},
		"purged beyond the Raft log": {func(app *client) {
			for range 80 {
				app.publishWith("S.x", strings.Repeat("x", 1_000_000), nil)
				app.must("STREAM.PURGE.S", "", nil)
			}
			for range 2 { // the last leader's epoch then begins after all that n1 has applied
				app.must("STREAM.LEADER.STEPDOWN.S", "", nil)
				time.Sleep(5 * time.Second)
			}
		}, "4 to 13"},
		"scaled down": {func(app *client) {
			app.publish("S", 4, 30)
			app.update("S", 1, "")
		}, "4 to 13"},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, app := forkHistory(t, publishTen, false)
				test.meanwhile(app)
				n1, d := c.Servers[0], doctorOf(t, c.Servers[1])
				n1.Start()
				stray := d.await("stray:n1:APP/S.", "messages "+test.kept)
				app.settled("S")
				n1.Stop()
				n1.Start()
				c.awaitHealthy()
				d.await(stray.Name, "messages "+test.kept)
				d.accept(stray.Name)
				d.awaitWell()
			})
		})
	}
}

func TestStreamCreatedInAnotherHistoryIsNotTakenForDeleted(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app := forkHistory(t, func(_ *cluster, app *client) {
			for _, name := range []string{"FREE", "TAKEN"} {
				app.create(name, 1, on("n1"))
				app.publish(name, 1, 5)
			}
		}, false)
		app.create("TAKEN", 1, on("n2"))
		app.create("OTHER", 1, on("n2"))
		c.Servers[0].Start()
		doctorOf(t, c.Servers[1]).await("stray:n1:APP/TAKEN")
		app.awaitMessages("FREE", 5)
		app.expectMessages("FREE", 5)
	})
}

func TestStrayHasTheMessagesThatWereOnlyInTheRaftLog(t *testing.T) {
	for name, replicas := range map[string]int{"replica stays": 3, "replica leaves": 1} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, app := forkHistory(t, func(c *cluster, app *client) {
					publishTen(c, app)
					link := c.Link(c.Servers[0], c.Servers[1])
					link.Stall()
					defer link.Heal()
					_, err := app.tryPublish("S.x", "open")
					if err == nil {
						t.Fatal("a leader without a majority has acknowledged a message")
					}
					stopWhenIdle(c.Servers[:2]...)
				}, false)
				app.must("STREAM.UPDATE.S", streamConfig("S", replicas, ""), nil)
				time.Sleep(10 * time.Second) // for the change of servers
				c.Servers[0].Start()
				doctorOf(t, c.Servers[1]).await("stray:n1:APP/S.", "messages 4 to 14")
			})
		})
	}
}

func TestReportedCopyOutlastsChangesOfItsStream(t *testing.T) {
	for name, test := range map[string]struct {
		change func(app *client)
		kept   string
	}{
		"moved there": {func(app *client) { app.update("ONE", 1, on("n1")) }, "3 to 6"},
		"deleted":     {func(app *client) { app.must("STREAM.DELETE.ONE", "", nil) }, "1 to 6"},
		"deleted while its server is down": {func(app *client) {
			n1 := app.cluster.Servers[0]
			stopWhenIdle(n1)
			app.must("STREAM.DELETE.ONE", "", nil)
			n1.Start()
		}, "1 to 6"},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c, app := forkHistory(t, func(c *cluster, app *client) {
					app.update("ONE", 1, on("n1"))
					time.Sleep(10 * time.Second) // for the change of servers
					app.publish("ONE", 3, 6)
				}, false)
				app.publish("ONE", 3, 10)
				app.must("STREAM.PURGE.ONE", "", nil)
				c.Servers[0].Start()
				d := doctorOf(t, c.Servers[1])
				d.await("stray:n1:APP/ONE ")
				app.cluster = c
				test.change(app)
				d.accept(d.await("stray:n1:APP/ONE.", "messages "+test.kept).Name)
				d.awaitWell()
			})
		})
	}
}

func TestEarlierLossMakesNoStrayOfALaggingReplica(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app := forkHistory(t, publishTen, false)
		n1, d := c.Servers[0], doctorOf(t, c.Servers[1])
		n1.Start()
		d.accept(d.await("stray:n1:APP/S.").Name)
		app.settled("S")
		app.awaitInfo("S", "the loss of 4 to 13", func(info *api.StreamInfo) bool { return info.State.LastSeq == 13 })
		app.publish("S", 14, 14)
		stopWhenIdle(n1)
		app.must("STREAM.MSG.DELETE.S", `{"seq":14}`, nil)
		app.update("S", 1, "")
		n1.Start()
		time.Sleep(10 * time.Second) // it compares its copy
		d.until(func(r doctor.Result) bool { return r.OK })
	})
}

func TestAnnouncedRestoreStartsNoOtherHistory(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c, app := forkHistory(t, publishTen, true)
		d := doctorOf(t, c.Servers[1])
		d.await("metadata waits", "n1")
		c.Servers[0].Start()
		d.awaitWell()
		app.expectMessages("S", 13)
	})
}

// rescueOnN3 restarts the stream S from n3 once `before` has stopped the others. Then all three start again.
func rescueOnN3(t *testing.T, before func(*cluster, *client)) doctorClient {
	c := startCluster(t, 3)
	app := connect(t, c.Servers[1], "app")
	app.create("S", 3, "")
	app.publish("S", 1, 3)
	before(c, app)
	d := doctorOf(t, c.Servers[2])
	d.await("metadata waits for servers n1, n2")
	d.accept("metadata")
	d.await("APP/S", "loses messages")
	d.accept("APP/S")
	stopWhenIdle(c.Servers[2])
	c.Servers[2].Start()
	time.Sleep(15 * time.Second) // it leads
	c.Servers[0].Start()
	c.Servers[1].Start()
	c.awaitHealthy()
	return doctorOf(t, c.Servers[2])
}

func TestServersThatReturnAfterARescueKeepWhatItLost(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		d := rescueOnN3(t, func(c *cluster, app *client) {
			stopWhenIdle(c.Servers[2])
			app.publish("S", 4, 13)
			stopWhenIdle(c.Servers[:2]...)
			c.Servers[2].Start()
		})
		d.await("stray:n1:APP/S.", "messages 4 to 13")
		d.await("stray:n2:APP/S.", "messages 4 to 13")
	})
}

func TestReplicaThatLagsBehindARescueLeavesNoStray(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		d := rescueOnN3(t, func(c *cluster, app *client) {
			stopWhenIdle(c.Servers[0])
			app.must("STREAM.PURGE.S", "", nil) // so that no message shows that n1 lags
			stopWhenIdle(c.Servers[1])
		})
		d.awaitWell()
	})
}

// interruptScaleUp kills n3, which holds the stream S alone, as that gets replicas again. Then n2 returns with its
// replica from before the scale-down, and finds only the empty one of n1.
func interruptScaleUp(t *testing.T) *cluster {
	c := startCluster(t, 3)
	n1, n2, n3 := c.Servers[0], c.Servers[1], c.Servers[2]
	app := connect(t, n3, "app")
	app.create("S", 3, "")
	app.publish("S", 1, 3)
	app.leadWhenReady("S", "n3")
	stopWhenIdle(n2)
	app.update("S", 1, "")
	c.Link(n1, n3).SetLatency(100 * time.Millisecond) // n1 copies nothing before the kill
	app.must("STREAM.UPDATE.S", streamConfig("S", 3, ""), nil)
	n3.Kill()
	n2.Start()
	time.Sleep(15 * time.Second) // it looks for a copy to compare its own with
	return c
}

func TestInterruptedScaleUpMakesNoStrayOfAnOldReplica(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := interruptScaleUp(t)
		c.Servers[2].Start()
		c.awaitHealthy()
		doctorOf(t, c.Servers[1]).awaitWell()
		connect(t, c.Servers[1], "app").expectMessages("S", 3)
	})
}

func TestOldReplicaBecomesAStrayIfAScaleUpLosesItsOrigin(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := interruptScaleUp(t)
		check(t, os.RemoveAll(directoryOf(c.Servers[2])))
		c.Servers[2].Start()
		d := doctorOf(t, c.Servers[0])
		d.await("stray:n2:APP/S.", "messages 1 to 3")
		d.accept(d.await("volume:n3").Name)
		connect(t, c.Servers[1], "app").settled("S")
	})
}
