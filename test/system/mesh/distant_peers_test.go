//go:build integration

package mesh

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestDistantLeafConnectsWithinItsConfiguredTimeouts(t *testing.T) {
	for _, roundTrip := range []time.Duration{600 * time.Millisecond, 1200 * time.Millisecond, 5 * time.Second} {
		for _, transport := range []string{"plain", "compressed", "TLS", "WebSocket"} {
			t.Run(fmt.Sprint(roundTrip, " ", transport), func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) { testDistantLeaf(t, roundTrip, transport) })
			})
		}
	}
}

func testDistantLeaf(t *testing.T, roundTrip time.Duration, transport string) {
	c := network(t, nil)
	hub, spoke := c.Reserve(), c.Reserve()
	address := hub.ReserveLeafAddr()
	url, hubConfig, hubOptions, options := "nats://"+address, "", "", ""
	switch transport {
	case "plain":
		options = "compression: off"
	case "TLS":
		ca := certstest.NewAuthority(t, "ca")
		hubOptions = fmt.Sprintf(`tls {%s, timeout: "30s"}`, ca.Issue(t, certstest.Localhost()).Fields())
		options = fmt.Sprintf(`tls {ca_file: %q, timeout: "30s"}`, ca.Pair().CertFile)
	case "WebSocket":
		webAddress := hub.ReserveLeafAddr()
		url = "ws://" + webAddress
		hubConfig = fmt.Sprintf(`websocket { listen: %q, no_tls: true, handshake_timeout: "30s" }`, webAddress)
	}
	hub.Settings = settings{Standalone: true, Config: hubConfig + leafBlock(address, hubOptions)}
	timeout := 3 * roundTrip / 2
	entry := fmt.Sprintf("{ url: %q, dial_timeout: %q, first_info_timeout: %q\n%s }", url, timeout, timeout, options)
	spoke.Settings = settings{Standalone: true, Config: leafBlock("", "", entry)}
	c.Link(hub, spoke).SetLatency(roundTrip / 2)
	c.Link(hub, spoke).DelayHandshakes()
	hub.Start()
	spoke.Start()
	time.Sleep(6 * roundTrip)
	hub.AwaitLeafs(1)
	spoke.AwaitLeafs(1)
	expectFlow(t, hub, hub.Connect(), spoke.Connect(), "down")
}

func TestDistantServerFindsTheOthersThroughOneRoute(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const roundTrip = 1200 * time.Millisecond
		c := network(t, nil)
		seed := c.Add(settings{})
		c.Add(settings{Routes: []string{seed.RouteURL()}})
		c.AwaitMesh()
		distant := c.Reserve()
		distant.Settings.Routes = []string{seed.RouteURL()}
		for _, near := range c.Servers[:2] {
			c.Link(near, distant).SetLatency(roundTrip / 2)
			c.Link(near, distant).DelayHandshakes()
		}
		distant.Start()
		time.Sleep(10 * roundTrip)
		c.AwaitMesh()
	})
}

func TestDistantRoutesAndGatewaysConnect(t *testing.T) {
	const patientPeers = `authorization { timeout: "30s" }` + "\n"
	for _, roundTrip := range []time.Duration{600 * time.Millisecond, 1200 * time.Millisecond, 3 * time.Second} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := network(t, nil)
				a := c.ReserveCluster("A", 2, settings{Config: plain, Cluster: patientPeers, Gateway: patientPeers})
				b := c.ReserveCluster("B", 1, settings{Config: plain, Gateway: patientPeers})[0]
				b.Settings.Gateways = []string{fmt.Sprintf(`{name: A, url: "nats://%s"}`, a[0].GatewayAddr)}
				for _, link := range []*vnet.Link{c.Link(a[0], a[1]), c.Link(a[0], b), c.Link(a[1], b)} {
					link.SetLatency(roundTrip / 2)
					link.DelayHandshakes()
				}
				for _, s := range c.Servers {
					s.Start()
				}
				time.Sleep(20 * roundTrip)
				c.AwaitSuperCluster()
			})
		})
	}
}
