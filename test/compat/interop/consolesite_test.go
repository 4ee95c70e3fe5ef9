//go:build integration

package interop

import (
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
	"github.com/trellismq/trellis/test/system/mqtt"
)

const (
	consoleRows    = 10_000
	hostileSubject = `<b>"'&amp;#?%2e<script>alert(1)`
)

// consoleSite is what the console is tested against: the JetStream cluster n1 to n3, a gateway to the server west,
// which has no JetStream, and the leaf node edge, whose monitoring uses HTTPS and a base path.
type consoleSite struct {
	t       *testing.T
	options map[string]server.Options
	servers map[string]*server.Server
	urls    map[string]string // of the monitoring index pages
	edgeCA  *certstest.Authority
}

func startConsoleSite(t *testing.T) *consoleSite {
	s := &consoleSite{
		t: t, options: map[string]server.Options{}, servers: map[string]*server.Server{}, urls: map[string]string{},
		edgeCA: certstest.NewAuthority(t, "root"),
	}
	guests, err := filepath.Abs("../../../examples/guests")
	if err != nil {
		t.Fatal(err)
	}
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	hubs := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	west := freeport.Addr(t)
	for i, route := range routes {
		s.add(fmt.Sprint("n", i+1), "http", "", fmt.Sprintf(`
			max_pending: 2MB
			jetstream { store_dir: store, max_file: 4GB, max_mem: 1GB }
			cluster { name: east, listen: %q, routes: ["nats://%s"] }
			gateway { name: east, listen: "127.0.0.1:-1", gateways: [{name: west, url: "nats://%s"}] }
			leafnodes { listen: %q }
			mqtt { listen: "127.0.0.1:-1" }
			websocket { listen: "127.0.0.1:-1", no_tls: true }
			transforms: [{name: redact, wasm: %q, on: publish, subjects: "payments.>", config: {members: [card]}}]`,
			route, strings.Join(routes, `", "nats://`), west, hubs[i], filepath.Join(guests, "redact/redact.wasm")))
	}
	s.add("west", "http", "", fmt.Sprintf(`gateway { name: west, listen: %q }`, west))
	s.add("edge", "https", "/ops/trellis", fmt.Sprintf(`
		tls { %s, timeout: 30 }
		jetstream { store_dir: store, domain: edge }
		leafnodes { remotes: [{url: "nats://app:pw@%s", account: SHOP}] }`,
		s.edgeCA.Issue(t, certstest.Localhost()).Fields(), hubs[0]))
	for _, name := range []string{"n1", "n2", "n3"} {
		s.awaitHealthy(name)
	}
	return s
}

func (s *consoleSite) add(name, scheme, base, config string) {
	monitor := freeport.Addr(s.t)
	s.urls[name] = scheme + "://" + monitor + base
	s.options[name] = server.Options{Dir: s.t.TempDir(), Listen: freeport.Addr(s.t), Config: fmt.Sprintf(`
		server_name: %s
		%s: %q
		http_base_path: %q
		accounts { SHOP { jetstream: enabled, users: [{user: app, password: pw}] }, SYS {} }
		system_account: SYS
		no_auth_user: app
		authorization { timeout: 30 }
		ping_interval: "1h" # the bulk connections do not answer
		%s`, name, scheme, monitor, base, config)}
	s.start(name)
}

func (s *consoleSite) start(name string) { s.servers[name] = server.Start(s.t, s.options[name]) }

func (s *consoleSite) awaitHealthy(name string) {
	site := web.Of(s.servers[name], s.t)
	poll.Until(s.t, func() error {
		if health := site.Request("GET", "/healthz"); health.Status != 200 {
			return fmt.Errorf("%s is not healthy: %s", name, health.Body)
		}
		return nil
	})
}

func (s *consoleSite) connect(serverName, clientName string) *nats.Conn {
	options := []nats.Option{nats.Name(clientName), nats.Timeout(server.Patience)}
	if serverName == "edge" {
		options = append(options, nats.Secure(s.edgeCA.Client(nil)))
	}
	return natsgo.Connect(s.t, s.servers[serverName].URL(""), options...)
}

// call repeats a JetStream request until it succeeds, since placement needs all servers to have joined.
func (s *consoleSite) call(nc *nats.Conn, subject, format string, args ...any) {
	poll.Until(s.t, func() error {
		reply, err := nc.Request("$JS.API."+subject, fmt.Appendf(nil, format, args...), server.Patience)
		if err == nil && strings.Contains(string(reply.Data), `"error"`) {
			err = fmt.Errorf("%s: %s", subject, reply.Data)
		}
		return err
	})
}

