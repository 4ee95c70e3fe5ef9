//go:build integration

package interop

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/plugins/deployments/api"
	deployer "github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/s3test"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// markup is valid in a subject, a name and a header.
const markup = `<img&src=x&onerror=alert(1)>"'<b>`

// node/console-login.mjs has the checks. Set TRELLIS_SCREENSHOTS to a folder to keep pictures of each view.
func TestConsoleLoginsInChromium(t *testing.T) {
	chromium := installPlaywright(t)
	site := startLoginSite(t)
	site.addOrders()
	site.addBuckets()
	site.addMarkup()
	site.addTransform()
	site.deployModule()
	site.addAutomaticRollback()
	site.addStoreInTrouble()
	runConsoleScript(t, "console-login.mjs", chromium, site.urls, func(command, name string) {
		switch command {
		case "kill":
			site.servers[name].Kill()
		case "start":
			site.start(name)
		case "remove": // from all servers, or else doctor finds that they differ
			for _, n := range []string{"n1", "n2", "n3"} {
				site.options[n] = withoutUser(site.options[n], name)
				site.servers[n].Reload(site.options[n].Config)
			}
		}
	})
}

func withoutUser(o server.Options, user string) server.Options {
	o.Config = strings.Replace(o.Config, "user: "+user, "user: successor", 1)
	return o
}

// loginSite is the JetStream cluster n1 to n3, and the server "jwt" in operator mode. The entries "creds" and "seed" of
// its URLs are the paths of files with keys, and "NAME-own" is a server's console port.
type loginSite struct {
	*consoleSite
	app *nats.Conn
}

func startLoginSite(t *testing.T) *loginSite {
	s := &loginSite{consoleSite: &consoleSite{
		t: t, options: map[string]server.Options{}, servers: map[string]*server.Server{}, urls: map[string]string{},
	}}
	key := realm.NewKey(t, nkeys.CreateUser)
	seed, err := key.Seed()
	s.must(err)
	s.urls["seed"] = filepath.Join(t.TempDir(), "user.nk")
	s.must(os.WriteFile(s.urls["seed"], fmt.Appendf(nil, "\ufeff%s\r\n", seed), 0o600))
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	for i, route := range routes {
		s.addServer(fmt.Sprint("n", i+1), "", fmt.Sprintf(`
			jetstream { store_dir: store }
			cluster { name: east, listen: %q, routes: ["nats://%s"] }
			mqtt { listen: "127.0.0.1:-1" }
			deployments { accounts: [SHOP], rollback_window: "0s" }
			system_account: SYS
			accounts {
				SYS { users: [{user: admin, password: pw}] }
				SHOP { jetstream: enabled, users: [
					{user: app, password: pw}, {user: %q, password: pw}, {nkey: %s}
					{user: clerk, password: pw, permissions: {
						publish: ["$JS.API.STREAM.INFO.*", "$JS.API.STREAM.MSG.GET.ORDERS"]
						subscribe: ["_INBOX.>", "orders.>"]
					}}
				] }
			}
			transforms: [{name: mask, driver: rule, on: deliver, subjects: "orders.>", config: {rules: [
				{when: 'has(header.Card)', headers: {Card: '"****"'}}
			]}}, {name: values, driver: rule, on: deliver, subjects: "$KV.settings.card", config: {rules: [
				{payload: '"****"'}
			]}}]`, route, strings.Join(routes, `", "nats://`), markup, key.Public))
	}
	operator := realm.New(t)
	shop := operator.Account("shop")
	s.addServer("jwt", "/ops", operator.Memory(shop))
	s.urls["creds"] = shop.User().Credentials(t.TempDir())
	for _, name := range []string{"n1", "n2", "n3"} {
		s.awaitHealthy(name)
	}
	s.app = s.connectAs("n2", "checkout")
	return s
}

