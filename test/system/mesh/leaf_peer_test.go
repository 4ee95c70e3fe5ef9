//go:build integration

package mesh

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

const (
	users = `authorization { timeout: "1h" }
accounts {
  A { users: [{user: a, password: p}
    {user: few, password: p, permissions: {publish: "up.>", subscribe: {allow: "down.>", deny: down.secret}}}
    {user: app, password: p, allowed_connection_types: [STANDARD]}] }
  B { users: [{user: b, password: p}], limits { max_leafnodes: 1 } }
}
`
	hubInfo = `INFO {"server_id":"H","server_name":"H","client_id":7,"info_on_connect":true,"headers":true%s} ` + "\r\n"
)

// leafBlock returns a leafnodes block. address may be empty.
func leafBlock(address, options string, remotes ...string) string {
	if !strings.Contains(options, "authorization") {
		options += "\nauthorization { timeout: \"1h\" }"
	}
	if address != "" {
		options += fmt.Sprintf("\nlisten: %q", address)
	}
	return fmt.Sprintf("\nleafnodes { reconnect: \"20ms\"\n%s\nremotes: [%s] }\n", options, strings.Join(remotes, ","))
}

// remote returns an entry of remotes. address may begin with "user:password@".
func remote(address, options string) string {
	return fmt.Sprintf("{ url: \"nats://%s\", first_info_timeout: \"30s\", dial_timeout: \"30s\"\n%s }", address,
		options)
}

// addHub starts a single server that accepts leaf nodes.
func addHub(c *testcluster.Cluster, config, options string) (s *member, address string) {
	s = c.Reserve()
	address = s.ReserveLeafAddr()
	s.Settings = settings{Standalone: true, Config: config + leafBlock(address, options)}
	s.Start()
	return s, address
}

func addSpoke(c *testcluster.Cluster, config string, remotes ...string) *member {
	return c.Add(settings{Standalone: true, Config: config + leafBlock("", "", remotes...)})
}

// offerLeaf opens a hand-driven leaf node connection and sends CONNECT.
func offerLeaf(t *testing.T, address string, members ...string) *wire.Conn {
	t.Helper()
	c := wire.Open(t, address)
	c.Send(connectLine(members...))
	return c
}

func connectLine(members ...string) string {
	return "CONNECT {" + strings.Join(append([]string{`"headers":true,"future":1`}, members...), ",") + "}\r\n"
}

// joinLeaf is offer for a hub whose only interest is its loop subject.
func joinLeaf(t *testing.T, address string, members ...string) *wire.Conn {
	t.Helper()
	c := offerLeaf(t, address, members...)
	c.ExpectInfo()
	loopSubject(t, c)
	return c
}

func loopSubject(t *testing.T, c *wire.Conn) string {
	t.Helper()
	op := c.Next()
	if !strings.HasPrefix(op, "LS+ $LDS.") {
		t.Fatalf("expected the loop subject, got %q", op)
	}
	return strings.Fields(op)[1]
}

// dialled starts a spoke with a hand-driven hub, and returns the connection before any byte.
func dialled(t *testing.T, c *testcluster.Cluster, options string) (*member, *wire.Conn, vnet.Listener) {
	t.Helper()
	l := vnet.Listen(t)
	s := addSpoke(c, quiet, remote(l.Addr().String(), options))
	return s, wire.Accept(t, l), l
}

// greet plays the hub up to CONNECT, and returns its document.
func greet(t *testing.T, c *wire.Conn, members string) (connect object) {
	t.Helper()
	c.Send(fmt.Sprintf(hubInfo, members))
	op := c.Next()
	if text, ok := strings.CutPrefix(op, "CONNECT "); !ok || json.Unmarshal([]byte(text), &connect) != nil {
		t.Fatalf("expected CONNECT, got %q", op)
	}
	return connect
}

func leafClient(t *testing.T, s *member, members ...string) *wire.Conn {
	t.Helper()
	return wire.Ready(t, s.Addr, append(members, `"headers":true`)...)
}

func login(user string) string { return fmt.Sprintf(`"user":%q,"pass":"p"`, user) }

// expectFlow waits for the interest of one connection to reach another server, and sends a message from there.
func expectFlow(t *testing.T, from *member, publisher, subscriber *nats.Conn, subject string) {
	t.Helper()
	sub := natsgo.Subscribe(t, subscriber, subject)
	from.AwaitLeafInterest(subject, 1)
	natsgo.Publish(t, publisher, subject, "hello")
	natsgo.Expect(t, sub, subject, "hello")
}
