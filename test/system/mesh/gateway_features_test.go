//go:build integration

package mesh

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/bcrypt"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

const gatewayShops = `system_account: SYS
accounts {
  SYS { users: [{user: sys, password: p}] }
  SHOP {
    users: [{user: shop, password: p}], exports: [{service: price}, {stream: news}]
    mappings { where: [{destination: in.b, weight: 100, cluster: B}, {destination: elsewhere, weight: 100}] }
  }
  DESK { users: [{user: desk, password: p}], imports: [
    {service: {account: SHOP, subject: price}, to: cost}, {stream: {account: SHOP, subject: news}, prefix: shop} ] }
  ONE { users: [{user: one, password: p}], limits { max_connections: 1 } }
}
`

// pair starts the clusters A and B, of one server each, in real time.
func pair(t *testing.T, config string) (a, b *member) {
	c := testcluster.Start(t, testcluster.Options{})
	a = startCluster(c, "A", 1, settings{Config: config})[0]
	b = startCluster(c, "B", 1, settings{Config: config}, a)[0]
	c.AwaitSuperCluster()
	return a, b
}

func requestText(t *testing.T, nc *nats.Conn, subject, body string) string {
	t.Helper()
	m, err := nc.Request(subject, []byte(body), testcluster.Patience)
	if err != nil {
		t.Fatalf("%s: %v", subject, err)
	}
	return string(m.Data)
}

func TestAccountsAcrossGateways(t *testing.T) { vnet.Test(t, testAccountsAcrossGateways) }

func testAccountsAcrossGateways(t *testing.T) {
	a, b := pair(t, gatewayShops)
	desk, shop := a.Connect(as("desk")), b.Connect(as("shop"))
	t.Run("a service import gets its first response", func(t *testing.T) {
		if _, err := desk.Request("cost", nil, testcluster.Patience); err != nats.ErrNoResponders {
			t.Fatalf("without a service: %v", err)
		}
		_, _ = shop.Subscribe("price", func(m *nats.Msg) { _ = m.Respond([]byte("42")) })
		a.AwaitGatewayInterest("SHOP", "price", 1)
		if got := requestText(t, desk, "cost", ""); got != "42" {
			t.Errorf("got %q", got)
		}
	})
	t.Run("a stream import delivers once and other subjects stay in their account", func(t *testing.T) {
		all := natsgo.Subscribe(t, desk, "*.*")
		natsgo.Subscribe(t, a.Connect(as("shop")), "in.b")
		b.AwaitGatewayInterest("SHOP", "news", 1)
		b.AwaitGatewayInterest("SHOP", "in.b", 1)
		for _, subject := range []string{"news", "in.b", "news"} {
			natsgo.Publish(t, shop, subject, subject)
		}
		natsgo.Publish(t, shop, "news", "last")
		for _, payload := range []string{"news", "news", "last"} {
			natsgo.Expect(t, all, "shop.news", payload)
		}
	})
	t.Run("a mapping uses the gateway name as the cluster", func(t *testing.T) {
		mapped := natsgo.Subscribe(t, shop, "in.*")
		natsgo.Publish(t, shop, "where", "x")
		natsgo.Expect(t, mapped, "in.b", "x")
	})
	t.Run("system requests and events cross", func(t *testing.T) {
		sys := a.Connect(as("sys"))
		eventually(t, "A counts both servers", func() bool {
			return strings.Contains(requestText(t, sys, "$SYS.REQ.SERVER."+a.ID()+".STATSZ", ""), `"active_servers":2`)
		})
		a.AwaitGatewayInterest("SYS", "$SYS.REQ.SERVER."+b.ID()+".GATEWAYZ", 1)
		a.AwaitGatewayInterest("SYS", "$SYS.REQ.SERVER.PING.GATEWAYZ", 1)
		got := requestText(t, sys, "$SYS.REQ.SERVER.PING.GATEWAYZ", `{"cluster":"B","account_name":"SHOP"}`)
		if !strings.Contains(got, `"outbound_gateways":{"A":{"configured":true`) || !strings.Contains(got, "Interest-Only") {
			t.Errorf("got %s", got)
		}
		got = requestText(t, sys, "$SYS.REQ.SERVER."+a.ID()+".STATSZ", "")
		if !strings.Contains(got, `"gateways":[{"gwid":`) || !strings.Contains(got, `"inbound_connections":1`) {
			t.Errorf("got %s", got)
		}
		events := natsgo.Subscribe(t, sys, "$SYS.ACCOUNT.DESK.CONNECT")
		b.AwaitGatewayInterest("SYS", events.Subject, 1)
		b.Connect(as("desk"))
		if m, err := events.NextMsg(testcluster.Patience); err != nil || !strings.Contains(string(m.Data), `"cluster":"B"`) {
			t.Errorf("got %v, %v", m, err)
		}
	})
	t.Run("a connection limit counts the other cluster", func(t *testing.T) {
		// If a second login overtakes the report of the first, the server with the lower ID keeps its client.
		senior, junior := a, b
		if b.ID() < a.ID() {
			senior, junior = b, a
		}
		senior.Connect(as("one"))
		open := func() int { return junior.Node().Broker().Overview().Connections }
		before := open()
		eventually(t, "the other cluster refuses a second client", func() bool {
			if open() > before { // an earlier attempt still counts
				return false
			}
			nc, err := vnet.Connect(junior.URL(), as("one"), nats.NoReconnect())
			if err == nil {
				nc.Close()
			}
			return err != nil && strings.Contains(err.Error(), "maximum account active connections")
		})
	})
}

