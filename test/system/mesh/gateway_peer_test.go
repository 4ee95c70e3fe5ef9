//go:build integration

package mesh

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

const (
	// plain has no system account, so that a gateway carries only what the test causes. Clients are in the account X.
	plain = "no_system_account: true\nno_auth_user: x\n" +
		"accounts { X { users: [{user: x, password: p}] }, Y { users: [{user: y, password: p}] } }\n"
)

// rig is a server of the cluster A on a manual clock, with outbound connections to hand-driven clusters.
type rig struct {
	*member
	t     *testing.T
	clock *clocktest.Manual
	out   map[string]*wire.Conn // by cluster; no INFO has been sent on them
}

func newRig(t *testing.T, s settings, remotes ...string) *rig {
	t.Helper()
	r := &rig{t: t, clock: clocktest.New(), out: make(map[string]*wire.Conn)}
	listeners := make(map[string]vnet.Listener)
	for _, name := range remotes {
		l := vnet.Listen(t)
		listeners[name] = l
		s.Gateways = append(s.Gateways, fmt.Sprintf(`{name: %s, url: "nats://%s"}`, name, l.Addr()))
	}
	if !strings.Contains(s.Config, "accounts") {
		s.Config += plain
	}
	r.member = testcluster.Start(t, testcluster.Options{Clock: r.clock}).ReserveCluster("A", 1, s)[0]
	r.Start()
	for name, l := range listeners {
		r.out[name] = wire.Accept(t, l)
	}
	return r
}

// gatewayInfo is the INFO of a hand-driven server. Later members override earlier ones.
func gatewayInfo(cluster string, members ...string) string {
	return fmt.Sprintf(`INFO {"server_id":"id%s","server_name":"s%[1]s","gateway":%[1]q,"proto":3,"headers":true,`+
		`"gateway_nrp":true,"gateway_iom":true%s} `+"\r\n", cluster, strings.Join(append([]string{""}, members...), ","))
}

func gatewayConnect(cluster string) string {
	return fmt.Sprintf(`CONNECT {"gateway":%q}`+"\r\n", cluster)
}

// outbound completes the handshake of the connection to a cluster, which then announces interest.
func (r *rig) outbound(cluster string, interest ...string) *wire.Conn {
	r.t.Helper()
	c := r.out[cluster]
	c.Send(gatewayInfo(cluster))
	expectConnect(r.t, c)
	c.ExpectInfo()
	do(c, interest...)
	c.Sync() // follows the PONG that answers the server's first PING
	return c
}

// inbound connects a cluster, and returns the initial interest that it receives.
func (r *rig) inbound(cluster string) (*wire.Conn, []string) {
	r.t.Helper()
	c := wire.Open(r.t, r.GatewayAddr)
	c.Send(gatewayConnect(cluster), gatewayInfo(cluster))
	return c, pending(c)
}

// route connects a hand-driven server of the cluster A.
func (r *rig) route(id string, members ...string) *wire.Conn {
	r.t.Helper()
	c := wire.Open(r.t, r.RouteAddr)
	c.Send(`CONNECT {"cluster":"A"}`+"\r\n", fmt.Sprintf(
		`INFO {"server_id":%q,"server_name":%[1]q,"cluster":"A","host":"127.0.0.1","port":1,"gossip_mode":1%s}`+"\r\n",
		id, strings.Join(append([]string{""}, members...), ",")))
	pending(c)
	return c
}

func (r *rig) client() *wire.Conn {
	r.t.Helper()
	return wire.Ready(r.t, r.Addr, `"headers":true`, `"no_responders":true`)
}

// pending returns the operations that precede the answer to a PING.
func pending(c *wire.Conn) (ops []string) {
	c.Send("PING\r\n")
	for op := c.Next(); op != "PONG\r\n"; op = c.Next() {
		ops = append(ops, op)
	}
	return ops
}

// expectMessages checks that exactly these messages are pending, among any other operations.
func expectMessages(t *testing.T, c *wire.Conn, want ...string) {
	t.Helper()
	var got string
	for _, op := range pending(c) {
		if strings.Contains(op[:5], "MSG") {
			got += op
		}
	}
	if got != strings.Join(want, "") {
		t.Errorf("got %q, want %q", got, want)
	}
}

// startCluster starts the servers of a cluster, each of which lists the given servers' clusters.
func startCluster(c *testcluster.Cluster, name string, n int, s settings, remotes ...*member) []*member {
	for _, remote := range remotes {
		s.Gateways = append(s.Gateways, testcluster.Remote(remote))
	}
	servers := c.ReserveCluster(name, n, s)
	for _, server := range servers {
		server.Start()
	}
	return servers
}
