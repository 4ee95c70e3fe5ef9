//go:build integration

package plugins

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/system/mqtt"
	"github.com/trellismq/trellis/test/system/plugins/probe"
)

// twinAccounts has the tenants A and B, which use the same subjects, and a partner of A.
const twinAccounts = `
system_account: SYS
accounts {
  SYS {}
  A { jetstream: enabled, users: [{user: ann, password: pw}], mappings { "out.old": "out.new" }
    exports: [{stream: "out.>"}, {stream: "send.*.export"}]
    imports: [{stream: {account: PARTNER, subject: "send.*.import"}}] }
  B { users: [{user: bob, password: pw}] }
  PARTNER { users: [{user: pat, password: pw}], exports: [{stream: "send.*.import"}]
    imports: [{stream: {account: A, subject: "out.>"}}, {stream: {account: A, subject: "send.*.export"}}] }
}
`

var publishHooks = []string{"publish", "import", "export", "deliver", "ingest"}

func sendScript(t *testing.T) string {
	runtimes.LargeGuest(t)
	path, err := filepath.Abs("testdata/send.js")
	must(t, err)
	return fmt.Sprintf("script: %q", path) + wasmLimits
}

// twinSite is a set of servers with a transform for each runtime and hook.
type twinSite struct {
	*testing.T
	places  map[string]string     // by runtime
	servers []*testcluster.Server // that have the transforms
	// The URLs for the publishers, for the subscribers of orders, and for the receivers of publications.
	from, via, to string
	mqttAddrs     []string
	reloads       int
}

func (s *twinSite) transforms() string {
	var list []string
	for _, runtime := range slices.Sorted(maps.Keys(s.places)) {
		for _, hook := range publishHooks {
			list = append(list, fmt.Sprintf(`{ name: %s-%s, %s, on: %[2]s, accounts: [A, B], subjects: "send.%[1]s.%[2]s"
				except: "$MQTT.>", grants { publish: "out.>" } }`, runtime, hook, s.places[runtime]))
		}
	}
	return "\ntransforms: [" + strings.Join(list, "\n") + "]\n"
}

func (s *twinSite) config() string {
	s.mqttAddrs = append(s.mqttAddrs, freeport.Addr(s))
	listener := fmt.Sprintf(`mqtt { listen: %q, js_api_timeout: "1m" }`, s.mqttAddrs[len(s.mqttAddrs)-1])
	return twinAccounts + jetStream(s.T) + listener + s.transforms()
}

// reload replaces the pipeline of each server, and the generation of the compiled-in transforms.
func (s *twinSite) reload() {
	s.reloads++
	const grant = `driver: probe, on: %s, accounts: [A, B]`
	for _, server := range s.servers {
		for _, hook := range publishHooks {
			was := fmt.Sprintf(grant, hook)
			server.Settings.Config = strings.Replace(server.Settings.Config, was, was+`, timeout: "1m"`, 1)
		}
		server.Reload()
	}
}

var twinTopologies = map[string]func(*twinSite){
	"one server": func(s *twinSite) {
		s.servers = []*testcluster.Server{startSingle(s.T, s.config())}
		s.from, s.via, s.to = s.servers[0].URL(), s.servers[0].URL(), s.servers[0].URL()
	},
	"three servers": func(s *twinSite) {
		s.servers = startCluster(s.T, testcluster.Options{}, s.config)
		s.from, s.via, s.to = s.servers[0].URL(), s.servers[1].URL(), s.servers[2].URL()
	},
	"leaf node": func(s *twinSite) {
		hub, leaf := startLinkedPair(s.T, s.config(), "")
		s.servers = []*testcluster.Server{hub}
		s.from, s.via, s.to = leaf.URL(), hub.URL(), leaf.URL()
	},
}

// startLinkedPair connects a leaf node to the account of the user ann, which its own clients log in as too.
func startLinkedPair(t *testing.T, hubConfig, leafConfig string) (hub, leaf *testcluster.Server) {
	hub, leaf = reserveSingle(t, testcluster.Options{}), reserveSingle(t, testcluster.Options{})
	address := hub.ReserveLeafAddr()
	launch(t, hub, hubConfig+fmt.Sprintf("\n"+`leafnodes { listen: %q, authorization { timeout: "1h" } }`, address))
	launch(t, leaf, leafConfig+fmt.Sprintf(`
		authorization { user: ann, password: pw }
		leafnodes { remotes: [{ url: "nats://ann:pw@%s", first_info_timeout: "30s" }] }`, address))
	leaf.AwaitLeafs(1)
	return hub, leaf
}

