package flight

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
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
		Config:     fmt.Sprintf(`leafnodes { remotes: [{ url: "nats://ann:pw@%s" }] }`, c.leafAddr),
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
