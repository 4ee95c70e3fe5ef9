//go:build integration

package mqtt

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// openWithStatus connects a device whose retained will sets its status.
func openWithStatus(t *testing.T, addr string, connect Connect) *Client {
	topic := "status/" + connect.ID
	connect.Will = &Packet{Topic: topic, Payload: "offline", QoS: 1, Retain: true}
	c := Open(t, addr, 4, connect)
	c.Publish(Packet{Topic: topic, Payload: "online", QoS: 1, Retain: true})
	return c
}

// willsWithin returns the subjects of the wills that arrive within a time, in which no MQTT client connects.
func willsWithin(sub *nats.Subscription, d time.Duration) string {
	var subjects []string
	for end := time.Now().Add(d); time.Now().Before(end); {
		if m, err := sub.NextMsg(time.Until(end)); err == nil && string(m.Data) == "offline" {
			subjects = append(subjects, m.Subject)
		}
	}
	return strings.Join(subjects, " ")
}

func expectStatus(t *testing.T, addr, id, status string) {
	t.Helper()
	c := Open(t, addr, 4, Connect{})
	c.Subscribe("status/"+id, 0)
	c.Receive("status/"+id, status)
}

func TestCrashedServerPublishesWillsWhenItReturns(t *testing.T) {
	t.Parallel()
	config, _ := mqttConfig(t, "", "")
	s := server.Start(t, server.Options{Config: config})
	openWithStatus(t, Addr(s), persistent("lost"))
	s.Kill()
	s = server.Start(t, server.Options{Config: config})
	will, err := natsgo.Subscribe(t, natsgo.Connect(t, s.URL("")), "status.lost").NextMsg(natsgo.Patience)
	must(t, err)
	equal(t, "will", string(will.Data), "offline")
	expectStatus(t, Addr(s), "lost", "offline")
}

func TestClusterPublishesTheWillsOfAServerThatItHasGivenUp(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		var addrs, routes []string
		c := testcluster.Start(t, testcluster.Options{})
		for range 3 {
			routes = append(routes, c.Reserve().RouteURL())
		}
		for _, s := range c.Servers {
			config, addr := mqttConfig(t, "", "")
			addrs = append(addrs, addr)
			s.Settings = testcluster.Settings{Config: config, Routes: routes}
			s.Start()
		}
		c.AwaitMesh()
		openWhenReady(t, func() string { return addrs[0] }, 4, Connect{}) // the others have no MQTT client
		sub := subscribe(t, c.Servers[1].Connect(), "status.>")
		openWithStatus(t, addrs[0], Connect{ID: "lost"})
		equal(t, "wills of a running server", willsWithin(sub, 3*time.Minute), "")
		c.Servers[0].Kill()
		equal(t, "wills", willsWithin(sub, time.Minute), "status.lost")
		c.Servers[0].Start()
		equal(t, "wills after its return", willsWithin(sub, 2*time.Minute), "")
		expectStatus(t, addrs[2], "lost", "offline")
	})
}
