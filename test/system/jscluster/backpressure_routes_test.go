//go:build integration

package jscluster

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

var coreMessage = wire.Pub("core", strings.Repeat("x", 32<<10))

// stalledPair is two servers whose link has stalled. The second has a subscriber to "core".
type stalledPair struct {
	near *testcluster.Server
	link *vnet.Link
}

func stall(t *testing.T, c *testcluster.Cluster, near, far *testcluster.Server, awaitInterest func()) stalledPair {
	subscriber := wire.Ready(t, far.Addr)
	subscriber.Send("SUB core 1\r\n")
	subscriber.Sync()
	awaitInterest()
	p := stalledPair{near: near, link: c.Link(near, far)}
	p.link.Stall()
	return p
}

func startStalledRoute(t *testing.T, settings testcluster.Settings) stalledPair {
	c := testcluster.Start(t, testcluster.Options{Servers: 2, Settings: settings})
	return stall(t, c, c.Servers[0], c.Servers[1], func() { c.Servers[0].AwaitInterest("$G", "core", 1) })
}

func startStalledGateway(t *testing.T, settings testcluster.Settings) stalledPair {
	c := testcluster.Start(t, testcluster.Options{})
	near, far := c.ReserveCluster("near", 1, settings)[0], c.ReserveCluster("far", 1, settings)[0]
	near.Settings.Gateways = []string{testcluster.Remote(far)}
	far.Start()
	near.Start()
	c.AwaitSuperCluster()
	return stall(t, c, near, far, func() { near.AwaitGatewayInterest("$G", "core", 1) })
}

func startStalledLeaf(t *testing.T, settings testcluster.Settings) stalledPair {
	c, addr := testcluster.Start(t, testcluster.Options{}), freeport.Addr(t)
	near := c.Add(testcluster.Settings{
		Standalone: true, Config: fmt.Sprintf("%s\nleafnodes { listen: %q, compression: off }", settings.Config, addr),
	})
	far := c.Add(testcluster.Settings{
		Standalone: true, Config: fmt.Sprintf(`leafnodes { remotes: [{url: "nats://%s"}] }`, addr),
	})
	return stall(t, c, near, far, func() { near.AwaitLeafInterest("core", 1) })
}

// flood publishes on "core", and returns a channel that is closed once the server has read nearly all of it.
func (p stalledPair) flood(t *testing.T, messages int) <-chan struct{} {
	c, done := wire.Ready(t, p.near.Addr).Raw(), make(chan struct{})
	var publishers sync.WaitGroup
	flood(t, c, coreMessage, messages, &publishers)
	go func() {
		publishers.Wait()
		close(done)
	}()
	return done
}

func TestTheQueueOfAClosedServerConnectionIsCounted(t *testing.T) {
	const stale = "write_deadline: 1h\nping_interval: 2s"
	for name, c := range map[string]struct {
		start  func(*testing.T, testcluster.Settings) stalledPair
		config string
		cut    bool
		cause  drops.Cause
	}{
		"slow route":      {start: startStalledRoute, config: "write_deadline: 2s", cause: drops.SlowConsumer},
		"stale route":     {start: startStalledRoute, config: stale, cause: drops.ConnectionClosed},
		"broken route":    {start: startStalledRoute, cut: true, cause: drops.ConnectionClosed},
		"stale gateway":   {start: startStalledGateway, config: stale, cause: drops.ConnectionClosed},
		"stale leaf node": {start: startStalledLeaf, config: stale, cause: drops.ConnectionClosed},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				const queued, inSocket = 40, vnet.BufferSize / (32 << 10)
				p := c.start(t, testcluster.Settings{Config: c.config})
				<-p.flood(t, inSocket+queued)
				time.Sleep(time.Second)
				if c.cut {
					p.link.Cut()
				}
				p.near.Log.Await("(cause " + c.cause.String())
				time.Sleep(5 * time.Second)
				if n := droppedBy(p.near); n < queued || n > 2*queued { // a gateway also carries server reports
					t.Errorf("%d messages are counted, want about %d", n, queued)
				}
			})
		})
	}
}

func TestAnIdleRouteThatGoesStaleDropsNothing(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		p := startStalledRoute(t, testcluster.Settings{Config: "ping_interval: 2s"})
		p.near.Log.Await("Stale Connection")
		time.Sleep(5 * time.Second)
		if n := droppedBy(p.near); n > 0 {
			t.Errorf("%d messages are counted", n)
		}
	})
}

