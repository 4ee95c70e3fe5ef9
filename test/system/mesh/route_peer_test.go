//go:build integration

package mesh

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

const (
	// accountA puts clients without credentials into the account A.
	accountA = "accounts { A { users: [{user: a, password: p}] }, B { users: [{user: b, password: p}] } }\n" +
		"no_auth_user: a\n"

	routeConnect = `CONNECT {"name":"P","cluster":"C1"}` + "\r\n"
	modern       = `"proto":3,"headers":true,"lnoc":true,"lnocu":true,"ln":true`
	pooled       = `"route_pool_size":3`
)

// lone starts a clustered server that has no peer yet.
func lone(t *testing.T, s settings) *testcluster.Server {
	t.Helper()
	return testcluster.Start(t, testcluster.Options{}).Add(s)
}

// inA starts a lone server whose clients are in the account A.
func inA(t *testing.T, cluster string) *testcluster.Server {
	t.Helper()
	return lone(t, settings{Config: quiet + accountA, Cluster: cluster})
}

// routeInfo is the INFO of a hand-driven server. Nothing listens on its port.
func routeInfo(t testing.TB, id string, members ...string) string {
	return fmt.Sprintf(`INFO {"server_id":%q,"server_name":%q,"cluster":"C1","host":"127.0.0.1","port":%d%s} `+"\r\n",
		id, id, freeport.Port(t), strings.Join(append([]string{""}, members...), ","))
}

// offerRoute opens a route to s and sends the handshake. Unless members say otherwise, s does not gossip about it.
func offerRoute(t *testing.T, s *testcluster.Server, id string, members ...string) *wire.Conn {
	t.Helper()
	c := wire.Open(t, s.RouteAddr)
	c.Send(routeConnect, routeInfo(t, id, append([]string{`"gossip_mode":1`}, members...)...))
	return c
}

// joinRoute opens a route to a server that has no interest to send on it.
func joinRoute(t *testing.T, s *testcluster.Server, id string, members ...string) *wire.Conn {
	t.Helper()
	c := offerRoute(t, s, id, members...)
	c.Sync()
	return c
}

func client(t *testing.T, s *testcluster.Server, members ...string) *wire.Conn {
	t.Helper()
	return wire.Ready(t, s.Addr, append(members, `"headers":true`, `"no_responders":true`)...)
}

// listen returns a listener for a hand-driven server, and its URL.
func listen(t *testing.T) (vnet.Listener, string) {
	t.Helper()
	l := vnet.Listen(t)
	return l, "nats://" + l.Addr().String()
}

// solicited starts a server with a route to a hand-driven one, and returns the connection after its CONNECT.
func solicited(t *testing.T, s settings) (*testcluster.Server, *wire.Conn) {
	t.Helper()
	l, url := listen(t)
	s.Routes = []string{url}
	srv := lone(t, s)
	c := wire.Accept(t, l)
	expectConnect(t, c)
	return srv, c
}

func awaitRoutes(t *testing.T, s *testcluster.Server, n int) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s has %d routes", s.Name, n), func() bool { return len(s.Router().Routes(false)) == n })
}
