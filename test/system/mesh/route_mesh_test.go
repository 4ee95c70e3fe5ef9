//go:build integration

package mesh

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/core/mesh/routing"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestPool(t *testing.T) { vnet.Test(t, testPool) }

func testPool(t *testing.T) {
	t.Run("spec 07 #48 accounts are spread by hash", func(t *testing.T) {
		s := lone(t, settings{Config: quiet + "accounts { ACC { users: [{user: a, password: p}] } }"})
		pool := []*wire.Conn{joinRoute(t, s, "P", pooled), joinRoute(t, s, "P", pooled, `"route_pool_idx":1`)}
		do(client(t, s, `"user":"a","pass":"p"`), "SUB a 1\r\n")
		pool[1].Expect("RS+ ACC a\r\n")
		pool[0].Sync()
		if g, sys := routing.PoolIndex("$G", 3), routing.PoolIndex("$SYS", 3); g != 2 || sys != 0 {
			t.Errorf("$G has the index %d, $SYS %d", g, sys)
		}
	})
	t.Run("spec 07 #49 three pooled connections and one for the system account", func(t *testing.T) {
		for _, s := range testcluster.Start(t, testcluster.Options{Servers: 2, Seed: true}).Servers {
			var accounts []string
			for _, route := range s.Router().Routes(false) {
				accounts = append(accounts, route.Account)
				if dials := s.Name == "n2"; route.Solicited != dials || route.Configured != dials {
					t.Errorf("%s: %+v", s.Name, route)
				}
			}
			if !slices.Equal(accounts, []string{"", "", "", "$SYS"}) {
				t.Errorf("%s has routes for %q", s.Name, accounts)
			}
		}
	})
	t.Run("spec 07 #50 the next connection waits for PONG", func(t *testing.T) {
		l, url := listen(t)
		s := lone(t, settings{Config: quiet + "debug: true", Routes: []string{url}})
		for i := range 2 {
			p := wire.Accept(t, l)
			p.ShowPings()
			expectConnect(t, p)
			p.Send(routeInfo(t, "P", pooled))
			has(t, p.ExpectInfo(), "route_pool_idx", []any{nil, 1}[i])
			p.Expect("PING\r\n")
			if p.Sync(); s.Log.Count("Trying to connect") != i+1 {
				t.Fatal("the server dialled before PONG")
			}
			p.Send("PONG\r\n")
		}
	})
	t.Run("spec 07 #51 pool index out of range", func(t *testing.T) {
		offerRoute(t, inA(t, ""), "P", pooled, `"route_pool_idx":7`).
			ExpectFatal("Invalid route pool index: 7 - pool size is 3")
	})
	t.Run("spec 07 #52 unusable dedicated routes", func(t *testing.T) {
		s := inA(t, "accounts: [A]")
		offerRoute(t, s, "P", pooled, `"route_account":"B"`).ExpectFatal(`No route for account "B"`)
		offerRoute(t, s, "P", pooled, `"route_account":"X"`).
			ExpectFatal(`Unable to lookup account "X": account missing`)
		offerRoute(t, s, "P", `"route_account":"A"`).
			ExpectFatal(`Not possible to have a dedicated route for account "A" between those servers`)
	})
	t.Run("spec 07 #53 a dedicated route names no account", func(t *testing.T) {
		s := inA(t, "accounts: [A], pool_size: 1")
		pool, c := joinRoute(t, s, "P", `"route_pool_size":1`), client(t, s)
		p := joinRoute(t, s, "P", pooled, `"route_account":"A"`)
		do(p, "RS+ out q 2\r\n")
		do(c, "SUB in 1\r\n", wire.Pub("out", "x"))
		p.Expect("RS+ in\r\n", "RMSG out | q 1\r\nx\r\n")
		p.Send("RMSG in re 1\r\ny\r\n")
		c.Expect(wire.MsgReply("in", "1", "re", "y"))
		pool.Sync()
	})
	t.Run("spec 07 #54 a peer without a pool gets all accounts", func(t *testing.T) {
		s := lone(t, settings{Config: accountA, Cluster: "accounts: [A]"})
		do(client(t, s), "SUB a 1\r\n")
		do(client(t, s, `"user":"b","pass":"p"`), "SUB b 1\r\n")
		p, got := offerRoute(t, s, "P"), ""
		for p.Send("PING\r\n"); !strings.HasSuffix(got, "PONG\r\n"); {
			got += p.Next()
		}
		for _, want := range []string{"RS+ A a\r\n", "RS+ B b\r\n", "RS+ $SYS $SYS.REQ.SERVER.PING"} {
			if !strings.Contains(got, want) {
				t.Errorf("%q is missing", want)
			}
		}
	})
	t.Run("spec 07 #55 different pool sizes", func(t *testing.T) {
		for sizes, routes := range map[[2]int]int{{3, 5}: 6, {5, 3}: 6, {-1, 3}: 1, {3, -1}: 1} {
			c := testcluster.Start(t, testcluster.Options{})
			a := c.Add(settings{Cluster: fmt.Sprint("pool_size: ", sizes[0])})
			b := c.Add(settings{Cluster: fmt.Sprint("pool_size: ", sizes[1]), Routes: []string{a.RouteURL()}})
			c.AwaitMesh()
			awaitRoutes(t, a, routes)
			expectOrderedFlood(t, a, b, 10, 1)
			expectOrderedFlood(t, b, a, 10, 2)
		}
	})
	t.Run("a reload moves an account to a dedicated route and back", func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{
			Servers: 2, Seed: true,
		})
		a, b := c.Servers[0], c.Servers[1]
		do(client(t, a), "SUB on.a 1\r\n")
		do(client(t, b), "SUB on.b 1\r\n")
		for _, step := range []struct {
			server  *testcluster.Server
			cluster string
			routes  int
		}{{a, `accounts: ["$G"]`, 5}, {b, `accounts: ["$G"]`, 5}, {a, "", 4}, {b, "", 4}} {
			step.server.Settings.Cluster = step.cluster
			step.server.Reload()
			awaitRoutes(t, a, step.routes)
			awaitRoutes(t, b, step.routes)
			a.AwaitInterest("$G", "on.b", 1)
			b.AwaitInterest("$G", "on.a", 1)
		}
	})
	t.Run("servers with different dedicated accounts exchange all interest", func(t *testing.T) {
		for _, lists := range [][3]string{{"", "", "A"}, {"", "A", ""}, {"A", "", ""}, {"", "A", "A"}, {"B", "A", "A, B"}} {
			c := network(t, nil)
			for i, list := range lists {
				s := settings{Config: accountA, Cluster: "accounts: [" + list + "]"}
				if i > 0 {
					s.Routes = []string{c.Servers[0].RouteURL()}
				}
				do(client(t, c.Add(s)), "SUB everywhere 1\r\n")
			}
			c.AwaitMesh()
			for _, s := range c.Servers {
				s.AwaitInterest("A", "everywhere", 2)
			}
		}
	})
}

