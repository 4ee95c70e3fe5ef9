//go:build integration

package mesh

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestCommonRules(t *testing.T) { vnet.Test(t, testCommonRules) }

func testCommonRules(t *testing.T) {
	t.Run("spec 07 #1 control line limit", func(t *testing.T) {
		s := inA(t, "")
		p := joinRoute(t, s, "P")
		do(p, "RS+ A "+strings.Repeat("x", 65534)+"\r\n")
		p.Send("RS+ A " + strings.Repeat("x", 65535))
		p.ExpectFatal("maximum control line exceeded: the limit is 65536 bytes")
		s.Log.Await("Router connection closed: Maximum Control Line Exceeded - Remote: P")
	})
	t.Run("spec 07 #2 the first line must be CONNECT", func(t *testing.T) {
		s := inA(t, "")
		for _, line := range []string{"PING\r\n", routeInfo(t, "P"), "GET / HTTP/1.1\r\n"} {
			p := wire.Open(t, s.RouteAddr)
			p.Send(line)
			p.ExpectFatal("Authorization Violation")
		}
		s.Log.Await(`expected CONNECT, got "GET / HTTP/1.1\r\n"`)
	})
	t.Run("spec 07 #3 unknown verb", func(t *testing.T) {
		s := inA(t, "")
		other, p := joinRoute(t, s, "O"), joinRoute(t, s, "P")
		do(p, "+OK\r\nA+ A\r\nSUB a 1\r\nPUB a 1\r\nx\r\n")
		p.Send("XYZ\r\n")
		p.ExpectFatal("Unknown Protocol Operation")
		other.Sync()
	})
	t.Run("spec 07 #4 an error closes the route", func(t *testing.T) {
		s := inA(t, "")
		p := joinRoute(t, s, "P")
		p.Send("-ERR 'go away'\r\n")
		p.ExpectClosed()
		s.Log.Await("Route Error 'go away'")
	})
	t.Run("spec 07 #5 unanswered pings", func(t *testing.T) {
		clock := clocktest.New()
		s := testcluster.Start(t, testcluster.Options{Clock: clock}).
			Add(settings{Config: quiet + patient, Cluster: `ping_interval: "10s", ping_max: 2`})
		p := joinRoute(t, s, "P")
		p.ShowPings()
		vnet.Elapse(clock, 15*time.Second)
		p.Expect("PING\r\n", "PING\r\n")
		vnet.Elapse(clock, 6500*time.Millisecond)
		p.ExpectFatal("Stale Connection")
	})
	t.Run("spec 07 #6 pings are at most 30 s apart under traffic", func(t *testing.T) {
		clock := clocktest.New()
		s := testcluster.Start(t, testcluster.Options{Clock: clock}).Add(settings{Config: quiet + patient})
		p := joinRoute(t, s, "P")
		p.ShowPings()
		for range 3 {
			do(p, "RMSG $G a 0\r\n\r\n")
			vnet.Elapse(clock, 30*time.Second+100*time.Millisecond)
			p.Expect("PING\r\n")
			p.Send("PONG\r\nPING\r\n")
			for p.Next() != "PONG\r\n" { // the first interval holds the early PING too
			}
		}
	})
	t.Run("spec 07 #7 unknown keys and trailing spaces", func(t *testing.T) {
		s := inA(t, "")
		p := wire.Open(t, s.RouteAddr)
		do(p, `CONNECT {"cluster":"C1","novel":[1]}`+" \r\n", routeInfo(t, "P", `"novel":{"a":1}`))
		awaitRoutes(t, s, 1)
	})
	t.Run("spec 07 #8 name hash", func(t *testing.T) {
		if a, b := broker.ShortHash("n1"), broker.ShortHash("G1")[:6]; a != "fjFyEjc1" || b != "zvIETV" {
			t.Errorf("got %s and %s", a, b)
		}
	})
	t.Run("spec 07 #9 a minimal and a current peer", func(t *testing.T) {
		s := inA(t, "")
		for id, members := range map[string][]string{"old": nil, "new": {modern}} {
			p, c := joinRoute(t, s, id, members...), client(t, s)
			do(p, "RS+ A out\r\n")
			do(c, "SUB in 1\r\n", wire.Pub("out", "x"))
			p.Expect("RS+ A in\r\n", "RMSG A out 1\r\nx\r\n")
			p.Send("RMSG A in 1\r\ny\r\n")
			c.Expect(wire.Msg("in", "1", "y"))
			c.Close()
			p.Expect("RS- A in\r\n")
		}
	})
}

