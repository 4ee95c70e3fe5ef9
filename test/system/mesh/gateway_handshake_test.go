//go:build integration

package mesh

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestGatewayHandshake(t *testing.T) { vnet.Test(t, testGatewayHandshake) }

func testGatewayHandshake(t *testing.T) {
	t.Run("spec 07 #67 the solicitor answers INFO with CONNECT and INFO", func(t *testing.T) {
		r := newRig(t, settings{}, "B")
		b := r.out["B"]
		b.ExpectSilence(20 * time.Millisecond)
		b.Send(gatewayInfo("B"))
		has(t, expectConnect(t, b), "gateway", "A", "name", r.ID(), "echo", false, "user", nil)
		has(t, b.ExpectInfo(), "gateway", "A", "gateway_url", r.GatewayAddr, "gateway_urls", []string{r.GatewayAddr},
			"gateway_nrp", true, "gateway_iom", true, "proto", 3, "headers", true)
	})
	t.Run("spec 07 #68 a client on the gateway port", func(t *testing.T) {
		c := wire.Open(t, newRig(t, settings{}).GatewayAddr)
		c.Send(`CONNECT {"lang":"go"}` + "\r\n")
		c.ExpectFatal("attempted to connect to gateway port")
	})
	t.Run("spec 07 #69 another cluster than the configured one", func(t *testing.T) {
		r := newRig(t, settings{}, "B", "D")
		r.out["B"].Send(gatewayInfo("C"))
		r.out["B"].ExpectFatal(`Connection from "A" rejected, wanted to connect to "B", this is "C"`)
		r.out["D"].Send(gatewayInfo(""))
		r.out["D"].ExpectFatal(`Attempt to connect to gateway "D" using wrong port`)
	})
	t.Run("spec 07 #70 reject_unknown_cluster", func(t *testing.T) {
		r := newRig(t, settings{Gateway: "reject_unknown_cluster: true"}, "B")
		c := wire.Open(t, r.GatewayAddr)
		c.Send(gatewayConnect("C"))
		c.ExpectFatal(`Connection to gateway "A" rejected`)
		r.inbound("B")
		r.outbound("B", `INFO {"gateway":"C","gateway_urls":["127.0.0.1:1"],"gateway_cmd":1}`+"\r\n")
		if known := r.Gateways().Addresses(); len(known) != 2 {
			t.Errorf("gossip was accepted: %v", known)
		}
	})
	t.Run("spec 07 #83 a peer without interest-only mode is refused", func(t *testing.T) {
		b := newRig(t, settings{}, "B").out["B"]
		b.Send(gatewayInfo("B", `"gateway_iom":false`))
		b.ExpectFatal(`Gateway "B" does not announce interest-only mode; optimistic mode is not supported, upgrade it`)
	})
	t.Run("a server name of this cluster is refused", func(t *testing.T) {
		r := newRig(t, settings{}, "B", "C")
		r.route("routed")
		for cluster, name := range map[string]string{"B": r.Name, "C": "routed"} {
			r.out[cluster].Send(gatewayInfo(cluster, fmt.Sprintf(`"server_name":%q`, name)))
			r.out[cluster].ExpectClosed()
			r.Log.Await(fmt.Sprintf("Remote server has a duplicate name: %q", name))
		}
	})
	t.Run("a silent connection times out", func(t *testing.T) {
		r := newRig(t, settings{})
		c := wire.Open(t, r.GatewayAddr)
		eventually(t, "the connection is closed", func() bool {
			vnet.Elapse(r.clock, time.Second)
			return r.Log.Count("Authentication Timeout") > 0
		})
		c.ExpectFatal("Authentication Timeout")
	})
	t.Run("spec 07 #7 unknown keys on a gateway", func(t *testing.T) {
		r := newRig(t, settings{})
		c := wire.Open(t, r.GatewayAddr)
		c.Send(`CONNECT {"gateway":"B","novel":[1]} `+"\r\n", gatewayInfo("B", `"novel":{"a":1}`))
		pending(c)
		r.Log.Await(`Inbound gateway connection from "B" (idB) registered`)
	})
}

func TestBadInputClosesOnlyItsConnection(t *testing.T) {
	vnet.Test(t, testBadInputClosesOnlyItsConnection)
}

func testBadInputClosesOnlyItsConnection(t *testing.T) {
	r := newRig(t, settings{})
	good, _ := r.inbound("G")
	subscriber := r.client()
	do(subscriber, "SUB a 1\r\n")
	refused := func(t *testing.T, input, text string) {
		c := wire.Open(t, r.GatewayAddr)
		_ = c.Write(input) // the server may close before it has read everything
		if r.Log.Await(text); text != "Authorization Violation" {
			c.Drain()
		} else {
			c.ExpectFatal(text)
		}
		good.Send("RMSG X a 2\r\nhi\r\n")
		subscriber.Expect(wire.Msg("a", "1", "hi"))
	}
	open := gatewayConnect("B") + gatewayInfo("B")
	t.Run("spec 07 #1 long lines on a gateway", func(t *testing.T) {
		good.Send("RMSG X " + strings.Repeat("x", 65_000) + " 0\r\n\r\n")
		refused(t, open+"RMSG X "+strings.Repeat("x", 66_000), "maximum control line exceeded")
	})
	t.Run("spec 07 #3 an unknown verb on a gateway", func(t *testing.T) {
		refused(t, open+"LMSG a 0\r\n\r\n", "unknown protocol operation")
	})
	t.Run("spec 07 #4 an error closes a gateway", func(t *testing.T) {
		refused(t, open+"-ERR 'go away'\r\n", "Gateway Error 'go away'")
	})
	for name, test := range map[string][2]string{
		"garbage":               {"\x00\xff\r\n", "Authorization Violation"},
		"a malformed CONNECT":   {"CONNECT {\r\n", "invalid CONNECT"},
		"a malformed INFO":      {gatewayConnect("B") + "INFO {\"gateway_urls\":1}\r\n", "invalid INFO"},
		"a message before INFO": {gatewayConnect("B") + "RMSG X a 0\r\n\r\n", "received before INFO"},
		"two names": {
			gatewayConnect("B") + gatewayInfo("C"), `INFO names gateway "C", but CONNECT named "B"`,
		},
		"the name of the cluster": {gatewayConnect("A"), "from its own cluster"},
		"an oversized payload":    {open + "RMSG X a 999999999\r\n", "maximum payload exceeded"},
	} {
		t.Run(name, func(t *testing.T) { refused(t, test[0], test[1]) })
	}
}