func TestTraceCrossesAGateway(t *testing.T) { vnet.Test(t, testTraceCrossesAGateway) }

func testTraceCrossesAGateway(t *testing.T) {
	a, b := pair(t, gatewayShops)
	nc := a.Connect(as("shop"))
	target, events := natsgo.Subscribe(t, b.Connect(as("shop")), "price"), natsgo.Subscribe(t, nc, "events")
	a.AwaitGatewayInterest("SHOP", "price", 1)
	b.AwaitGatewayInterest("SHOP", "events", 1)
	_ = nc.PublishMsg(&nats.Msg{Subject: "price", Header: nats.Header{"Nats-Trace-Dest": {"events"}}})
	got := make(map[string]string)
	for range 2 {
		m, err := events.NextMsg(testcluster.Patience)
		var trace struct {
			Server struct{ Cluster string }
			Events []struct {
				Type, Hop string
				Kind      int
			}
		}
		if err != nil || json.Unmarshal(m.Data, &trace) != nil {
			t.Fatalf("got %v, %v", m, err)
		}
		got[trace.Server.Cluster] = fmt.Sprint(trace.Events)
	}
	if got["A"] != "[{in  0} {eg 1 2}]" || got["B"] != "[{in  2} {eg  0}]" {
		t.Errorf("got %v", got)
	}
	natsgo.Expect(t, target, "price", "")
}

func TestGatewayMonitoring(t *testing.T) { vnet.Test(t, testGatewayMonitoring) }

func testGatewayMonitoring(t *testing.T) {
	const monitored = "http: \"127.0.0.1:-1\"\n"
	type object = map[string]any
	get := func(t *testing.T, s *member, path string) (text string, document object) {
		r, err := vnet.HTTPClient().Get("http://" + s.Node().Addresses().Monitoring.String() + path)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		body, _ := io.ReadAll(r.Body)
		_ = json.Unmarshal(body, &document) // /metrics is no JSON
		return string(body), document
	}
	a, b := pair(t, plain+monitored)
	nc := a.Connect()
	sub := natsgo.Subscribe(t, nc, "a")
	_, _ = nc.QueueSubscribeSync("b", "q")
	b.AwaitGatewayInterest("X", "b", 1)
	natsgo.Publish(t, b.Connect(), "a", "hello")
	natsgo.Expect(t, sub, "a", "hello")
	eventually(t, "B has counted the message", func() bool { // counters follow at the end of a batch
		_, v := get(t, b, "/varz")
		return v["out_bytes"] == 5.0
	})
	t.Run("spec 04 #42 gatewayz without gateways and for an unknown one", func(t *testing.T) {
		_, z := get(t, testcluster.Start(t, testcluster.Options{}).Add(settings{Config: monitored}), "/gatewayz")
		has(t, z, "outbound_gateways", object{}, "inbound_gateways", object{}, "name", nil)
		_, z = get(t, b, "/gatewayz?gw_name=unknown")
		has(t, z, "outbound_gateways", nil, "inbound_gateways", object{}, "name", "B")
	})
	t.Run("spec 04 #43 gatewayz for one account", func(t *testing.T) {
		_, z := get(t, b, "/gatewayz?acc_name=X&subs=1")
		out := z["outbound_gateways"].(object)["A"].(object)
		has(t, out["connection"].(object), "kind", "Gateway", "name", a.ID(), "out_msgs", 1, "out_bytes", 5)
		has(t, out["accounts"].([]any)[0].(object), "name", "X", "interest_mode", "Interest-Only",
			"interest_only_threshold", 1000, "num_subs", 2, "num_queue_subs", 1, "subscriptions_list", "[a b]")
		has(t, z["inbound_gateways"].(object)["A"].([]any)[0].(object), "configured", false)
	})
	t.Run("varz and metrics count the traffic", func(t *testing.T) {
		_, v := get(t, b, "/varz")
		has(t, v, "out_msgs", 1)
		has(t, v["gateway"].(object), "name", "B", "gateways", []object{{"name": "A", "urls": []string{a.GatewayAddr}}})
		text, _ := get(t, b, "/metrics")
		for name, value := range map[string]int{"out_bytes": 5, "outbound_connections": 1, "subscriptions": 2} {
			line := fmt.Sprintf(`gnatsd_gatewayz_peer_%s{remote_gateway_name="A",server_id=%q} %d`, name, b.ID(), value)
			if !strings.Contains(text, line+"\n") {
				t.Errorf("/metrics lacks %s", line)
			}
		}
	})
}

