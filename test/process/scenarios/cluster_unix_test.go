//go:build integration && unix

package scenarios

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/howto"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/web"
)

// member is a running server of a cluster.
type member struct {
	*server.Server
	t    *testing.T
	site *web.Site
}

func memberOf(t *testing.T, s *server.Server) *member { return &member{s, t, web.Of(s, t)} }

func (m *member) id() string { return m.site.Object("/varz")["server_id"].(string) }

// awaitMesh waits until each member has its four connections to each other one.
func awaitMesh(t *testing.T, members ...*member) {
	t.Helper()
	for _, m := range members {
		m.awaitPeers(int64(len(members) - 1))
	}
}

func (m *member) awaitPeers(peers int64) {
	m.t.Helper()
	poll.Until(m.t, func() error {
		v := m.site.Object("/varz")
		if web.Number(m.t, v, "remotes") != peers || web.Number(m.t, v, "routes") != 4*peers {
			return fmt.Errorf("%v routes to %v servers:\n%s", v["routes"], v["remotes"], m.Stderr())
		}
		return nil
	})
}

// awaitInterest waits until n other servers have told the member of a subscription.
func (m *member) awaitInterest(subject string, n int) {
	m.t.Helper()
	poll.Until(m.t, func() error {
		if got := strings.Count(m.site.Get("/routez?subs=1").Body, strconv.Quote(subject)); got != n {
			return fmt.Errorf("%d servers subscribe to %s, want %d", got, subject, n)
		}
		return nil
	})
}

// expectAllPairs has each member publish twice, and expects every subscriber to get each message once.
func expectAllPairs(t *testing.T, subject string, members ...*member) {
	t.Helper()
	var subs []*nats.Subscription
	var conns []*nats.Conn
	for _, m := range members {
		nc := natsgo.Connect(t, m.URL(""), nats.NoReconnect())
		conns, subs = append(conns, nc), append(subs, natsgo.Subscribe(t, nc, subject))
	}
	for i, m := range slices.Concat(members, members) {
		m.awaitInterest(subject, len(members)-1)
		natsgo.Publish(t, conns[i%len(members)], subject, strconv.Itoa(i))
		for _, sub := range subs {
			natsgo.Expect(t, sub, subject, strconv.Itoa(i))
		}
	}
}

func TestClusterFromSeed(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 15 a cluster grown from a seed server", func(t *testing.T) {
		d := howto.Follow(t, 15).Dir(t)
		seed := memberOf(t, d.Start("seed.conf"))
		waitForLines(t, seed.Server, []string{
			`\[INF\] Listening for route connections on ` + d.Addr("4248"), `\[INF\] Server is ready`})
		second := memberOf(t, d.Start("-p 5222"))
		for _, line := range [][2]string{
			{"DBG", "Trying to connect to route on " + d.Addr("4248")}, {"INF", "Route connection created"},
			{"DBG", "Route connect msg sent"}, {"DBG", fmt.Sprintf("Registering remote route %q", seed.id())},
			{"DBG", "Sent local subscriptions to route"},
		} {
			second.WaitForAt(line[0], line[1])
		}
		awaitMesh(t, seed, second)
		seed.WaitForAt("DBG", fmt.Sprintf("Registering remote route %q", second.id()))
		hides(t, seed.Server, "Route connect msg sent")

		third := memberOf(t, d.Start("-p 6222"))
		awaitMesh(t, seed, second, third)
		expectAllPairs(t, "hello", seed, second, third)
		received := d.Background("trellis sub")
		third.awaitInterest("greeting", 1)
		d.Run("trellis pub")
		received()

		bystander := natsgo.Connect(t, second.URL(""), nats.NoReconnect())
		third.Kill()
		awaitMesh(t, seed, second)
		second.WaitForAt("INF", "Router connection closed: ")
		third = memberOf(t, d.Start("-p 6222"))
		awaitMesh(t, seed, second, third)
		natsgo.Flush(t, bystander)
		name := func(m *member) any { return m.site.Object("/varz")["cluster"].(web.Object)["name"] }
		if name(seed) == nil || name(seed) != name(second) || name(seed) != name(third) {
			t.Errorf("cluster names %v, %v and %v", name(seed), name(second), name(third))
		}
		d.Fails("-p 7222")
	})
}

// numberedStream publishes increasing numbers through one client and checks them in another, while servers restart.
type numberedStream struct {
	t  *testing.T
	mu sync.Mutex
	// last is the latest number by the server through which it was published.
	last     map[string]int
	received int
}