func TestPings(t *testing.T) { vnet.Test(t, testPings) }

func testPings(t *testing.T) {
	t.Run("spec 07 #6 gateway pings are at most 15 s apart", func(t *testing.T) {
		r := newRig(t, settings{Config: patient}, "B")
		b := r.outbound("B")
		b.ShowPings()
		vnet.Elapse(r.clock, 1300*time.Millisecond+2*15*time.Second+time.Second)
		b.Expect("PING\r\n", "PING\r\n", "PING\r\n")
	})
	t.Run("spec 07 #5 unanswered pings close a gateway", func(t *testing.T) {
		r := newRig(t, settings{}, "B")
		b := r.outbound("B")
		b.ShowPings()
		vnet.Elapse(r.clock, 33*time.Second)
		b.Expect("PING\r\n", "PING\r\n")
		b.ExpectFatal("Stale Connection")
	})
}

func TestDiscovery(t *testing.T) { vnet.Test(t, testDiscovery) }

func testDiscovery(t *testing.T) {
	t.Run("spec 07 #81 one configured side suffices and gossip finds a third cluster", func(t *testing.T) {
		c := network(t, nil)
		a := startCluster(c, "A", 2, settings{})
		b := startCluster(c, "B", 1, settings{}, a[0])
		startCluster(c, "C", 1, settings{}, a[1])
		c.AwaitSuperCluster()
		for _, conn := range b[0].Gateways().Connections(false) {
			if conn.Configured != (conn.Outbound && conn.Cluster == "A") {
				t.Errorf("%+v", conn)
			}
		}
	})
	t.Run("spec 07 #82 the addresses follow the members of the cluster", func(t *testing.T) {
		r := newRig(t, settings{})
		b, _ := r.inbound("B")
		member := r.route("member", `"gateway_url":"127.0.0.1:1"`)
		has(t, b.ExpectInfo(), "gateway_urls", []string{"127.0.0.1:1", r.GatewayAddr})
		member.Close()
		has(t, b.ExpectInfo(), "gateway_urls", []string{r.GatewayAddr})
	})
	t.Run("a learned address replaces a server that is gone", func(t *testing.T) {
		c := network(t, nil)
		a := startCluster(c, "A", 2, settings{})
		b := startCluster(c, "B", 1, settings{}, a[0])[0]
		eventually(t, "B knows both servers", func() bool {
			return slices.Contains(b.Gateways().Addresses()["A"], a[1].GatewayAddr)
		})
		a[0].Stop()
		c.AwaitSuperCluster()
	})
	t.Run("a learned cluster that is gone is forgotten", func(t *testing.T) {
		c := network(t, nil)
		a := startCluster(c, "A", 1, settings{})[0]
		b := startCluster(c, "B", 1, settings{}, a)[0]
		c.AwaitSuperCluster()
		b.Stop()
		a.Log.Await(`Forgetting the unreachable gateway "B"`)
	})
	t.Run("spec 10 #2 log lines of gateways", func(t *testing.T) {
		c := network(t, nil)
		a := startCluster(c, "A", 1, settings{})[0]
		b := startCluster(c, "B", 1, settings{}, a)[0]
		for _, line := range []string{
			`[INF] Address for gateway "B" is ` + b.GatewayAddr,
			"[INF] Listening for gateways connections on " + b.GatewayAddr,
			`Creating outbound gateway connection to "A"`, `Outbound gateway connection to "A" (` + a.ID() + ") registered",
			"Processing inbound gateway connection", `Inbound gateway connection from "A" (` + a.ID() + ") registered",
		} {
			b.Log.Await(line)
		}
	})
}

func TestBadConfigurationIsRefused(t *testing.T) { vnet.Test(t, testBadConfigurationIsRefused) }

func testBadConfigurationIsRefused(t *testing.T) {
	for want, s := range map[string]settings{
		"gateway has no name":               {Gateway: `name: ""`},
		`gateway name "_" is reserved`:      {Gateway: `name: "_"`},
		"gateway in the list 0 has no name": {Gateways: []string{`{url: "nats://127.0.0.1:1"}`}},
		`gateway "B" has no URL`:            {Gateways: []string{"{name: B}"}},
		`gateway "B" is listed twice`:       {Gateways: slices.Repeat([]string{`{name: B, url: "nats://127.0.0.1:1"}`}, 2)},
		"cluster name conflicts":            {Cluster: "name: other"},
		"needs cert_file and key_file":      {Gateway: "tls { timeout: 1 }"},
		"invalid Gateway.Advertise":         {Gateway: `advertise: "host:port"`},
	} {
		err := testcluster.Start(t, testcluster.Options{}).ReserveCluster("A", 1, s)[0].TryStart()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