func (s *loginSite) addServer(name, base, config string) {
	monitor := freeport.Addr(s.t)
	s.urls[name] = "http://" + monitor + base
	own := freeport.Addr(s.t)
	s.urls[name+"-own"] = "http://" + own
	s.options[name] = server.Options{Dir: s.t.TempDir(), Listen: freeport.Addr(s.t), Config: fmt.Sprintf(`
		server_name: %s
		http: %q
		http_base_path: %q
		console { login: true, listen: %q }
		authorization { timeout: 60 }
		%s`, name, monitor, base, own, config)}
	s.start(name)
}

func (s *loginSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *loginSite) connectAs(serverName, clientName string) *nats.Conn {
	return natsgo.Connect(s.t, s.servers[serverName].URL("app:pw"), nats.Name(clientName),
		nats.Timeout(server.Patience), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
}

func (s *loginSite) request(m *nats.Msg) *nats.Msg {
	s.t.Helper()
	reply, err := s.app.RequestMsg(m, server.Patience)
	s.must(err)
	return reply
}

// addStuckConsumer adds a consumer with order per key. It terminates its first message, gives its second one back once,
// and then takes more without acknowledging them.
func (s *loginSite) addStuckConsumer(stream, name, reason string, more int) {
	s.call(s.app, "CONSUMER.CREATE."+stream+"."+name, `{"stream_name": %q, "config": {"durable_name": %q,
		"description": %q, "ack_policy": "explicit", "ack_wait": 3600000000000,
		"metadata": {"trellis.order_by": "subject", "trellis.dead_letter": "dead.letters"}}}`, stream, name, reason)
	next := "$JS.API.CONSUMER.MSG.NEXT." + stream + "." + name
	for _, acknowledgement := range append([]string{"+TERM " + reason, "-NAK"}, make([]string, more)...) {
		m := s.request(&nats.Msg{Subject: next})
		if acknowledgement != "" {
			s.request(&nats.Msg{Subject: m.Reply, Data: []byte(acknowledgement)})
		}
	}
	s.request(&nats.Msg{Subject: next, Data: []byte(`{"batch": 1, "no_wait": true}`)}) // it holds the others back
}

func (s *loginSite) addOrders() {
	s.addStream(s.app, "DEAD", "dead.>")
	s.addStream(s.app, "PAYMENTS", "payments.>")
	s.addStream(s.app, "ORDERS", "orders.>", "shipping")
	s.request(&nats.Msg{Subject: "payments.new", Data: []byte("confidential")})
	for i := range 60 {
		s.request(&nats.Msg{
			Subject: "orders." + []string{"eu.ann", "us.bob", "eu.cyd", "us.dan"}[i%4],
			Header:  nats.Header{"Card": {"4111111111111111"}},
			Data: fmt.Appendf(nil, `{"id":%d,"total":%d,"items":["%s"],"paid":%t}`,
				1001+i, 12+i*37%90, []string{"tea", "cups", "kettle"}[i%3], i%5 != 0),
		})
	}
	s.addStuckConsumer("ORDERS", "billing", "card declined", 4)
	s.connectAs("n1", "storefront")
	s.connectAs("n3", "warehouse")
}

func (s *loginSite) addBuckets() {
	ctx := s.t.Context()
	js, err := jetstream.New(s.app, jetstream.WithDefaultTimeout(server.Patience))
	s.must(err)
	kv, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{
		Bucket: "settings", History: 5, Replicas: 3, Description: markup,
	})
	s.must(err)
	for _, entry := range [][2]string{
		{"limits.eu", `{"max":100}`}, {"limits.eu", `{"max":9007199254740993}`}, {"banner", markup},
		{"card", "4111"},
		{"logo", "\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR\x00\x00\x01\x00\x00\x00\x01\x00\x08\x06"},
	} {
		_, err = kv.PutString(ctx, entry[0], entry[1])
		s.must(err)
	}
	store, err := js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "invoices", Replicas: 3})
	s.must(err)
	for _, name := range []string{"2026-03.pdf", markup + ".html"} {
		_, err = store.Put(ctx, jetstream.ObjectMeta{Name: name, Description: name}, strings.NewReader(markup))
		s.must(err)
	}
}

