//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// promptly fails the test if an action takes longer than a limit of virtual time.
func promptly(t *testing.T, limit time.Duration, what string, action func()) {
	t.Helper()
	began := time.Now()
	action()
	if took := time.Since(began); took > limit {
		t.Errorf("%s has taken %v", what, took)
	}
}

// loseMajority creates a stream S with two replicas and kills its follower. The third server has no replica.
func loseMajority(c *cluster) (survivor, killed, third *testcluster.Server) {
	app := connect(c.t, c.Servers[0], "app")
	app.create("S", 2, "")
	group := app.settled("S").Cluster
	survivor, killed = c.named(group.Leader), c.named(group.Replicas[0].Name)
	third = c.except(survivor.Name, killed.Name)[0]
	app.nc.Close()
	third.AwaitInterest("APP", "S.>", 1)
	killed.Kill()
	third.AwaitInterest("APP", "S.>", 0) // the survivor has resigned
	return survivor, killed, third
}

// createLedHere creates a stream with three replicas that the client's server leads.
func (c *client) createLedHere(name string) {
	c.t.Helper()
	c.create(name, 3, "")
	c.lead(name, c.server.Name)
	time.Sleep(time.Second) // of virtual time, in which all servers learn of it
}

func TestAServiceAnswersWhileTheStreamOfItsEventsHasNoMajority(t *testing.T) {
	for _, place := range []string{"beside a replica", "behind a route"} {
		t.Run(place, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				events := testsize.Pick(100, 5000)
				c := startCluster(t, 3)
				near, killed, far := loseMajority(c)
				if place == "behind a route" {
					near, far = far, near
				}
				service, requester := rawClient(t, near), rawClient(t, far)
				service.Send("SUB work 1\r\n")
				requester.Send("SUB S.* 1\r\nSUB S.x workers 2\r\nSUB done 3\r\n")
				far.AwaitInterest("APP", "work", 1)
				near.AwaitInterest("APP", "done", 1)
				serve := func(n int) {
					event := fmt.Sprint(n)
					requester.Send(wire.PubReply("work", "done", ""))
					service.Expect(wire.MsgReply("work", "1", "done", ""))
					service.Send(wire.Pub("S.x", event), wire.Pub("done", event))
					requester.ExpectSet(wire.Msg("S.x", "1", event), wire.Msg("S.x", "2", event))
					requester.Expect(wire.Msg("done", "3", event))
				}
				for n := 1; n <= events; n++ {
					promptly(t, 100*time.Millisecond, "a request", func() { serve(n) })
					time.Sleep(10 * time.Second / time.Duration(events))
				}
				killed.Start()
				app := connect(t, near, "app")
				app.awaitInfo("S", "a leader", fromLeader)
				serve(events + 1) // it neither overtakes the queued events, nor follows a second copy of them
				app.awaitMessages("S", uint64(events+1))
				app.expectMessages("S", uint64(events+1))
				requester.Sync()
				if n := dropped(near, drops.NoLeader) + dropped(far, drops.NoLeader); n > 0 {
					t.Errorf("%d messages are dropped", n)
				}
			})
		})
	}
}

func TestAnMQTTClientIsReadWhileItsStreamHasNoMajority(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const events = 20
		c, addr := reserveCluster(t, 3), freeport.Addr(t)
		s := c.Servers[0]
		s.Settings.Config += fmt.Sprintf("\nmqtt { listen: %q, no_auth_user: app }", addr)
		app := connect(t, c.start().Servers[1], "app")
		app.createLedHere("S")
		device := mqtt.Open(t, addr, 4, mqtt.Connect{ID: "device"})
		heal := c.isolate(s)
		s.AwaitInterest("APP", "S.>", 0)
		promptly(t, 100*time.Millisecond, "a ping", func() {
			for n := 1; n <= events; n++ {
				device.Send(mqtt.Packet{Type: mqtt.PUBLISH, Topic: "S/x", Payload: fmt.Sprint(n)})
			}
			device.Ping()
		})
		heal()
		app.awaitMessages("S", events)
		app.expectMessages("S", events)
	})
}

func TestAStreamWithoutALeaderLeavesQueueMemoryToOthers(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 300 // more than all queues may hold
		c := reserveCluster(t, 3, "budgets { server_memory: 32MB }").start()
		s, pool := c.Servers[0], &memoryOf(c.Servers[0]).Leaderless
		app, other := connect(t, c.Servers[1], "app"), connect(t, c.Servers[1], "other")
		for _, name := range []string{"A", "B", "C"} {
			app.createLedHere(name)
		}
		other.createLedHere("S")
		heal := c.isolate(s)
		publisher := rawClient(t, s).Raw()
		for _, name := range []string{"A", "B", "C"} {
			s.AwaitInterest("APP", name+".>", 0)
			var publishers sync.WaitGroup
			flood(t, publisher, strings.Replace(floodMessage, "slow", name+".x", 1), messages, &publishers)
			publishers.Wait()
		}
		if used := pool.Used(); used < pool.Limit()/2 || used > pool.Limit()/3*2 {
			t.Errorf("one account has %d of %d bytes", used, pool.Limit())
		}
		s.AwaitInterest("OTHER", "S.>", 0)
		neighbour := wire.Ready(t, s.Addr, `"user":"other"`, `"pass":"other"`)
		promptly(t, 100*time.Millisecond, "another account's ping", func() {
			neighbour.Send(strings.Repeat(strings.Replace(floodMessage, "slow", "S.x", 1), 10))
			neighbour.Sync()
		})
		heal()
		other.awaitMessages("S", 10)
		poll.Until(t, func() error {
			total := dropped(s, drops.NoLeader)
			for _, name := range []string{"A", "B", "C"} {
				total += int64(app.info(name).State.Messages)
			}
			if total != 3*messages || pool.Used() != 0 {
				return fmt.Errorf("%d messages are stored or counted, and %d bytes queued", total, pool.Used())
			}
			return nil
		})
	})
}

func TestTheQueuedMessagesOfADeletedStreamAreCounted(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := startCluster(t, 3)
		s := c.Servers[0]
		publisher, admin := rawClient(t, s), connect(t, c.Servers[1], "app")
		admin.createLedHere("S")
		heal := c.isolate(s)
		s.AwaitInterest("APP", "S.>", 0)
		publisher.Send(wire.Pub("S.x", "1"), wire.Pub("S.y", "2"))
		publisher.Sync()
		poll.Until(t, func() error {
			response, err := admin.nc.Request("$JS.API.STREAM.DELETE.S", nil, time.Second)
			if err == nil && !strings.Contains(string(response.Data), "stream not found") {
				return fmt.Errorf("got %s", response.Data)
			}
			return err
		})
		c.Servers[2].AwaitInterest("APP", "S.>", 0)
		heal()
		poll.Until(t, func() error {
			if n, used := dropped(s, drops.StreamClosed), memoryOf(s).Leaderless.Used(); n != 2 || used != 0 {
				return fmt.Errorf("%d messages are counted, and %d bytes queued", n, used)
			}
			return nil
		})
	})
}