func startNumberedStream(t *testing.T, publisher, subscriber *nats.Conn) *numberedStream {
	s := &numberedStream{t: t, last: make(map[string]int)}
	_, err := subscriber.Subscribe("numbers", func(m *nats.Msg) {
		s.mu.Lock()
		defer s.mu.Unlock()
		n, _ := strconv.Atoi(string(m.Data))
		if via := m.Header.Get("Via"); n <= s.last[via] {
			t.Errorf("%d arrived after %d", n, s.last[via])
		} else {
			s.last[via] = n
		}
		s.received++
	})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for n := 1; t.Context().Err() == nil; n++ {
			<-tick.C
			via := nats.Header{"Via": {publisher.ConnectedServerId()}}
			// A message may be lost during a reconnect.
			_ = publisher.PublishMsg(&nats.Msg{Subject: "numbers", Header: via, Data: []byte(strconv.Itoa(n))})
		}
	})
	return s
}

// awaitFlow waits for further messages.
func (s *numberedStream) awaitFlow() {
	s.t.Helper()
	count := func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.received
	}
	want := count() + 5
	poll.Until(s.t, func() error {
		if count() < want {
			return fmt.Errorf("messages stopped after %d", count())
		}
		return nil
	})
}

func TestRollingUpgrade(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	t.Run("spec 10 scenario 16 rolling upgrade with a temporary third server", func(t *testing.T) {
		doc := howto.Follow(t, 16)
		for _, signal := range []string{"quit", "ldm"} {
			trial(func(t *testing.T, d *howto.Dir) { rollingUpgrade(t, d, signal) }).with(t, signal, doc, nil)
		}
	})
}

func rollingUpgrade(t *testing.T, d *howto.Dir, signal string) {
	a, b, temporary := new(member), new(member), new(member)
	names := map[*member]string{a: "a", b: "b", temporary: "temporary"}
	var clients []*nats.Conn
	connect := func(m *member) *nats.Conn {
		nc := natsgo.Connect(t, m.URL(""), nats.MaxReconnects(-1), nats.ReconnectWait(10*time.Millisecond),
			nats.LameDuckModeHandler(func(nc *nats.Conn) { _ = nc.ForceReconnect() }))
		clients = append(clients, nc)
		return nc
	}
	start := func(m *member) { *m = *memberOf(t, d.Start("-P "+names[m]+".pid")) }
	start(a)
	a.WaitForAt("ERR", "Error trying to connect to route (attempt 1): dial tcp "+d.Addr("6333"))
	start(b)
	start(temporary)
	awaitMesh(t, a, b, temporary)
	for range 20 {
		connect(a)
	}
	stream := startNumberedStream(t, connect(b), connect(a))
	for _, m := range []*member{a, b, temporary} {
		poll.Until(t, func() error {
			for _, nc := range clients {
				if !nc.IsConnected() || len(nc.Servers()) != 3 {
					return fmt.Errorf("a client is %v and knows %v", nc.Status(), nc.Servers())
				}
			}
			return nil
		})
		stream.awaitFlow()
		d.Env = []string{"SERVER=" + names[m]}
		if d.Run("--signal " + signal); m.Wait() != 0 {
			t.Errorf("unclean exit:\n%s", m.Stderr())
		}
		if m != temporary {
			start(m)
			awaitMesh(t, a, b, temporary)
		}
	}
	awaitMesh(t, a, b)
	stream.awaitFlow()
	poll.Until(t, func() error {
		n := web.Number(t, a.site.Object("/varz"), "connections") + web.Number(t, b.site.Object("/varz"), "connections")
		if n != int64(len(clients)) {
			return fmt.Errorf("%d of %d clients are connected", n, len(clients))
		}
		return nil
	})
}

func TestClusterFromFiles(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 17 three files and protected routes", func(t *testing.T) {
		const password = "T0pS3cr3t"
		d := howto.Follow(t, 17).Dir(t)
		a, b, c := memberOf(t, d.Start("a.conf")), memberOf(t, d.Start("b.toml")), memberOf(t, d.Start("c.conf"))
		awaitMesh(t, a, b, c)
		expectAllPairs(t, "hello", a, b, c)
		waitForLines(t, c.Server, []string{`\[TRC\] .* - rid:\d+ - .*->> \[RMSG \$G hello 1\]`})
		waitForLines(t, a.Server, []string{
			`\[TRC\] .* - rid:\d+ - .*<<- \[RMSG \$G hello 1\]`, `\[TRC\] .* - cid:\d+ - .*->> \[MSG hello 1 1\]`})

		invited, stranger := memberOf(t, d.Start("-p 4555")), memberOf(t, d.Start("-p 4666"))
		stranger.WaitForAt("ERR", notAuthorized)
		awaitMesh(t, a, b, c, invited)
		awaitMesh(t, stranger)
		for _, m := range []*member{a, b, c, invited} {
			hides(t, m.Server, password)
			for _, page := range []string{"/varz", "/routez", "/debug/vars"} {
				if strings.Contains(m.site.Get(page).Body, password) {
					t.Errorf("%s shows the password", page)
				}
			}
		}
	})
}