func (s *consoleSite) addStream(nc *nats.Conn, name, subject string, consumers ...string) {
	s.call(nc, "STREAM.CREATE."+name, `{"name":%q,"subjects":[%q],"num_replicas":3}`, name, subject)
	for _, c := range consumers {
		s.call(nc, "CONSUMER.CREATE."+name+"."+c,
			`{"stream_name":%q,"config":{"durable_name":%q,"ack_policy":"explicit"}}`, name, c)
	}
}

// addWorkload adds replicated streams and a client of each protocol to n1, and publishes until the test ends.
func (s *consoleSite) addWorkload() {
	t, n1 := s.t, s.servers["n1"]
	checkout := s.connect("n1", "checkout")
	s.addStream(checkout, "ORDERS", "orders.>", "billing", "shipping")
	s.addStream(checkout, "PAYMENTS", "payments.>", "ledger")
	_, browserAddr, _ := strings.Cut(n1.WaitFor("Listening for websocket clients on ").Text, " on ")
	for _, nc := range []*nats.Conn{
		natsgo.Connect(t, browserAddr, nats.Name("storefront"), nats.Timeout(server.Patience)),
		s.connect("n2", "pricing"), s.connect("west", "analytics"), s.connect("edge", "kiosk"),
	} {
		if _, err := nc.Subscribe("prices.>", func(*nats.Msg) {}); err != nil {
			t.Fatal(err)
		}
	}
	mqtt.Open(t, mqtt.Addr(n1), 5, mqtt.Connect{ID: "meter-17"}).Subscribe("commands/meter-17", 1)
	var publishing sync.WaitGroup
	t.Cleanup(publishing.Wait)
	publishing.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); t.Context().Err() == nil; <-tick {
			for range 20 { // errors are expected while n1 is down
				_ = checkout.Publish("prices.eur", []byte("1.25"))
			}
			_ = checkout.Publish("orders.new", []byte(`{"item":"tea"}`))
			_ = checkout.Publish("payments.new", []byte(`{"card":"4111"}`))
		}
	})
}

// addHostileNames gives n1 clients, a stream, a consumer and subjects whose names are markup or disturb a layout.
func (s *consoleSite) addHostileNames() {
	nc := s.connect("n1", "<img src=x onerror=alert(1)>")
	natsgo.Subscribe(s.t, nc, hostileSubject)
	s.connect("n1", "safe\u202egnp.exe")
	s.connect("n1", strings.Repeat("W", 3000))
	mqtt.Open(s.t, mqtt.Addr(s.servers["n1"]), 4, mqtt.Connect{ID: "<script>alert(1)</script>"})
	s.addStream(nc, `<b"'&amp;#?%2e`, hostileSubject, "<svg&onload=alert(1)")
}

// addSlowConsumer floods a subscriber that does not read, until n1 closes it.
func (s *consoleSite) addSlowConsumer() {
	stuck, flooder := wire.Ready(s.t, s.servers["n1"].Addr(), `"name":"stuck"`), s.connect("n1", "flooder")
	stuck.Send("SUB flood 1\r\n")
	stuck.Sync()
	web.Of(s.servers["n1"], s.t).Until("/varz", func(z web.Object) bool {
		for range 8 {
			natsgo.Publish(s.t, flooder, "flood", strings.Repeat("x", 250_000))
		}
		return web.Number(s.t, z, "slow_consumers") > 0
	})
}

// addManyRows gives n2 consoleRows connections, and edge as many streams with a consumer each.
func (s *consoleSite) addManyRows() {
	t := s.t
	for i := range consoleRows {
		conn, err := net.Dial("tcp", s.servers["n2"].Addr())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		fmt.Fprintf(conn, "CONNECT {\"verbose\":false,\"name\":\"bulk-%05d\"}\r\n", i)
	}
	const workers = 20
	nc := s.connect("edge", "setup")
	var done sync.WaitGroup
	for worker := range workers {
		done.Go(func() {
			for i := worker; i < consoleRows && !t.Failed(); i += workers {
				name := fmt.Sprintf("S%05d", i)
				for _, request := range [][2]string{
					{"STREAM.CREATE." + name, `{"name":%q,"storage":"memory"}`},
					{"CONSUMER.CREATE." + name + ".c", `{"stream_name":%q,"config":{"durable_name":"c"}}`},
				} {
					reply, err := nc.Request("$JS.API."+request[0], fmt.Appendf(nil, request[1], name), server.Patience)
					if err != nil || strings.Contains(string(reply.Data), `"error"`) {
						t.Errorf("%s: %v, %v", request[0], reply, err)
					}
				}
			}
		})
	}
	done.Wait()
	web.Of(s.servers["n2"], t).Until("/connz?search=bulk-&limit=1", func(z web.Object) bool {
		return web.Number(t, z, "total") == consoleRows
	})
}
