//go:build integration

package flight

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/plugins/probe"
)

func TestLeafNodeStaysConnectedWhileItsMessagesWaitAtTheHub(t *testing.T) {
	t.Parallel()
	c := cell{runtime: compiledIn, path: path{"publish", subscribers}, burst: 1, publisher: pinged}
	c.leafAddr = freeport.Addr(t)
	v, _ := c.versions()
	hub := start(t, c, v)
	next := hub.soleReceiver()
	leaf := testcluster.Start(t, testcluster.Options{Clock: hub.clock}).Add(testcluster.Settings{
		Standalone: true,
		Config:     noWriteDeadline + fmt.Sprintf(`leafnodes { remotes: [{ url: "nats://ann:pw@%s" }] }`, c.leafAddr),
	})
	leaf.AwaitLeafInterest("call.>", 1)
	publisher := leaf.Connect()
	ticks := natsgo.Subscribe(t, publisher, "tick")
	hub.AwaitLeafInterest("tick", 1)
	first := hub.service.addGate()
	defer first.release()
	natsgo.Publish(t, publisher, "call.ask", "svc.0")
	natsgo.Await(t, "the first request", first.asked)
	natsgo.Publish(t, publisher, end.subject, end.payload)

	hub.bystanders = append(hub.bystanders, publisher)
	for range 5 {
		hub.passPingInterval()
		natsgo.Publish(t, hub.bystanders[0], "tick", "") // it follows the hub's PING
		natsgo.Expect(t, ticks, "tick", "")
	}
	first.release()
	if received := hub.untilEnd(next); len(received) != 1 {
		t.Errorf("got %q", received)
	}
}

func TestRouteStaysConnectedWhileItsMessagesWaitForADeliverTransform(t *testing.T) {
	t.Parallel()
	clock := clocktest.NewAt(time.Now())
	c := testcluster.Start(t, testcluster.Options{Clock: clock})
	near, far := c.Reserve(), c.Reserve()
	far.Settings.Routes = []string{near.RouteURL()}
	for _, s := range c.Servers {
		s.Drivers = new(testcluster.Drivers())
		s.Drivers.Transform = append(s.Drivers.Transform, probe.Driver{})
		s.Settings.Config = noWriteDeadline + `transforms: [
			{ name: waits, driver: probe, on: deliver, subjects: call.ask, timeout: "1h", grants { ask: "svc.>" } }]`
		s.Start()
	}
	poll.Until(t, func() error {
		clock.Elapse(100 * time.Millisecond)
		if near.Log.Count("Route connection created") < 4 {
			return errors.New("the routes are missing")
		}
		return nil
	})
	c.AwaitMesh()
	publisher, subscriber := near.Connect(), far.Connect()
	first := serve(t, 0, subscriber).addGate()
	defer first.release()
	calls, ticks := natsgo.Subscribe(t, subscriber, "call.>"), natsgo.Subscribe(t, publisher, "tick")
	near.AwaitInterest("$G", "call.>", 1)
	far.AwaitInterest("$G", "tick", 1)
	natsgo.Publish(t, publisher, "call.ask", "svc.0")
	natsgo.Await(t, "the first request", first.asked)
	natsgo.Publish(t, publisher, end.subject, end.payload)
	for range 8 {
		clock.Elapse(20 * time.Second) // less than the interval of a route's PINGs
		natsgo.Flush(t, publisher)
		natsgo.Publish(t, subscriber, "tick", "") // it follows the PING of its server
		natsgo.Expect(t, ticks, "tick", "")
	}
	first.release()
	natsgo.Expect(t, calls, "call.ask", "asked.0")
	natsgo.Expect(t, calls, end.subject, end.payload)
}
