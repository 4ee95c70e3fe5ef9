//go:build integration

package interop

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments/api"
	deployer "github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

// node/console-admin.mjs has the checks. Set TRELLIS_SCREENSHOTS to a folder to keep pictures of each view.
func TestConsoleOfAnAdministratorInChromium(t *testing.T) {
	chromium := installPlaywright(t)
	site := prepareAdminSite(t)
	site.start("n1")
	runConsoleScript(t, "console-admin.mjs", chromium, site.urls, func(command, _ string) {
		switch command {
		case "single":
			site.startSingle()
		case "form":
			site.form()
		case "plant":
			site.plantTroubles()
		case "audit":
			site.assertNothingWasDelivered()
		}
	})
}

// adminSite is a cluster with troubles. The console is on n1, and n3 is down.
type adminSite struct {
	loginSite
	traced []*nats.Subscription // which no message may reach
}

const slowScript = `export default (msg) => { let n = 0; for (let i = 0; i < 300000; i++) n += i; }`

func prepareAdminSite(t *testing.T) *adminSite {
	s := &adminSite{consoleSite: &consoleSite{
		t: t, options: map[string]server.Options{}, servers: map[string]*server.Server{}, urls: map[string]string{},
	}}
	script := filepath.Join(t.TempDir(), "score.ts")
	s.must(os.WriteFile(script, []byte(slowScript), 0o600))
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	deadBackend := freeport.Addr(t)
	for i, route := range routes {
		name := fmt.Sprint("n", i+1)
		monitor, own := freeport.Addr(t), freeport.Addr(t)
		s.urls[name] = "http://" + monitor
		s.urls[name+"-own"] = "http://" + own
		options := server.Options{Dir: t.TempDir(), Listen: freeport.Addr(t), Config: fmt.Sprintf(adminSiteConfig,
			name, monitor, own, route, strings.Join(routes, `", "nats://`), deadBackend, script)}
		s.options[name] = options
	}
	monitor := freeport.Addr(t)
	s.urls["single"] = "http://" + monitor
	s.options["single"] = server.Options{
		Dir: t.TempDir(), Listen: freeport.Addr(t), Config: fmt.Sprintf(singleServerConfig, monitor),
	}
	return s
}

const singleServerConfig = `
	http: %q
	console { login: true }
	authorization { timeout: 60 }
	jetstream { store_dir: store }
	system_account: SYS
	accounts {
		SYS { users: [{user: admin, password: pw}] }
		SHOP { jetstream: enabled, users: [{user: app, password: pw}] }
	}`

// startSingle starts a server outside the cluster. One client sends it two requests, which each create a stream.
func (s *adminSite) startSingle() {
	s.start("single")
	nc := s.connectAs("single", "setup")
	s.call(nc, "STREAM.CREATE.ORDERS", `{"name": "ORDERS", "subjects": ["shop.>"]}`)
	s.call(nc, "STREAM.CREATE.MAIL", `{"name": "MAIL"}`)
}

const adminSiteConfig = `
	server_name: %s
	server_tags: [%[1]s]
	http: %q
	console { login: true, listen: %q }
	cluster { name: east, listen: %q, routes: ["nats://%s"] }
	authorization { timeout: 60 }
	jetstream { store_dir: store }
	deployments { accounts: [SHOP, BANK], rollback_window: "0s" }
	system_account: SYS
	accounts {
		SYS { users: [{user: admin, password: pw}] }
		BANK { users: [{user: teller, password: pw}] }
		SHOP {
			jetstream: enabled
			mappings { "checkout.*": "orders.{{wildcard(1)}}" }
			users: [{user: app, password: pw}, {user: clerk, password: pw, permissions: {publish: "orders.>"}}]
		}
	}
	auth: [
		{driver: userpass}
		{driver: http, config: {url: "http://%s/login"}, accounts: [SHOP]}
	]
	transforms: [
		{name: mask, driver: rule, on: deliver, subjects: "orders.>", config: {rules: [
			{when: 'has(header.Card)', headers: {Card: '"****"'}}
		]}}
		{name: score, script: %q, on: publish, subjects: "reviews.>", limits: {timeout: "1m"}}
		{name: spam, driver: rule, on: publish, subjects: "orders.>", config: {rules: [
			{when: 'json.total < 90', drop: true}
		]}}
	]`

