//go:build unix

package scenarios

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/freeport"
	"github.com/trellismq/trellis/test/natsgo"
	"github.com/trellismq/trellis/test/server"
	"github.com/trellismq/trellis/test/testcluster"
	"github.com/trellismq/trellis/test/web"
)

// member is a server process that keeps its ports across restarts.
type member struct {
	*server.Server
	t             *testing.T
	listen, route string
	options       server.Options
	site          *web.Site
}

func newMember(t *testing.T) *member {
	return &member{t: t, listen: freeport.Addr(t), route: freeport.Addr(t)}
}

func (m *member) start(o server.Options) {
	m.t.Helper()
	m.options = o
	o.Listen, o.Args = m.listen, append([]string{"-D", "-m", "-1"}, o.Args...)
	m.Server = server.Start(m.t, o)
	m.site = web.Of(m.Server, m.t)
}

// flags are the options of a member that is configured on the command line.
func (m *member) flags(routes ...*member) server.Options {
	var urls []string
	for _, r := range routes {
		urls = append(urls, "nats://"+r.route)
	}
	return server.Options{Args: []string{"-cluster", "nats://" + m.route, "-routes", strings.Join(urls, ",")}}
}

// file is the configuration of a member; block has further cluster options that read the same in both languages.
func (m *member) file(block string, routes ...string) file {
	var quoted []string
	for _, r := range routes {
		quoted = append(quoted, strconv.Quote("nats-route://"+r))
	}
	body := fmt.Sprintf("listen = %q\nroutes = [%s]\n%s\n", m.route, strings.Join(quoted, ", "), block)
	return file{name: "member", conf: "cluster {\n" + body + "}\n", toml: "[cluster]\n" + body}
}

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
	testcluster.Await(m.t, func() error {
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
	testcluster.Await(m.t, func() error {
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
		seed, second, third := newMember(t), newMember(t), newMember(t)
		seed.start(server.Options{Config: seed.file("").conf})
		waitForLines(t, seed.Server, []string{
			`\[INF\] Listening for route connections on ` + seed.route, `\[INF\] Server is ready`})
		second.start(second.flags(seed))
		for _, line := range [][2]string{
			{"DBG", "Trying to connect to route on " + seed.route}, {"INF", "Route connection created"},
			{"DBG", "Route connect msg sent"}, {"DBG", fmt.Sprintf("Registering remote route %q", seed.id())},
			{"DBG", "Sent local subscriptions to route"},
		} {
			second.WaitForAt(line[0], line[1])
		}
		awaitMesh(t, seed, second)
		seed.WaitForAt("DBG", fmt.Sprintf("Registering remote route %q", second.id()))
		hides(t, seed.Server, "Route connect msg sent")

		third.start(third.flags(seed))
		awaitMesh(t, seed, second, third)
		expectAllPairs(t, "hello", seed, second, third)

		bystander := natsgo.Connect(t, second.URL(""), nats.NoReconnect())
		third.Kill()
		awaitMesh(t, seed, second)
		second.WaitForAt("INF", "Router connection closed: ")
		third.start(third.options)
		awaitMesh(t, seed, second, third)
		natsgo.Flush(t, bystander)
		name := func(m *member) any { return m.site.Object("/varz")["cluster"].(web.Object)["name"] }
		if name(seed) == nil || name(seed) != name(second) || name(seed) != name(third) {
			t.Errorf("cluster names %v, %v and %v", name(seed), name(second), name(third))
		}
		fails(t, server.Options{Args: []string{"-routes", "nats://" + seed.route}},
			"solicited routes require cluster capabilities, e.g. --cluster")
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
	testcluster.Await(s.t, func() error {
		if count() < want {
			return fmt.Errorf("messages stopped after %d", count())
		}
		return nil
	})
}

func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 16 rolling upgrade with a temporary third server", func(t *testing.T) {
		for _, signal := range []os.Signal{os.Interrupt, syscall.SIGUSR2} {
			t.Run(signal.String(), func(t *testing.T) {
				t.Parallel()
				rollingUpgrade(t, signal)
			})
		}
	})
}