// patientClient connects without printing the errors that rejections send.
func patientClient(t *testing.T, url, user string) *nats.Conn {
	ignore := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	return natsgo.Connect(t, url, nats.UserInfo(user, "pw"), nats.NoReconnect(), ignore)
}

func sendOrder(t *testing.T, nc *nats.Conn, subject string, order probe.Order) {
	t.Helper()
	payload, err := json.Marshal(order)
	must(t, err)
	must(t, nc.Publish(subject, payload))
}

// describeMessage leaves out the one header by which a transform's message differs from its twin.
func describeMessage(m *nats.Msg) string {
	m.Header.Del("Trellis-Published-By")
	return fmt.Sprintf("%s %q %v", m.Subject, m.Data, map[string][]string(m.Header))
}

// receivers returns, by kind, a function that describes the next message on out.> of the account A.
func (s *twinSite) receivers() map[string]func() string {
	near, far := connect(s.T, s.via, "ann"), connect(s.T, s.to, "ann")
	js, err := near.JetStream(nats.MaxWait(5 * time.Second))
	must(s.T, err)
	for name, subject := range map[string]string{"OUT": "out.>", "ORDERS": "send.*.ingest"} {
		poll.Until(s, func() error {
			_, err := js.AddStream(&nats.StreamConfig{Name: name, Subjects: []string{subject}})
			return err
		})
	}
	var stored *nats.Subscription
	poll.Until(s, func() error {
		stored, err = js.SubscribeSync("out.>", nats.AckNone())
		return err
	})
	queue, err := far.QueueSubscribeSync("out.>", "workers")
	must(s.T, err)
	all := make(map[string]func() string)
	for kind, sub := range map[string]*nats.Subscription{
		"subscriber": natsgo.Subscribe(s, far, "out.>"), "queue group": queue, "stream": stored,
		"import": natsgo.Subscribe(s, connect(s.T, s.via, "pat"), "out.>"),
	} {
		all[kind] = func() string { return describeMessage(next(s.T, sub)) }
	}
	device := s.device(len(s.mqttAddrs) - 1)
	device.Subscribe("out/#", 1)
	all["MQTT"] = func() string {
		p := device.Expect(mqtt.PUBLISH)
		device.Acknowledge(p)
		return fmt.Sprintf("%s %q QoS %d, retain %t", p.Topic, p.Payload, p.QoS, p.Retain)
	}
	natsgo.Subscribe(s, near, "send.>")
	natsgo.Subscribe(s, connect(s.T, s.via, "pat"), "send.*.export")
	return all
}

func (s *twinSite) device(server int) *mqtt.Client {
	var c *mqtt.Client
	poll.Until(s, func() error {
		c = mqtt.Dial(s, s.mqttAddrs[server], 4)
		if ack := c.Connect(mqtt.Connect{User: "ann", Password: "pw"}); ack.Code != 0 {
			return fmt.Errorf("CONNACK has the code %d", ack.Code)
		}
		return nil
	})
	return c
}

// awaitInterest returns once all servers know the subscriptions so far. Interest travels in order within an account.
func (s *twinSite) awaitInterest(user string, urls ...string) {
	for _, there := range urls {
		inbox := nats.NewInbox()
		_, err := connect(s.T, there, user).Subscribe(inbox, func(m *nats.Msg) { _ = m.Respond(nil) })
		must(s.T, err)
		for _, here := range urls {
			nc := connect(s.T, here, user)
			poll.Until(s, func() error {
				_, err := nc.Request(inbox, nil, time.Second)
				return err
			})
		}
	}
}

// generateOrders returns numbered orders, and the messages that they must cause.
func generateOrders(
	random *rand.Rand, name string, template probe.Message,
) (orders []probe.Order, sent []probe.Message) {
	const count = 12
	for n := range count {
		order := probe.Order{Verdict: []string{"keep", "drop", "reject", "fail"}[n%4]}
		if n == count-1 { // it shows that nothing else has been sent
			order.Verdict = "keep"
		}
		for i := range 1 + random.IntN(3) {
			m := template
			m.Subject = []string{"out.a", "out.b.c", "out.old"}[random.IntN(3)]
			m.Payload = fmt.Sprintf("%s %d.%d", name, n, i)
			order.Publish = append(order.Publish, m)
		}
		orders = append(orders, order)
		if order.Verdict != "fail" {
			sent = append(sent, order.Publish...)
		}
	}
	return orders, sent
}

