package routes

import (
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/wire"
)

const (
	// quiet leaves out the system account, so that a route carries only what the test causes.
	quiet = "no_system_account: true\n"
	// patient keeps timeouts from firing under a fast clock.
	patient = "ping_max: 100000\nwrite_deadline: \"1h\"\nauthorization { timeout: \"1h\" }\n"
	// accountA puts clients without credentials into the account A.
	accountA = "accounts { A { users: [{user: a, password: p}] }, B { users: [{user: b, password: p}] } }\n" +
		"no_auth_user: a\n"

	connect = `CONNECT {"name":"P","cluster":"C1"}` + "\r\n"
	modern  = `"proto":3,"headers":true,"lnoc":true,"lnocu":true,"ln":true`
	pooled  = `"route_pool_size":3`
)

type settings = testcluster.Settings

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

// fast returns an empty cluster whose reconnects take a twentieth of the time.
func fast(t *testing.T) *testcluster.Cluster {
	return testcluster.Start(t, testcluster.Options{Clock: testcluster.Fast(20)})
}

// info is the INFO of a hand-driven server. Nothing listens on its port.
func info(t testing.TB, id string, members ...string) string {
	return fmt.Sprintf(`INFO {"server_id":%q,"server_name":%q,"cluster":"C1","host":"127.0.0.1","port":%d%s} `+"\r\n",
		id, id, freeport.Port(t), strings.Join(append([]string{""}, members...), ","))
}

// offer opens a route to s and sends the handshake. Unless members say otherwise, s does not gossip about it.
func offer(t *testing.T, s *testcluster.Server, id string, members ...string) *wire.Conn {
	t.Helper()
	c := wire.Open(t, s.RouteAddr)
	c.Send(connect, info(t, id, append([]string{`"gossip_mode":1`}, members...)...))
	return c
}

// join opens a route to a server that has no interest to send on it.
func join(t *testing.T, s *testcluster.Server, id string, members ...string) *wire.Conn {
	t.Helper()
	c := offer(t, s, id, members...)
	c.Sync()
	return c
}

// do sends operations and expects nothing in return.
func do(c *wire.Conn, ops ...string) {
	c.Send(ops...)
	c.Sync()
}

func client(t *testing.T, s *testcluster.Server, members ...string) *wire.Conn {
	t.Helper()
	return wire.Ready(t, s.Addr, append(members, `"headers":true`, `"no_responders":true`)...)
}

// listen returns a listener for a hand-driven server, and its URL.
func listen(t *testing.T) (*net.TCPListener, string) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l, "nats://" + l.Addr().String()
}

// expectConnect reads a CONNECT and returns its document.
func expectConnect(t *testing.T, c *wire.Conn) (document map[string]any) {
	t.Helper()
	op := c.Next()
	if text, ok := strings.CutPrefix(op, "CONNECT "); !ok || json.Unmarshal([]byte(text), &document) != nil {
		t.Fatalf("expected CONNECT, got %q", op)
	}
	return document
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

// has checks members of a document. A nil value means that the member is absent.
func has(t *testing.T, document map[string]any, pairs ...any) {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := document[pairs[i].(string)]; fmt.Sprint(got) != fmt.Sprint(pairs[i+1]) {
			t.Errorf("%s is %v, want %v, in %v", pairs[i], got, pairs[i+1], document)
		}
	}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	testcluster.Await(t, func() error {
		if !holds() {
			return fmt.Errorf("timed out waiting until %s", what)
		}
		return nil
	})
}

func awaitRoutes(t *testing.T, s *testcluster.Server, n int) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s has %d routes", s.Name, n), func() bool { return len(s.Router().Routes(false)) == n })
}