func TestBadInputClosesOnlyItsRoute(t *testing.T) { vnet.Test(t, testBadInputClosesOnlyItsRoute) }

func testBadInputClosesOnlyItsRoute(t *testing.T) {
	s := inA(t, "")
	good, hugePool := joinRoute(t, s, "G"), routeInfo(t, "P", `"route_pool_size":1000000000`)
	for input, want := range map[string]string{
		"CONNECT {\r\n":                         "invalid CONNECT: unexpected end of JSON input",
		routeConnect + "INFO {}\r\n":            "invalid INFO: server_id is missing",
		routeConnect + "RS+ A a\r\n":            "interest or message received before INFO",
		routeConnect + "RMSG A a 999999999\r\n": "Maximum Payload Violation",
		routeConnect + hugePool:                 "Route pool size 1000000000 exceeds the maximum of 1024",
	} {
		p := wire.Open(t, s.RouteAddr)
		p.Send(input)
		p.ExpectFatal(want)
	}
	do(good, "RS+ A a..b\r\n")
	s.Log.Await(`Ignoring interest in the invalid subject "a..b"`)
}

func TestRouteHandshake(t *testing.T) { vnet.Test(t, testRouteHandshake) }

func testRouteHandshake(t *testing.T) {
	refused := func(t *testing.T, s *testcluster.Server, document, text string) {
		t.Helper()
		p := wire.Open(t, s.RouteAddr)
		p.Send("CONNECT " + document + "\r\n")
		p.ExpectFatal(text)
	}
	t.Run("spec 07 #17 the solicitor starts with CONNECT", func(t *testing.T) {
		l, _ := listen(t)
		s := lone(t, settings{Routes: []string{"nats://u:secret@" + l.Addr().String()}, Config: "trace: true"})
		has(t, expectConnect(t, wire.Accept(t, l)), "name", s.ID(), "cluster", "C1", "user", "u", "pass", "secret")
		if s.Log.Await("->> [CONNECT"); s.Log.Count("secret") > 0 {
			t.Error("the log shows the password")
		}
	})
	t.Run("spec 07 #18 the solicitor's INFO follows the acceptor's", func(t *testing.T) {
		s, p := solicited(t, settings{Config: quiet})
		p.Sync()
		p.Send(routeInfo(t, "P", pooled))
		has(t, p.ExpectInfo(), "server_id", s.ID(), "route_pool_size", 3, "route_pool_idx", nil, "proto", 3)
	})
	t.Run("spec 07 #19 interest follows the peer's INFO", func(t *testing.T) {
		s := inA(t, "")
		do(client(t, s), "SUB foo 1\r\n")
		p := wire.Open(t, s.RouteAddr)
		do(p, routeConnect)
		p.Send(routeInfo(t, "P"))
		p.Expect("RS+ A foo\r\n")
	})
	t.Run("spec 07 #20 a client on the route port", func(t *testing.T) {
		refused(t, inA(t, ""), `{"lang":"go"}`, "attempted to connect to route port")
	})
	t.Run("spec 07 #21 a gateway on the route port", func(t *testing.T) {
		refused(t, inA(t, ""), `{"gateway":"G"}`, `Rejecting connection from gateway "G" on the Route port`)
	})
	t.Run("spec 07 #22 wrong cluster name", func(t *testing.T) {
		s := inA(t, "")
		refused(t, s, `{"cluster":"CX"}`, `Rejecting connection, cluster name "CX" does not match "C1"`)
		s.Log.Await(`cluster name "CX" does not match "C1"`)
	})
	t.Run("spec 07 #23 the reserved cluster name", func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{})
		bad := c.Reserve()
		bad.Settings.Cluster = "name: _"
		if err := bad.TryStart(); err == nil || !strings.Contains(err.Error(), "cluster name is reserved") {
			t.Errorf("start: %v", err)
		}
		s := c.Add(settings{Config: quiet})
		refused(t, s, `{"cluster":"_"}`, `Rejecting connection, cluster name "_" is reserved`)
		offerRoute(t, s, "P", `"cluster":"_"`).ExpectClosed()
	})
	t.Run("spec 07 #24 route authorization", func(t *testing.T) {
		wire.Open(t, inA(t, "authorization {user: u, password: p, timeout: 0.01}").RouteAddr).
			ExpectFatal("Authentication Timeout")
		hash, _ := bcrypt.GenerateFromPassword([]byte("right"), bcrypt.MinCost)
		for _, stored := range []string{"right", string(hash)} {
			s := inA(t, fmt.Sprintf("authorization {user: u, password: %q, timeout: 30}", stored))
			refused(t, s, `{"cluster":"C1","user":"u","pass":"wrong"}`, "Authorization Violation")
			refused(t, s, `{"cluster":"C1","user":"v","pass":"right"}`, "Authorization Violation")
			s.Log.Await(`authentication error - User "u"`)
			p := wire.Open(t, s.RouteAddr)
			do(p, `CONNECT {"cluster":"C1","user":"u","pass":"right"}`+"\r\n", routeInfo(t, "P"))
			s.Settings.Cluster = "authorization {user: u, password: other}"
			s.Reload()
			p.ExpectFatal("Authorization Violation")
		}
	})
	t.Run("spec 07 #25 generated names converge", func(t *testing.T) {
		c := network(t, nil)
		dynamic := settings{DynamicName: true}
		largest := ""
		for range 3 {
			name, _ := c.Add(dynamic).Router().Name()
			largest = max(largest, name)
		}
		agree := func(want string) {
			for _, s := range c.Servers {
				eventually(t, s.Name+" has the name "+want, func() bool {
					return wire.Open(t, s.Addr).Info()["cluster"] == want
				})
			}
			c.AwaitMesh()
		}
		for _, s := range c.Servers[1:] {
			s.Settings.Routes = []string{c.Servers[0].RouteURL()}
			s.Reload()
		}
		agree(largest)
		c.Add(settings{Cluster: `name: "0"`, Routes: []string{c.Servers[0].RouteURL()}})
		agree("0")
	})
	t.Run("spec 07 #26 a route to itself is given up", func(t *testing.T) {
		s := network(t, nil).Reserve()
		s.Settings = settings{Config: "debug: true", Routes: []string{s.RouteURL()}}
		s.Start()
		s.Log.Await("Detected route to self")
		if s.Log.Count("Trying to connect") != 1 || s.Log.Count("[ERR]") > 0 || len(s.Router().Servers()) > 0 {
			t.Error("the route to itself had effects")
		}
	})
	t.Run("spec 07 #27 duplicate server name", func(t *testing.T) {
		s := inA(t, "")
		offerRoute(t, s, "P", `"server_name":"n1"`).ExpectClosed()
		s.Log.Await(`Remote server has a duplicate name: "n1"`)
	})
}