func TestRoutesOverTLS(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 18 routes over TLS", func(t *testing.T) {
		doc, ca := howto.Follow(t, 18), certstest.NewAuthority(t, "cluster")
		for name, wrong := range map[string]*certstest.Pair{
			"another authority": certstest.NewAuthority(t, "other").Issue(t, certstest.Localhost()),
			"expired":           ca.Issue(t, certstest.Expired()),
			"no TLS":            nil,
		} {
			trial(func(t *testing.T, d *howto.Dir) { routeRefused(t, d, ca, wrong) }).with(t, name, doc, nil)
		}
		d := doc.Dir(t)
		install(t, d, "a", ca.Issue(t, certstest.Localhost()), ca)
		install(t, d, "b", ca.Issue(t, certstest.Localhost()), ca)
		a, b := memberOf(t, d.Start("a.conf")), memberOf(t, d.Start("b.conf"))
		awaitMesh(t, a, b)
		expectAllPairs(t, "hello", a, b)
		if c := a.site.Object("/varz")["cluster"].(web.Object); c["tls_required"] != true || c["tls_verify"] != true {
			t.Errorf("/varz has the cluster %v", c)
		}
	})
}

// routeRefused starts the second server with a wrong certificate, or without TLS if that is nil.
func routeRefused(t *testing.T, d *howto.Dir, ca *certstest.Authority, wrong *certstest.Pair) {
	install(t, d, "a", ca.Issue(t, certstest.Localhost()), ca)
	a := memberOf(t, d.Start("a.conf"))
	o := d.Server("b.conf", d.Replace("tls {", "# tls {"))
	if wrong != nil {
		install(t, d, "b", wrong, ca)
		o = d.Server("b.conf")
	}
	b := memberOf(t, server.Start(t, o))
	poll.Until(t, func() error {
		if strings.Count(a.Stderr(), "TLS route handshake error: ") < 2 {
			return fmt.Errorf("no repeated handshake error:\n%s", a.Stderr())
		}
		return nil
	})
	awaitMesh(t, a)
	awaitMesh(t, b)
}

func startMember(t *testing.T, flags ...string) *member {
	t.Helper()
	return memberOf(t, server.Start(t, server.Options{Args: slices.Concat(web.AnyPort, flags)}))
}

func TestClusterFlags(t *testing.T) {
	t.Parallel()
	const listening = "Listening for route connections on "
	a := startMember(t, "--cluster", "nats://127.0.0.1:-1", "--cluster_name", "east")
	routeA, routeB := strings.TrimPrefix(a.WaitFor(listening).Text, listening), freeport.Addr(t)
	t.Run("spec 02 #51 routes on a random port", func(t *testing.T) {
		if port, err := strconv.Atoi(strings.TrimPrefix(routeA, "127.0.0.1:")); err != nil || port <= 0 {
			t.Errorf("listening on %s", routeA)
		}
	})
	t.Run("spec 02 #49 cluster flags and their aliases", func(t *testing.T) {
		b := startMember(t,
			"--cluster_listen", "nats://"+routeB, "--cluster_advertise", routeB, "--cluster_name", "east",
			"--routes", "nats://"+routeA, "--no_advertise", "--connect_retries", "2",
		)
		awaitMesh(t, a, b)
		if urls := natsgo.Connect(t, b.URL("")).DiscoveredServers(); len(urls) > 0 {
			t.Errorf("advertised %v", urls)
		}
	})
}

func TestCompleteSampleJoinsCluster(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 6 the sample file accepts a route", func(t *testing.T) {
		d := howto.Read(t, 6).Dir(t)
		server.Launch(t, d.Server("logs to broker.log", d.Replace("timeout: 0.5", "timeout: 30"))).Ready("broker.log")
		route := "nats-route://route_user:T0pS3cr3tT00!@localhost:" + d.Port("4244")
		startMember(t, "--cluster", "nats://"+freeport.Addr(t), "--routes", route).awaitPeers(1)
	})
}
