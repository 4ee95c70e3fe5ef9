//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// publishNumbered sends the payloads from first to last without a reply subject, and waits until the server has them.
func publishNumbered(c *client, subject string, first, last int) {
	c.t.Helper()
	for n := first; n <= last; n++ {
		check(c.t, c.nc.Publish(subject, fmt.Append(nil, n)))
	}
	check(c.t, c.nc.FlushTimeout(time.Minute))
}

// addBrakes gives each server the driver brake, with a delay for each message.
func addBrakes(c *cluster, delay time.Duration) {
	for _, s := range c.Servers {
		b := &brake{server: s}
		b.delay.Store(int64(delay))
		s.Drivers.Transform = append(s.Drivers.Transform, b)
	}
}

func TestASubscriberOnAnotherServerDoesNotTakeTheQueueOfAStream(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		near, killed, far := loseMajority(c)
		app := connect(t, near, "app")
		publishNumbered(app, "S.x", 1, 10)
		subscriber := rawClient(t, far)
		subscriber.Send("SUB S.> 1\r\n")
		near.AwaitInterest("APP", "S.>", 1)
		time.Sleep(time.Second) // of virtual time, in which the queue finds the interest
		promptly(t, 100*time.Millisecond, "a publish", func() { publishNumbered(app, "S.x", 11, 11) })
		subscriber.Expect(wire.Msg("S.x", "1", "11"))
		killed.Start()
		app.awaitMessages("S", 11)
		app.expectMessages("S", 11)
		subscriber.Sync()
	})
}

func TestARequestFollowsTheQueueAsSoonAsTheStreamHasALeader(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		_, killed, far := loseMajority(c)
		app := connect(t, far, "app")
		publishNumbered(app, "S.x", 1, 10)
		killed.Start()
		far.AwaitInterest("APP", "S.>", 1)
		_, err := app.nc.Request("S.x", []byte("11"), testcluster.Patience)
		check(t, err)
		app.expectMessages("S", 11)
	})
}

func TestAShutdownPassesItsQueueToALeaderThatReturns(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		home, s := c.Servers[0], c.Servers[1]
		app := connect(t, s, "app")
		app.create("S", 1, on(home.Name))
		s.AwaitInterest("APP", "S.>", 1)
		home.Stop()
		s.AwaitInterest("APP", "S.>", 0)
		publishNumbered(app, "S.x", 1, 10)
		app.nc.Close()
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			s.Stop()
		}()
		time.Sleep(200 * time.Millisecond) // of virtual time, in which the shutdown begins
		home.Start()
		<-stopped
		reader := connect(t, home, "app")
		reader.awaitMessages("S", 10)
		reader.expectMessages("S", 10)
	})
}

func TestAShutdownCountsTheQueueOfAStreamThatStaysWithoutALeader(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		_, _, s := loseMajority(startCluster(t, 3))
		app := connect(t, s, "app")
		publishNumbered(app, "S.x", 1, 10)
		app.nc.Close()
		counts := s.Node().Broker().Sessions().Dispatcher().Drops()
		promptly(t, 15*time.Second, "the shutdown", s.Stop)
		if n := counts.Total(drops.NoLeader); n != 10 {
			t.Errorf("%d messages are counted", n)
		}
	})
}

func TestAShutdownStoresTheInboxOfAStream(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				const messages = 2000
				c := reserveCluster(t, size, `transforms: [{name: brake, driver: brake, on: ingest, subjects: "S.x"}]`)
				addBrakes(c, 2*time.Millisecond)
				s, placement := c.Servers[0], ""
				if size == 1 {
					s.Settings.Standalone = true
					s.Start()
				} else {
					c.start()
					placement = on(s.Name)
				}
				app := connect(t, s, "app")
				app.must("STREAM.CREATE.S", streamConfig("S", 1, placement), nil)
				publishNumbered(app, "S.x", 1, messages)
				app.nc.Close()
				s.Stop()
				s.Start()
				reader := connect(t, s, "app")
				reader.awaitMessages("S", messages)
				reader.expectMessages("S", messages)
			})
		})
	}
}

func TestAShutdownDisconnectsItsClientsBeforeItStoresALongBacklog(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 1000
		c := reserveCluster(t, 1,
			`transforms: [{name: brake, driver: brake, on: ingest, subjects: "S.x", grants {ask: lookup}}]`)
		addBrakes(c, 5*time.Millisecond)
		s := c.Servers[0]
		s.Settings.Standalone = true
		s.Start()
		app, bystander, stopping := connect(t, s, "app"), rawClient(t, s), s.Node().Broker()
		service := rawClient(t, s)
		service.Send("SUB lookup 1\r\n")
		service.Sync()
		app.must("STREAM.CREATE.S", streamConfig("S", 1, ""), nil)
		publishNumbered(app, "S.x", 1, messages)
		app.nc.Close()
		var stop sync.WaitGroup
		stop.Go(s.Stop)
		promptly(t, time.Second, "the disconnection", bystander.ExpectClosed)
		if stopping.Accepting() {
			t.Error("the server takes new clients")
		}
		time.Sleep(time.Second) // of virtual time, in which the backlog of 5 seconds does not end
		service.Sync()          // the transform may still ask it
		stop.Wait()
		s.Start()
		reader := connect(t, s, "app")
		reader.awaitMessages("S", messages)
		reader.expectMessages("S", messages)
	})
}

func TestAStepDownHoldsWhatAStreamImportsFromTheSubjectsOfAnother(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const backlog, messages = 100, 150
		c := reserveCluster(t, 3, `transforms: [{name: brake, driver: brake, on: ingest, subjects: "T.slow"}]`)
		addBrakes(c, 10*time.Millisecond)
		linked := strings.NewReplacer(
			"APP { ", `APP { exports: [{stream: "S.x"}], `,
			"OTHER { ", `OTHER { imports: [{stream: {account: APP, subject: "S.x"}, to: "T.x"}], `)
		for _, s := range c.Servers {
			s.Settings.Config = linked.Replace(s.Settings.Config)
		}
		app, other := connect(t, c.start().Servers[0], "app"), connect(t, c.Servers[1], "other")
		app.createLedHere("S")
		other.createLedHere("T")
		publishNumbered(other, "T.slow", 1, backlog)
		other.send("STREAM.LEADER.STEPDOWN.T", "")
		time.Sleep(100 * time.Millisecond) // of virtual time, in which the hold begins
		publishNumbered(app, "S.x", backlog+1, messages)
		app.awaitMessages("S", messages-backlog)
		other.awaitMessages("T", messages)
		other.expectMessages("T", messages)
	})
}