// A small budget holds the flood after 4 MiB in each socket and 0.5 MiB in the route's queue.
const (
	smallBudget = "write_deadline: 1h\nbudgets { server_memory: 32MB }"
	heldFlood   = 400
)

func expectHeld(t *testing.T, flooded <-chan struct{}) {
	t.Helper()
	select {
	case <-flooded:
		t.Fatal("the flood is not held")
	case <-time.After(2 * time.Second):
	}
}

func TestAFloodToAStalledServerDoesNotHoldOtherClients(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		p := startStalledRoute(t, testcluster.Settings{Config: smallBudget})
		flooded := p.flood(t, heldFlood)
		expectHeld(t, flooded)
		c, body := wire.Ready(t, p.near.Addr), strings.Repeat("y", 4000)
		began := time.Now()
		for range 10 {
			c.Send(wire.Pub("core", body))
			c.Sync()
		}
		if waited := time.Since(began); waited > 500*time.Millisecond {
			t.Errorf("ten small messages have taken %v", waited)
		}
		p.link.Cut()
		<-flooded
	})
}

func TestARaisedBudgetResumesAPausedClient(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		p := startStalledRoute(t, testcluster.Settings{Config: smallBudget})
		flooded := p.flood(t, heldFlood)
		expectHeld(t, flooded)
		p.near.Settings.Config = strings.Replace(smallBudget, "32MB", "4GB", 1)
		p.near.Reload()
		began := time.Now()
		<-flooded
		if waited := time.Since(began); waited > 5*time.Second {
			t.Errorf("the client has waited another %v", waited)
		}
	})
}

func TestSlowSubscribersTogetherStayWithinTheBudget(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const slow, messages = 4, 330 // 6 MiB for each beyond its socket, which max_pending allows
		c := testcluster.Start(t, testcluster.Options{})
		s := c.Add(testcluster.Settings{Standalone: true, Config: "max_pending: 8MB\n" + smallBudget})
		subscribers := make([]*wire.Conn, slow+1)
		for i := range subscribers {
			subscribers[i] = wire.Ready(t, s.Addr)
			subscribers[i].Send("SUB core 1\r\n")
			subscribers[i].Sync()
		}
		var publishers sync.WaitGroup
		flood(t, wire.Ready(t, s.Addr).Raw(), coreMessage, messages, &publishers)
		delivery := make([]byte, len(wire.Msg("core", "1", strings.Repeat("x", 32<<10))))
		var peak int64
		for range messages { // the first subscriber keeps up
			_, err := io.ReadFull(subscribers[0].Raw(), delivery)
			check(t, err)
			peak = max(peak, memoryOf(s).Clients.Used())
		}
		publishers.Wait()
		if limit := memoryOf(s).Clients.Limit(); peak < limit/2 || peak > limit+1<<20 {
			t.Errorf("the queues have held %d bytes, with a limit of %d", peak, limit)
		}
		s.Log.Await("its queue exceeds its share of the server's memory budget")
		if dropped(s, drops.SlowConsumer) == 0 {
			t.Error("no message is counted")
		}
		for _, subscriber := range subscribers {
			subscriber.Close()
		}
		poll.Until(t, func() error {
			if used := memoryOf(s).Clients.Used(); used != 0 {
				return fmt.Errorf("%d bytes are still in use", used)
			}
			return nil
		})
	})
}

func TestReadingSubscribersSurviveABurstOverARoute(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const readers, messages = 4, 330 // together more than their part of the budget
		c := testcluster.Start(t, testcluster.Options{})
		settings := testcluster.Settings{Config: "max_pending: 16MB\n" + smallBudget}
		near := c.Add(settings)
		settings.Routes = []string{near.RouteURL()}
		far := c.Add(settings)
		c.AwaitMesh()
		var clients sync.WaitGroup
		for range readers {
			subscriber := wire.Ready(t, near.Addr)
			subscriber.Send("SUB core 1\r\n")
			subscriber.Sync()
			clients.Go(func() {
				delivery := make([]byte, len(wire.Msg("core", "1", strings.Repeat("x", 32<<10))))
				for n := range messages {
					if _, err := io.ReadFull(subscriber.Raw(), delivery); err != nil {
						t.Errorf("after %d messages: %v", n, err)
						return
					}
					time.Sleep(5 * time.Millisecond)
				}
			})
		}
		far.AwaitInterest(account.Default, "core", 1)
		flood(t, wire.Ready(t, far.Addr).Raw(), coreMessage, messages, &clients)
		clients.Wait()
	})
}
