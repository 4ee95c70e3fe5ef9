//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestAChangeOfLeaderInALeafClusterLosesNoAckFromTheHub(t *testing.T) {
	for name, shutdown := range map[string]bool{"step-down": false, "shutdown": true} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { testAcksFromTheHub(t, shutdown) })
		})
	}
}

func testAcksFromTheHub(t *testing.T, shutdown bool) {
	const messages = 60
	c := reserveCluster(t, 3)
	spokes, addr := c.Servers, c.Servers[0].ReserveLeafAddr()
	for _, s := range spokes {
		s.Settings.Config = strings.Replace(s.Settings.Config, "store_dir", "domain: edge, store_dir", 1)
		s.Settings.Config += fmt.Sprintf("\nleafnodes { remotes: [{url: %q, account: APP}] }", "nats://"+addr)
	}
	leader := connect(t, c.start().Servers[0], "app").create("S", 3, `,"storage":"memory"`).Cluster.Leader
	app := connect(t, c.except(leader)[0], "app")
	hub := c.Add(testcluster.Settings{Standalone: true, Config: fmt.Sprintf("leafnodes { listen: %q }", addr)})
	hub.AwaitLeafs(len(spokes))
	for _, s := range spokes {
		c.Link(hub, s).SetLatency(50 * time.Millisecond)
	}
	app.createDurable("C", fmt.Sprintf(`,"ack_wait":%d`, time.Hour))
	app.publish("S", 1, messages)
	time.Sleep(time.Second) // for the consumer's interest
	worker := connect(t, hub, "app")
	inbox := worker.subscribe(nats.NewInbox())
	check(t, worker.nc.PublishRequest("$JS.edge.API.CONSUMER.MSG.NEXT.S.C", inbox.Subject, fmt.Append(nil, messages)))
	var deliveries []*nats.Msg
	for range messages {
		deliveries = append(deliveries, worker.next(inbox))
	}
	repeatCall(t, func(n int) error {
		if n > messages {
			return nil
		}
		return deliveries[n-1].Ack()
	})
	time.Sleep(100 * time.Millisecond)
	if shutdown {
		c.named(leader).Stop()
	} else {
		app.must("STREAM.LEADER.STEPDOWN.S", "", nil)
	}
	app.awaitAllAcknowledged("C")
}