func rollingUpgrade(t *testing.T, signal os.Signal) {
	a, b, temporary := newMember(t), newMember(t), newMember(t)
	var clients []*nats.Conn
	connect := func(m *member) *nats.Conn {
		nc := natsgo.Connect(t, m.URL(""), nats.MaxReconnects(-1), nats.ReconnectWait(10*time.Millisecond),
			nats.LameDuckModeHandler(func(nc *nats.Conn) { _ = nc.ForceReconnect() }))
		clients = append(clients, nc)
		return nc
	}
	start := func(m *member) {
		o := m.flags(a, b)
		o.Config, o.Args = `lame_duck_grace_period: "500ms"`, append(o.Args, "-cluster_name", "C1")
		m.start(o)
	}
	start(a)
	a.WaitForAt("ERR", "Error trying to connect to route (attempt 1): dial tcp "+b.route)
	start(b)
	start(temporary)
	awaitMesh(t, a, b, temporary)
	for range 20 {
		connect(a)
	}
	stream := startNumberedStream(t, connect(b), connect(a))
	for _, m := range []*member{a, b, temporary} {
		testcluster.Await(t, func() error {
			for _, nc := range clients {
				if !nc.IsConnected() || len(nc.Servers()) != 3 {
					return fmt.Errorf("a client is %v and knows %v", nc.Status(), nc.Servers())
				}
			}
			return nil
		})
		stream.awaitFlow()
		if m.Signal(signal); m.Wait() != 0 {
			t.Errorf("unclean exit:\n%s", m.Stderr())
		}
		if m != temporary {
			start(m)
			awaitMesh(t, a, b, temporary)
		}
	}
	awaitMesh(t, a, b)
	stream.awaitFlow()
	testcluster.Await(t, func() error {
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
		const block = `name = "C1"` + "\n" +
			`authorization = { user = "ruser", password = "` + password + `", timeout = 30 }`
		login := func(m *member) string { return "ruser:" + password + "@" + m.route }
		a, b, c := newMember(t), newMember(t), newMember(t)
		trace := []string{"-V"}
		a.start(server.Options{Config: a.file(block).conf, Args: trace})
		b.start(server.Options{Config: b.file(block, login(a), login(c)).toml, File: "b.toml"})
		c.start(server.Options{Config: c.file(block, login(a), login(b)).conf, Args: trace})
		awaitMesh(t, a, b, c)
		expectAllPairs(t, "hello", a, b, c)
		waitForLines(t, c.Server, []string{`\[TRC\] .* - rid:\d+ - .*->> \[RMSG \$G hello 1\]`})
		waitForLines(t, a.Server, []string{
			`\[TRC\] .* - rid:\d+ - .*<<- \[RMSG \$G hello 1\]`, `\[TRC\] .* - cid:\d+ - .*->> \[MSG hello 1 1\]`})

		invited, stranger := newMember(t), newMember(t)
		invited.start(server.Options{Args: []string{
			"--cluster", "nats://" + login(invited), "--routes=nats-route://" + login(a), "-DV"}})
		stranger.start(stranger.flags(a))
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
		ca := certstest.NewAuthority(t, "cluster")
		secured := func(pair *certstest.Pair) string {
			return fmt.Sprintf("name: C1\ntls { %s, ca_file: %q, timeout: 30 }", pair.Fields(), ca.File)
		}
		a, b := newMember(t), newMember(t)
		a.start(server.Options{Config: a.file(secured(ca.Issue(t, certstest.Localhost()))).conf})
		b.start(server.Options{Config: b.file(secured(ca.Issue(t, certstest.Localhost())), a.route).conf})
		awaitMesh(t, a, b)
		expectAllPairs(t, "hello", a, b)
		if c := a.site.Object("/varz")["cluster"].(web.Object); c["tls_required"] != true || c["tls_verify"] != true {
			t.Errorf("/varz has the cluster %v", c)
		}
		failures := func() int { return strings.Count(a.Stderr(), "TLS route handshake error: ") }
		for what, block := range map[string]string{
			"another authority": secured(certstest.NewAuthority(t, "other").Issue(t, certstest.Localhost())),
			"expired":           secured(ca.Issue(t, certstest.Expired())),
			"no TLS":            "name: C1",
		} {
			b.Stop()
			before := failures()
			b.start(server.Options{Config: b.file(block, a.route).conf})
			testcluster.Await(t, func() error {
				if failures() < before+2 {
					return fmt.Errorf("%s: no repeated handshake error:\n%s", what, a.Stderr())
				}
				return nil
			})
			awaitMesh(t, a)
			awaitMesh(t, b)
		}
	})
}

func TestClusterFlags(t *testing.T) {
	t.Parallel()
	const listening = "Listening for route connections on "
	a, b := newMember(t), newMember(t)
	a.start(server.Options{Args: []string{"--cluster", "nats://127.0.0.1:-1", "--cluster_name", "east"}})
	a.route = strings.TrimPrefix(a.WaitFor(listening).Text, listening)
	t.Run("spec 02 #51 routes on a random port", func(t *testing.T) {
		if port, err := strconv.Atoi(strings.TrimPrefix(a.route, "127.0.0.1:")); err != nil || port <= 0 {
			t.Errorf("listening on %s", a.route)
		}
	})
	t.Run("spec 02 #49 cluster flags and their aliases", func(t *testing.T) {
		b.start(server.Options{Args: []string{
			"--cluster_listen", "nats://" + b.route, "--cluster_advertise", b.route, "--cluster_name", "east",
			"--routes", "nats://" + a.route, "--no_advertise", "--connect_retries", "2",
		}})
		awaitMesh(t, a, b)
		if urls := natsgo.Connect(t, b.URL("")).DiscoveredServers(); len(urls) > 0 {
			t.Errorf("advertised %v", urls)
		}
	})
}

func TestCompleteSampleJoinsCluster(t *testing.T) {
	t.Parallel()
	t.Run("spec 10 scenario 6 the sample file accepts a route", func(t *testing.T) {
		sample, peer := newMember(t), newMember(t)
		f := full.with("@DEREK@", "p").with("@ROUTE@", hash(t, "T0pS3cr3tT00!")).with("timeout: 0.5", "timeout: 30").
			with("port: 4242", "port: -1").with("port: 8222", "port: -1").with("localhost:4244", sample.route).
			with("pass1@127.0.0.1:4245", "pass1@"+freeport.Addr(t)).
			with("pass2@127.0.0.1:4246", "pass2@"+freeport.Addr(t))
		server.Launch(t, server.Options{Config: f.conf, Listen: "none"}).Ready("broker.log")
		peer.start(server.Options{Config: peer.file("", "route_user:T0pS3cr3tT00!@"+sample.route).conf})
		peer.awaitPeers(1)
	})
}