// form starts the other servers, gives the cluster work, and kills n3.
func (s *adminSite) form() {
	s.start("n2")
	s.start("n3")
	for _, name := range []string{"n1", "n2", "n3"} {
		s.awaitHealthy(name)
	}
	s.app = s.connectAs("n1", "checkout")
	s.addStream(s.app, "ORDERS", "orders.>", "billing", "shipping")
	for _, name := range []string{"n2", "n3"} {
		s.call(s.app, "STREAM.CREATE.ON_"+name, `{"name": "ON_%s", "placement": {"tags": [%[1]q]}}`, name)
	}
	s.deployRule(s.app, "zeta", 1)
	s.deployRule(s.app, "alpha", 2)
	s.deployRule(natsgo.Connect(s.t, s.servers["n1"].URL("teller:pw"), nats.Timeout(server.Patience)), "secret", 1)
	for range 3 {
		s.request(&nats.Msg{Subject: "orders.eu", Data: []byte(`{"total": 100}`)})
	}
	s.servers["n3"].Kill()
	s.call(s.app, "STREAM.INFO.ORDERS", "")
	for serverName, clientName := range map[string]string{"n1": "storefront", "n2": markup} {
		s.traced = append(s.traced, natsgo.Subscribe(s.t, s.connectAs(serverName, clientName), "orders.trace"))
	}
	if _, err := s.connectAs("n2", "pricing").Subscribe("prices", func(*nats.Msg) {}); err != nil {
		s.t.Fatal(err)
	}
	natsgo.Connect(s.t, s.servers["n2"].URL("app:pw"), nats.Name("unwanted"), nats.NoReconnect(),
		nats.Timeout(server.Patience))
	s.publishPrices()
}

func (s *adminSite) deployRule(nc *nats.Conn, name string, order int) {
	request := api.DeployRequest{Name: name, Kind: api.Driver, Driver: "rule", Options: api.Options{
		"on": json.RawMessage(`"publish"`), "subjects": json.RawMessage(`"refunds.>"`), "order": fmt.Append(nil, order),
		"config": json.RawMessage(`{"rules": [{"when": "json.total < 0", "drop": true}]}`),
	}}
	poll.Until(s.t, func() error {
		_, err := deployer.New(nc).Deploy(s.t.Context(), request, nil)
		return err
	})
}

// publishPrices sends 50 messages a second until the test ends. It catches up after a busy machine has delayed it.
func (s *adminSite) publishPrices() {
	const interval = 20 * time.Millisecond
	var publishing sync.WaitGroup
	s.t.Cleanup(publishing.Wait)
	publishing.Go(func() {
		for next := time.Now(); s.t.Context().Err() == nil; next = next.Add(interval) {
			time.Sleep(time.Until(next))
			_ = s.app.Publish("prices", []byte("1.25")) // it fails only when the test ends
		}
	})
}

// plantTroubles uses the slow transform, the filter that drops too much, and the login backend that is dead.
func (s *adminSite) plantTroubles() {
	for i := range 40 {
		natsgo.Publish(s.t, s.app, "orders.eu", fmt.Sprintf(`{"total": %d}`, 53+i))
	}
	for range 3 {
		natsgo.Publish(s.t, s.app, "reviews.new", "good tea")
	}
	for i := range 10 {
		nc, err := nats.Connect(s.servers["n1"].URL(fmt.Sprintf("guest%d:pw", i)), nats.Timeout(server.Patience))
		if err == nil {
			nc.Close()
			s.t.Fatal("a login has succeeded without its backend")
		}
	}
}

// assertNothingWasDelivered sends a message on the traced subject, which must be the first to arrive and be stored.
func (s *adminSite) assertNothingWasDelivered() {
	const last = `{"total": 999}`
	s.request(&nats.Msg{Subject: "orders.trace", Data: []byte(last)})
	for _, sub := range s.traced {
		m, err := sub.NextMsg(server.Patience)
		if err != nil || string(m.Data) != last {
			s.t.Errorf("a subscriber has got %v, %v", m, err)
		}
	}
	info := s.request(&nats.Msg{Subject: "$JS.API.STREAM.INFO.ORDERS", Data: []byte(`{"subjects_filter": ">"}`)})
	if !strings.Contains(string(info.Data), `"orders.trace":1}`) {
		s.t.Errorf("the stream has %s", info.Data)
	}
}