func TestMesh(t *testing.T) { vnet.Test(t, testMesh) }

func testMesh(t *testing.T) {
	t.Run("spec 07 #56 mutual routes leave one set of connections", func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{
			Servers: 2,
		})
		link := c.Link(c.Servers[0], c.Servers[1])
		link.Cut()
		awaitRoutes(t, c.Servers[0], 0)
		awaitRoutes(t, c.Servers[1], 0)
		created := func(i int) int { return c.Servers[i].Log.Count("Route connection created") }
		before := [2]int{created(0), created(1)}
		link.Stall()
		eventually(t, "both have dialled", func() bool {
			return created(0) >= before[0]+2 && created(1) >= before[1]+2
		})
		link.Heal()
		c.AwaitMesh()
		awaitRoutes(t, c.Servers[0], 4)
		awaitRoutes(t, c.Servers[1], 4)
	})
	t.Run("spec 07 #57 servers find each other through one seed", func(t *testing.T) {
		n := testsize.Pick(6, 20)
		for _, s := range testcluster.Start(t, testcluster.Options{Servers: n, Seed: true}).Servers {
			awaitRoutes(t, s, 4*(n-1))
		}
	})
	t.Run("spec 07 #58 forwarded INFO", func(t *testing.T) {
		s, configured := solicited(t, settings{Config: quiet})
		configured.Send(routeInfo(t, "C"))
		configured.ExpectInfo()
		accepted := joinRoute(t, s, "A")
		port := freeport.Port(t)
		joinRoute(t, s, "N", `"gossip_mode":0,"nonce":"abc"`, `"host":"0.0.0.0"`, fmt.Sprint(`"port":`, port))
		ip := fmt.Sprintf("nats-route://127.0.0.1:%d/", port)
		has(t, configured.ExpectInfo(), "server_id", "N", "ip", ip, "nonce", nil, "gossip_mode", 2)
		has(t, accepted.ExpectInfo(), "server_id", "N", "ip", ip, "nonce", nil, "gossip_mode", 1)
	})
	gossip := func(t *testing.T, id, address string, members ...string) string {
		return routeInfo(t, id, append(members, fmt.Sprintf(`"ip":"nats-route://%s/"`, address))...)
	}
	t.Run("spec 07 #59 a configured address is not dialled for gossip", func(t *testing.T) {
		known, url := listen(t)
		fresh, _ := listen(t)
		s := inA(t, fmt.Sprintf("routes: [%q], authorization {user: u, password: p, timeout: 30}", url))
		wire.Accept(t, known)
		p := wire.Open(t, s.RouteAddr)
		do(p, `CONNECT {"cluster":"C1","user":"u","pass":"p"}`+"\r\n", routeInfo(t, "P"),
			gossip(t, "K", known.Addr().String()), gossip(t, "F", fresh.Addr().String(), `"auth_required":true`))
		has(t, expectConnect(t, wire.Accept(t, fresh)), "user", "u", "pass", "p")
		known.SetDeadline(time.Now().Add(50 * time.Millisecond))
		if conn, err := known.Accept(); err == nil {
			conn.Close()
			t.Error("the configured address was dialled twice")
		}
	})
	t.Run("a server with only a dedicated route is dialled for gossip", func(t *testing.T) {
		const pooled = `"route_pool_size":3`
		s := inA(t, "accounts: [A]")
		half, _ := listen(t)
		joinRoute(t, s, "H", pooled, `"route_account":"A"`)
		do(joinRoute(t, s, "P"), gossip(t, "H", half.Addr().String(), pooled))
		expectConnect(t, wire.Accept(t, half))
	})
	t.Run("a learned server that returns is announced to the others", func(t *testing.T) {
		s := inA(t, "pool_size: -1")
		learned, _ := listen(t)
		other := joinRoute(t, s, "P")
		do(other, gossip(t, "N", learned.Addr().String()))
		answer := func() *wire.Conn {
			c := wire.Accept(t, learned)
			expectConnect(t, c)
			c.Send(routeInfo(t, "N"))
			c.ExpectInfo()
			return c
		}
		first := answer()
		first.Sync()
		other.Sync() // the others have had the same gossip
		first.Close()
		answer()
		has(t, other.ExpectInfo(), "server_id", "N")
	})
	// failing starts a server on a manual clock, and returns a function that waits for its n-th failed dial.
	failing := func(t *testing.T, s settings) (*testcluster.Server, *clocktest.Manual, func(n int)) {
		clock := clocktest.New()
		s.Config = quiet + patient + "debug: true"
		srv := testcluster.Start(t, testcluster.Options{Clock: clock}).Add(s)
		return srv, clock, func(n int) {
			t.Helper()
			eventually(t, fmt.Sprint("attempt ", n, " has failed"), func() bool {
				failed := srv.Log.Count("Error trying to connect to route") >= n
				if !failed {
					vnet.Elapse(clock, 500*time.Millisecond)
				}
				return failed
			})
		}
	}
	t.Run("spec 07 #60 an implicit route tries once", func(t *testing.T) {
		for retries := range 2 {
			s, clock, attempt := failing(t, settings{Cluster: fmt.Sprint("connect_retries: ", retries)})
			do(joinRoute(t, s, "P"), gossip(t, "N", freeport.Addr(t)))
			attempt(retries + 1)
			vnet.Elapse(clock, time.Minute)
			if s.Log.Count("Trying to connect") != retries+1 {
				t.Errorf("%d attempts with %d retries", s.Log.Count("Trying to connect"), retries)
			}
		}
	})
	t.Run("spec 07 #61 an explicit route retries until it is removed", func(t *testing.T) {
		for backoff, least := range map[bool]time.Duration{false: 3 * time.Second, true: 7 * time.Second} {
			s, clock, attempt := failing(t, settings{
				Routes:  []string{"nats://u:secret@" + freeport.Addr(t)},
				Cluster: fmt.Sprint("connect_backoff: ", backoff),
			})
			start := clock.Now()
			if attempt(4); clock.Now().Sub(start) < least || s.Log.Count("[ERR]") != 1 {
				t.Errorf("four attempts took %v and logged %d errors", clock.Now().Sub(start), s.Log.Count("[ERR]"))
			}
			s.Settings.Routes = nil
			s.Reload()
			before := s.Log.Count("Trying to connect")
			vnet.Elapse(clock, time.Minute)
			if s.Log.Count("Trying to connect") > before+1 || s.Log.Count("secret") > 0 {
				t.Error("the removed route is still dialled, or its password was logged")
			}
		}
	})
	t.Run("spec 02 #113 routes are added and removed by reload", func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{})
		a, b := c.Add(settings{}), c.Add(settings{})
		b.Settings.Routes = []string{a.RouteURL()}
		b.Reload()
		c.AwaitMesh()
		b.Settings.Routes = nil
		b.Reload()
		awaitRoutes(t, a, 0)
		b.Log.Await("Router connection closed: Route Removed")
		b.RouteAddr = freeport.Addr(t)
		if err := b.Node().Reload(context.Background()); err == nil || !strings.Contains(err.Error(), "cluster") {
			t.Errorf("reload with another port: %v", err)
		}
	})
	t.Run("observers see servers join and leave", func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Servers: 2, Seed: true})
		events := make(chan string, 10)
		c.Servers[0].Router().Observe(func(s routing.Server, joined bool) { events <- fmt.Sprint(s.Name, " ", joined) })
		c.Servers[1].Stop()
		for _, want := range []string{"n2 true", "n2 false"} {
			if got := natsgo.Await(t, "an event", events); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}