func TestTLS(t *testing.T) { vnet.Test(t, testTLS) }

func testTLS(t *testing.T) {
	ca := certstest.NewAuthority(t, "routes")
	block := func(pair *certstest.Pair, more string) string {
		return fmt.Sprintf("tls {%s, ca_file: %q, timeout: 30\n%s}\n", pair.Fields(), ca.Pair().CertFile, more)
	}
	good := ca.Issue(t, certstest.Localhost())
	t.Run("spec 07 #28 TLS comes first and needs a certificate", func(t *testing.T) {
		s := inA(t, block(good, ""))
		p := wire.Dial(t, s.RouteAddr)
		p.Secure(ca.Client(good))
		has(t, p.ExpectInfo(), "tls_required", true, "tls_verify", true)
		plain := wire.Dial(t, s.RouteAddr)
		plain.Send(routeConnect)
		plain.ExpectClosed()
		anonymous := wire.Dial(t, s.RouteAddr)
		anonymous.Shake(ca.Client(nil))
		s.Log.Await("TLS route handshake error: tls: client didn't provide a certificate")
	})
	t.Run("a compressed mesh forms although certificates lack the gossiped addresses", func(t *testing.T) {
		c := network(t, nil)
		named := block(ca.Issue(t, certstest.Leaf{DNS: []string{"localhost"}}), "") + "compression: on"
		seed := strings.Replace(c.Reserve().RouteURL(), "127.0.0.1", "localhost", 1)
		c.Servers[0].Settings = settings{Cluster: named}
		c.Servers[0].Start()
		for range 2 {
			c.Add(settings{Cluster: named, Routes: []string{seed}})
		}
		c.AwaitMesh()
		expectOrderedFlood(t, c.Servers[1], c.Servers[2], 200, 9000)
	})
	other := ca.Issue(t, certstest.Localhost())
	for name, test := range map[string]struct{ acceptor, solicitor, want string }{
		"another authority": {block(good, ""),
			block(certstest.NewAuthority(t, "other").Issue(t, certstest.Localhost()), ""), "TLS route handshake error"},
		"expired":    {block(good, ""), block(ca.Issue(t, certstest.Expired()), ""), "certificate has expired"},
		"not pinned": {block(good, fmt.Sprintf("pinned_certs: [%q]", good.Pin())), block(other, ""), "not pinned"},
		"no TLS":     {block(good, ""), "", "does not look like a TLS handshake"},
		"unknown URL": {block(good, "verify_cert_and_check_known_urls: true"), block(other, ""),
			"authentication error"},
		"no user to map to": {block(good, "verify_and_map: true"), block(other, ""), "authentication error"},
		"other user": {block(good, "verify_and_map: true") + "authorization {user: elsewhere}", block(other, ""),
			"authentication error"},
	} {
		t.Run("refused: "+name, func(t *testing.T) {
			c := testcluster.Start(t, testcluster.Options{})
			a := c.Add(settings{Cluster: test.acceptor})
			c.Add(settings{Cluster: test.solicitor, Routes: []string{a.RouteURL()}})
			a.Log.Await(test.want)
			if routes := a.Router().Routes(false); len(routes) > 0 {
				t.Errorf("routes: %v", routes)
			}
		})
	}
	t.Run("a reload applies pins to routes that are being set up", func(t *testing.T) {
		pinning := func(p *certstest.Pair) string { return block(good, fmt.Sprintf("pinned_certs: [%q]", p.Pin())) }
		s := inA(t, pinning(other))
		beforeTLS := wire.Dial(t, s.RouteAddr)
		beforeInfo := wire.Dial(t, s.RouteAddr)
		beforeInfo.Secure(ca.Client(other))
		beforeInfo.ExpectInfo()
		s.Settings.Cluster = strings.Replace(s.Settings.Cluster, other.Pin(), good.Pin(), 1)
		s.Reload()
		beforeInfo.ExpectBroken()
		beforeTLS.ExpectRefusal(ca.Client(other))
	})
	t.Run("the certificate names the user", func(t *testing.T) {
		mapped := block(good, "verify_and_map: true") + "authorization {user: localhost, timeout: 30}"
		testcluster.Start(t, testcluster.Options{Servers: 2, Seed: true, Cluster: mapped})
	})
}

