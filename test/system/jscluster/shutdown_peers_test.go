//go:build integration

package jscluster

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// longBacklog is ten seconds of small messages for a slow transform, which an inbox hands over at once.
const longBacklog = int(10 * time.Second / slowIngest)

func TestAHandoverWaitsForASlowTransform(t *testing.T) {
	for name, handOver := range map[string]func(stoppingSite){
		"shutdown": func(s stoppingSite) { s.stopping.Stop() },
		"step-down": func(s stoppingSite) {
			s.app.send("STREAM.LEADER.STEPDOWN.S", "")
			time.Sleep(spread)
		},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startStoppingSite(t, 3, brakeOnSlow)
				s.app.createLedHere("S")
				publishNumbered(s.app, "S.slow", 1, longBacklog)
				handOver(s)
				s.expectStored("S", longBacklog)
			})
		})
	}
}

func TestServersThatStopTogetherKeepTheMajorityForABacklog(t *testing.T) {
	testsize.ExtendedOnly(t)
	vnet.Test(t, func(t *testing.T) {
		s := startStoppingSite(t, 3, brakeOnSlow)
		s.app.createLedHere("S")
		s.app.createLedHere("BUSY")
		publishNumbered(s.app, "BUSY.slow", 1, longBacklog)
		var followers sync.WaitGroup
		for _, follower := range s.Servers[1:] {
			followers.Go(func() {
				time.Sleep(25 * time.Millisecond) // of virtual time: just after the leader
				follower.Stop()
			})
		}
		confirmed := s.stopWhile(flushing(s.app.nc, "S.x"))
		followers.Wait()
		s.start()
		s.expectStored("S", confirmed)
		s.expectStored("BUSY", longBacklog)
	})
}

func TestALeafNodeThatStopsWaitsForAPausedHub(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const pause = 4 * time.Second
		addr := freeport.Addr(t)
		s := startStoppingSite(t, 1, leafListener(addr))
		s.createHere("S", "")
		leaf := addLeaf(s.Cluster, "app:app@"+addr, "", "S.>")
		link, began := s.Link(s.stopping, leaf), time.Now()
		link.Stall()
		time.AfterFunc(pause, link.Heal)
		check(t, flushing(leaf.Connect(), "S.x")("1"))
		leaf.Stop()
		if took := time.Since(began); took < pause {
			t.Errorf("the leaf node has left its message in the socket after %v", took)
		}
		s.expectStored("S", 1)
	})
}

func TestASlowSubscriberOnALeafNodeDoesNotDelayTheShutdownOfItsHub(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		addr := freeport.Addr(t)
		s := startStoppingSite(t, 1, leafListener(addr))
		s.createHere("S", "")
		leaf := addLeaf(s.Cluster, "app:app@"+addr, "", "S.>")
		_, err := leaf.Connect().SubscribeSync("news")
		check(t, err)
		s.stopping.AwaitLeafInterest("news", 1)
		s.Link(s.stopping, leaf).Narrow(200 << 10)
		publisher := rawClient(t, s.stopping)
		publisher.Send(strings.Repeat(wire.Pub("news", strings.Repeat("x", 100<<10)), 100))
		publisher.Sync()
		chatter := leaf.Connect()
		defer repeatCall(t, func(int) error { return chatter.Publish("S.x", nil) })()
		promptly(t, 5*time.Second, "the shutdown", s.stopping.Stop)
	})
}

func TestAFrozenServerDelaysAShutdownOnlyOnce(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startStoppingSite(t, 3, "")
		s.createHere("S", "")
		s.stallLinksOf(s.Servers[1])
		promptly(t, 9*time.Second, "the shutdown", s.stopping.Stop)
	})
}

func TestAShutdownDisconnectsItsClientsDuringALongHandoverAndBoundsIt(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startStoppingSite(t, 3, askOnSlow)
		s.app.createLedHere("S")
		connect(t, s.Servers[1], "app").subscribe("lookup") // which never answers
		s.stopping.AwaitInterest("APP", "lookup", 1)
		bystander := rawClient(t, s.stopping)
		publishNumbered(s.app, "S.slow", 1, 100)
		var stop sync.WaitGroup
		stop.Go(s.stopping.Stop)
		promptly(t, 2*time.Second, "the disconnection", bystander.ExpectClosed)
		promptly(t, 50*time.Second, "the shutdown", stop.Wait)
	})
}

func TestAShutdownKeepsTheServiceThatAnotherStoppingServerAsks(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 200
		s := startStoppingSite(t, 3, askOnSlow)
		s.createHere("S", "")
		other := stoppingSite{cluster: s.cluster, stopping: s.Servers[1]}
		other.serveLookups("events")
		s.stopping.AwaitInterest("APP", "lookup", 1)
		publishNumbered(s.app, "S.slow", 1, messages)
		var stop sync.WaitGroup
		stop.Go(s.stopping.Stop)
		time.Sleep(5 * time.Millisecond) // of virtual time, in which that shutdown begins
		other.stopping.Stop()
		stop.Wait()
		s.expectStored("S", messages)
	})
}