func take(receivers map[string]func() string, n int) map[string][]string {
	got := make(map[string][]string)
	for kind, receive := range receivers {
		for range n {
			got[kind] = append(got[kind], receive())
		}
	}
	return got
}

// retained describes what a new MQTT subscriber gets for the subjects of some messages, which must all be retained.
func (s *twinSite) retained(sent []probe.Message) error {
	want := make(map[string]string)
	for _, m := range sent {
		want[strings.NewReplacer(".", "/", "old", "new").Replace(m.Subject)] = m.Payload
	}
	for topic, payload := range want {
		device := s.device(0)
		device.Subscribe(topic, 1)
		p := device.Expect(mqtt.PUBLISH)
		device.Acknowledge(p)
		device.Disconnect()
		if p.Payload != payload || !p.Retain || p.QoS != 1 {
			return fmt.Errorf("the retained message of %s is %+v, want %q", topic, p, payload)
		}
	}
	return nil
}

func (s *twinSite) sendTwins(client *nats.Conn, device *mqtt.Client, sent []probe.Message) {
	for _, m := range sent {
		if m.QoS > 0 {
			topic := strings.ReplaceAll(m.Subject, ".", "/")
			device.Publish(mqtt.Packet{Topic: topic, Payload: m.Payload, QoS: m.QoS, Retain: m.Retain})
			continue
		}
		twin := &nats.Msg{Subject: m.Subject, Data: []byte(m.Payload), Header: nats.Header{}}
		for name, value := range m.Headers {
			twin.Header.Set(name, value)
		}
		must(s.T, client.PublishMsg(twin))
	}
}

func (s *twinSite) run() {
	receivers := s.receivers()
	ann, pat, bob := patientClient(s.T, s.from, "ann"), patientClient(s.T, s.via, "pat"), connect(s.T, s.via, "bob")
	bobs := natsgo.Subscribe(s, bob, "out.>")
	client, device := connect(s.T, s.servers[0].URL(), "ann"), s.device(0)
	s.awaitInterest("ann", s.from, s.via, s.to)
	if len(s.servers) > 1 {
		s.awaitInterest("pat", s.from, s.via, s.to)
	}
	random := rand.New(rand.NewPCG(155, 1))
	templates := []probe.Message{{}, {Headers: map[string]string{"Key": "value"}}, {QoS: 1}, {QoS: 1, Retain: true}}
	round := 0
	for _, runtime := range slices.Sorted(maps.Keys(s.places)) {
		for _, hook := range publishHooks {
			subject, template := "send."+runtime+"."+hook, templates[round%len(templates)]
			round++
			orders, sent := generateOrders(random, subject, template)
			for n, order := range orders {
				if s.reloads == 0 && n == len(orders)/2 {
					s.reload()
				}
				if hook == "import" {
					sendOrder(s.T, pat, subject, order)
				} else {
					sendOrder(s.T, ann, subject, order)
				}
			}
			got := take(receivers, len(sent))
			if template.Retain {
				poll.Until(s, func() error { return s.retained(sent) })
			}
			s.sendTwins(client, device, sent)
			for kind, want := range take(receivers, len(sent)) {
				if !slices.Equal(got[kind], want) {
					s.Fatalf("%s, %s:\n got %q\nwant %q", subject, kind, got[kind], want)
				}
			}
		}
		own := probe.Message{Subject: "out.a", Payload: "in B from " + runtime}
		sendOrder(s.T, bob, "send."+runtime+".publish", probe.Order{Publish: []probe.Message{own}})
		natsgo.Expect(s, bobs, own.Subject, own.Payload) // and nothing of A before it
	}
}

func TestPublicationBehavesLikeItsTwinFromAClient(t *testing.T) {
	t.Parallel()
	places := map[string]string{
		"compiled": "driver: probe", "process": goProcess(t) + `, timeout: "1m"`, "script": sendScript(t),
	}
	if testsize.Pick(false, true) {
		guest := runtimes.Guest{
			Package: "github.com/trellismq/trellis/test/system/plugins/probe", Contract: "Transform",
			Driver: "driver.Driver{}",
		}
		places["wasm"] = fmt.Sprintf("wasm: %q", guest.Build(t, t.TempDir())) + wasmLimits
	}
	for name, start := range twinTopologies {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &twinSite{T: t, places: places}
			start(s)
			s.run()
		})
	}
}