func TestSecurity(t *testing.T) { vnet.Test(t, testSecurity) }

func testSecurity(t *testing.T) {
	ca := certstest.NewAuthority(t, "gateways")
	good, other := ca.Issue(t, certstest.Localhost()), ca.Issue(t, certstest.Localhost())
	block := func(p *certstest.Pair, more string) string {
		return fmt.Sprintf("tls {%s, ca_file: %q, timeout: \"1h\"\n%s}\n", p.Fields(), ca.Pair().CertFile, more)
	}
	pin := func(p *certstest.Pair) string { return fmt.Sprintf("pinned_certs: [%q]", p.Pin()) }
	password := func(text string) string {
		return fmt.Sprintf("authorization {user: gate, password: %q, timeout: \"1h\"}\n", text)
	}
	hash, _ := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	stranger := certstest.NewAuthority(t, "other").Issue(t, certstest.Localhost())
	for name, test := range map[string]struct{ acceptor, solicitor, user, refusal string }{
		"the own password":              {acceptor: password("secret"), solicitor: password("secret")},
		"a password in the URL, hashed": {acceptor: password(string(hash)), user: "gate:secret@"},
		"a wrong password":              {acceptor: password("secret"), user: "gate:wrong@", refusal: "authentication error"},
		"no password":                   {acceptor: password("secret"), refusal: "authentication error"},
		"TLS":                           {acceptor: block(good, pin(other)), solicitor: block(other, "")},
		"an unknown authority":          {block(good, ""), block(stranger, ""), "", "TLS gateway handshake"},
		"a certificate without a pin":   {block(good, pin(good)), block(other, ""), "", "not pinned"},
	} {
		t.Run(name, func(t *testing.T) {
			c := network(t, nil)
			a := startCluster(c, "A", 1, settings{Gateway: test.acceptor})[0]
			remote := fmt.Sprintf(`{name: A, url: "nats://%s%s"}`, test.user, a.GatewayAddr)
			startCluster(c, "B", 1, settings{Gateway: test.solicitor, Gateways: []string{remote}})
			if test.refusal == "" {
				c.AwaitSuperCluster()
			} else if a.Log.Await(test.refusal); len(a.Gateways().Connections(false)) > 0 {
				t.Errorf("A has connections: %+v", a.Gateways().Connections(false))
			}
		})
	}
	t.Run("a reload applies pins to a handshake that has begun", func(t *testing.T) {
		a := startCluster(network(t, nil), "A", 1, settings{Gateway: block(good, pin(other))})[0]
		p := wire.Dial(t, a.GatewayAddr)
		a.Log.Await("Processing inbound gateway connection")
		a.Settings.Gateway = block(good, pin(good))
		a.Reload()
		p.ExpectRefusal(ca.Client(other))
	})
	t.Run("a reload applies pins and refuses other changes", func(t *testing.T) {
		c := network(t, nil)
		a := startCluster(c, "A", 1, settings{Gateway: block(good, pin(other))})[0]
		startCluster(c, "B", 1, settings{Gateway: block(other, "")}, a)
		c.AwaitSuperCluster()
		a.Settings.Gateway = block(good, pin(good))
		a.Reload()
		eventually(t, "A has no connections", func() bool { return len(a.Gateways().Connections(false)) == 0 })
		a.Settings.Gateway = block(good, pin(other))
		a.Reload()
		c.AwaitSuperCluster()
		a.Settings.Gateway += "reject_unknown_cluster: true"
		if err := a.Node().Reload(t.Context()); err == nil || !strings.Contains(err.Error(), "not supported for Gateway") {
			t.Errorf("got %v", err)
		}
	})
}

func TestStalledGatewayDoesNotStopOthers(t *testing.T) {
	vnet.Test(t, testStalledGatewayDoesNotStopOthers)
}

func testStalledGatewayDoesNotStopOthers(t *testing.T) {
	c := testcluster.Start(t, testcluster.Options{})
	a := c.ReserveCluster("A", 1, settings{Config: plain, Gateway: `write_deadline: "200ms"` + "\n"})[0]
	a.Start()
	b := startCluster(c, "B", 1, settings{Config: plain}, a)[0]
	third := startCluster(c, "C", 1, settings{Config: plain}, a)[0]
	natsgo.Subscribe(t, b.Connect(), "flood")
	light := natsgo.Subscribe(t, third.Connect(), "light")
	a.AwaitGatewayInterest("X", "flood", 1)
	a.AwaitGatewayInterest("X", "light", 1)
	c.Link(a, b).Stall()
	nc, payload := a.Connect(), strings.Repeat("x", 512<<10)
	eventually(t, "the stalled connection is closed", func() bool {
		natsgo.Publish(t, nc, "flood", payload)
		natsgo.Publish(t, nc, "light", "")
		natsgo.Expect(t, light, "light", "")
		return a.Log.Count("Gateway connection closed: Slow Consumer") > 0
	})
	c.Link(a, b).Heal()
	c.AwaitSuperCluster()
}