func TestUnusableRouteOptionsAreRefused(t *testing.T) {
	vnet.Test(t, testUnusableRouteOptionsAreRefused)
}

func testUnusableRouteOptionsAreRefused(t *testing.T) {
	refuses := func(t *testing.T, s settings, want string) {
		t.Helper()
		srv := testcluster.Start(t, testcluster.Options{}).Reserve()
		srv.Settings = s
		if err := srv.TryStart(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", s, err, want)
		}
	}
	refuses(t, settings{Config: "jetstream {}", DynamicName: true}, "jetstream cluster requires `cluster.name` to be set")
	refuses(t, settings{Cluster: "pool_size: -1, accounts: [A]"}, "pool_size cannot be negative")
	refuses(t, settings{Cluster: "accounts: [A, A]"}, `found duplicate account name "A"`)
	refuses(t, settings{Cluster: `advertise: "a:b"`}, "invalid Cluster.Advertise value of a:b")
	refuses(t, settings{Routes: []string{"localhost:6222"}}, "has no host")
	t.Run("spec 02 #79 compression modes", func(t *testing.T) {
		refuses(t, settings{Cluster: "compression: zip"}, `unsupported compression mode "zip"`)
		refuses(t, settings{Cluster: `compression {mode: auto, rtt_thresholds: ["9ms", "1ms"]}`}, "ascending order")
		for written, want := range map[string]string{"on": "s2_fast", "Better": "s2_better", "disabled": "off"} {
			has(t, wire.Open(t, inA(t, "compression: "+written).RouteAddr).Info(), "compression", want)
		}
	})
}