func TestClientURLs(t *testing.T) { vnet.Test(t, testClientURLs) }

func testClientURLs(t *testing.T) {
	// informed returns a client that takes INFO updates.
	informed := func(t *testing.T, s *testcluster.Server) *wire.Conn {
		c := client(t, s, `"protocol":1`)
		c.ExpectInfo()
		return c
	}
	const peerURL = `"connect_urls":["peer:4222"]`
	t.Run("spec 01 #113 connect_urls follows the peers", func(t *testing.T) {
		s := inA(t, "")
		c := informed(t, s)
		has(t, c.Info(), "connect_urls", nil, "cluster", "C1")
		p := joinRoute(t, s, "P", peerURL)
		has(t, p.Info(), "connect_urls", []string{s.Addr})
		has(t, c.ExpectInfo(), "connect_urls", []string{s.Addr, "peer:4222"})
		p.Close()
		has(t, c.ExpectInfo(), "connect_urls", []string{s.Addr})
	})
	t.Run("spec 01 #114 no update before the first PING", func(t *testing.T) {
		s := inA(t, "")
		early, late := wire.Open(t, s.Addr), informed(t, s)
		early.Send(`CONNECT {"protocol":1,"verbose":true}` + "\r\n")
		early.Expect("+OK\r\n")
		joinRoute(t, s, "P", peerURL)
		late.ExpectInfo()
		early.Sync()
		has(t, early.ExpectInfo(), "connect_urls", []string{s.Addr, "peer:4222"})
	})
	t.Run("spec 07 #62 no_advertise hides the client URLs", func(t *testing.T) {
		s := inA(t, "no_advertise: true")
		c := informed(t, s)
		has(t, joinRoute(t, s, "P", peerURL).Info(), "connect_urls", nil)
		c.Sync()
		s.Settings.Cluster = ""
		s.Reload()
		has(t, c.ExpectInfo(), "connect_urls", []string{s.Addr, "peer:4222"})
	})
	t.Run("spec 07 #63 lame duck", func(t *testing.T) {
		cluster := testcluster.Start(t, testcluster.Options{Servers: 2, Seed: true})
		a, b := cluster.Servers[0], cluster.Servers[1]
		for _, s := range cluster.Servers {
			eventually(t, "both URLs are known", func() bool {
				return len(s.Node().Broker().Overview().ConnectURLs) == 2
			})
		}
		staying, leaving := informed(t, a), informed(t, b)
		go b.Node().LameDuck()
		for got := staying.ExpectInfo(); len(got["connect_urls"].([]any)) > 1; {
			got = staying.ExpectInfo()
		}
		got := leaving.ExpectInfo()
		for got["ldm"] == nil {
			got = leaving.ExpectInfo()
		}
		has(t, got, "connect_urls", []string{a.Addr})
	})
	t.Run("the advertised address is sent to other servers", func(t *testing.T) {
		s := lone(t, settings{Config: `client_advertise: "public"`, Cluster: `advertise: "inner:7"`})
		_, port, _ := net.SplitHostPort(s.Addr)
		has(t, wire.Open(t, s.RouteAddr).Info(), "ip", "nats-route://inner:7/",
			"connect_urls", []string{"public:" + port})
	})
}