// addMarkup puts markup into every field that the others have not.
func (s *loginSite) addMarkup() {
	name := strings.ReplaceAll(markup, ">", "") // which a stream's name may not have
	s.addStream(s.app, name, markup)
	for range 3 {
		s.request(&nats.Msg{Subject: markup, Header: nats.Header{"Note": {markup}}, Data: []byte(markup + "\u202e")})
	}
	s.addStuckConsumer(name, name, markup, 1)
	s.connectAs("n3", markup)
	connect := mqtt.Connect{ID: markup, Resume: true, User: "app", Password: "pw"}
	c := mqtt.Open(s.t, mqtt.Addr(s.servers["n2"]), 4, connect)
	c.Subscribe("commands/"+markup, 1)
	for _, topic := range []string{"meters/17/kw", "meters/" + markup} {
		c.Publish(mqtt.Packet{Topic: topic, Payload: markup, QoS: 1, Retain: true})
	}
}

// addTransform deploys two versions, and has the second one fail on a message.
func (s *loginSite) addTransform() {
	for _, condition := range []string{"false", "json.total < 0"} {
		request := api.DeployRequest{Name: "check", Kind: api.Driver, Driver: "rule", Source: markup}
		request.Options = api.Options{
			"on": json.RawMessage(`"publish"`), "subjects": json.RawMessage(`"refunds.>"`),
			"config": fmt.Appendf(nil, `{"rules": [{"when": %q, "drop": true}]}`, condition),
		}
		poll.Until(s.t, func() error {
			_, err := deployer.New(s.app).Deploy(s.t.Context(), request, nil)
			return err
		})
	}
	for _, payload := range []string{`{"total": 5}`, `{"total": -5}`, markup} {
		natsgo.Publish(s.t, s.app, "refunds.new", payload)
	}
}

// addStoreInTrouble starts the server "tiered", whose store cannot upload its objects.
func (s *loginSite) addStoreInTrouble() {
	bucket := s3test.NewFake(s.t)
	s.addServer("tiered", "", `
		jetstream { store_dir: store }
		system_account: SYS
		accounts {
			SYS { users: [{user: admin, password: pw}] }
			SHOP { jetstream: enabled, users: [{user: app, password: pw}] }
		}
		storage { main {
			driver: tiered, keep_local: 1KB, object_size: 1KB
			local { driver: file, dir: main }
			objects { driver: s3, `+s3test.Settings(bucket.URL)+` }
		} }`)
	nc := s.connectAs("tiered", "archiver")
	s.call(nc, "STREAM.CREATE.OLD", `{"name": "OLD"}`)
	bucket.Fail(s3test.Disconnect)
	for range 100 {
		_, err := nc.Request("OLD", make([]byte, 2000), server.Patience)
		s.must(err)
	}
}

func (s *loginSite) deployModule() {
	s.deploy("n1", "cards.>", `{"members":["card"]}`, "redact", "../../../examples/guests/redact/redact.wasm")
}

func (s *loginSite) deploy(serverName, subjects, config, name, module string) {
	url := s.servers[serverName].URL("app:pw")
	out, err := server.Command(s.t, server.Binary(s.t), "plugin", "deploy", "--server", url,
		"--on", "publish", "--subjects", subjects, "--config", config, name, module).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
}

// addAutomaticRollback starts the server "rollback", and has it roll a version back that always fails.
func (s *loginSite) addAutomaticRollback() {
	s.addServer("rollback", "", `
		store_dir: store
		deployments { accounts: [SHOP] }
		accounts { SHOP { users: [{user: app, password: pw}] } }`)
	s.deploy("rollback", "orders.>", `{"version": 1}`, "stamp", "../../../wasm/testdata/stamp.wasm")
	s.deploy("rollback", "orders.>", `{"mode": "always"}`, "stamp", "../../../wasm/testdata/trapping.wasm")
	nc := s.connectAs("rollback", "shop")
	for range 10 {
		natsgo.Publish(s.t, nc, "orders.new", "tea")
	}
	s.servers["rollback"].WaitForAt("WRN", "Automatic rollback")
}
