//go:build integration

package flight

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/plugins/probe"
	"github.com/trellismq/trellis/wasm/script/bundler"
)

func TestMain(m *testing.M) { runtimes.Main(m, plugin.Drivers{Transform: probe.Driver{}}) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const (
	shortTimeout = 2 * time.Second
	pingInterval = 2 * time.Minute
	// noWriteDeadline is for a server on a manual clock, which may jump while a write is under way.
	noWriteDeadline = "write_deadline: \"24h\"\n"
)

// mask replaces "svc" in payloads without asking anyone. It also reads the subscriber, so it serves as the neighbour.
type mask struct{}

func (mask) Describe() transform.Description {
	return transform.Description{
		Name: "mask", Options: option.NewTable(), Deployable: true,
		Hooks: transform.OnPublish | transform.OnIngest | transform.OnDeliver,
		Reads: transform.Payload | transform.Subscriber, Writes: transform.Payload,
	}
}

func (m mask) Open(context.Context, *option.Settings, host.Host) (transform.Transformer, error) {
	return m, nil
}

func (mask) Close(context.Context) error { return nil }

func (mask) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		answer.Replace(transform.Change{}.WithPayload(bytes.Replace(m.Payload, []byte("svc"), []byte("masked"), 1)))
	}
	return nil
}

// site is a server with the transforms of a cell.
type site struct {
	*testcluster.Server
	cell
	t                   *testing.T
	entry               *testcluster.Server // of the publisher and the service; it may be the site's own
	clock               *clocktest.Manual   // nil unless the cell needs it
	dir                 string
	mqttAddr, webSocket string
	service             *service
	bystanders          []*nats.Conn // all clients but the publisher
}

func start(t *testing.T, c cell, v version) *site {
	s := &site{cell: c, t: t, dir: t.TempDir(), mqttAddr: freeport.Addr(t), webSocket: freeport.Addr(t)}
	var options testcluster.Options
	if c.hasManualClock() {
		s.clock = clocktest.NewAt(time.Now())
		options.Clock = s.clock
	}
	drivers := testcluster.Drivers()
	drivers.Transform = append(drivers.Transform, probe.Driver{}, mask{})
	cluster := testcluster.Start(t, options)
	s.Server = cluster.Reserve()
	s.Drivers = &drivers
	s.Settings.Standalone = !c.routed
	s.Settings.Config = s.config(v)
	s.Start()
	t.Cleanup(s.Stop) // before the removal of its store
	s.entry = s.Server
	if c.routed {
		s.entry = cluster.Add(testcluster.Settings{Routes: []string{s.RouteURL()}, Config: s.accounts(v)})
		cluster.AwaitMesh()
	}
	s.service = serve(t, c.delay, s.bystanderAt(s.entry.URL(), "ann"), s.bystanderAt(s.entry.URL(), "ivy"))
	if c.deployed {
		s.deploy(v)
	}
	if c.neighbour == otherTenant {
		request := api.DeployRequest{Name: "neighbour", Kind: api.Driver, Driver: "mask"}
		s.send("bob", request, map[string]any{"on": "deliver", "subjects": "call.>"}, nil)
	}
	return s
}

func (s *site) connect(url, user string, options ...nats.Option) *nats.Conn {
	// The errors are rejections, which the twin has too.
	ignoreErrors := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	options = append(options, nats.UserInfo(user, "pw"), nats.NoReconnect(), ignoreErrors)
	return natsgo.Connect(s.t, url, options...)
}

func (s *site) bystander(user string) *nats.Conn {
	if user == "web" {
		return s.bystanderAt("ws://"+s.webSocket, user)
	}
	return s.bystanderAt(s.URL(), user)
}

func (s *site) bystanderAt(url, user string) *nats.Conn {
	nc := s.connect(url, user)
	s.bystanders = append(s.bystanders, nc)
	return nc
}

// awaitInterest waits until both servers of a cluster know the subscriptions of the other. subjects are the
// receivers'.
func (s *site) awaitInterest(subjects ...string) {
	if !s.routed {
		return
	}
	s.AwaitInterest("A", "svc.>", 1)
	s.AwaitInterest("I", "svc.>", 1)
	for _, subject := range subjects {
		s.entry.AwaitInterest("A", subject, 1)
	}
}

// apply reloads or upgrades.
func (s *site) apply(v version) {
	if s.deployed {
		s.deploy(v)
		return
	}
	s.Settings.Config = s.config(v)
	s.Reload()
}

func (s *site) accounts(v version) string {
	jetStream := "enabled"
	if s.routed {
		jetStream = "disabled"
	}
	return fmt.Sprintf(`system_account: SYS, ping_interval: %q, authorization { timeout: 30 }
accounts {
  SYS { users: [{ user: sys, password: pw }] }
  A {
    users: [{ user: ann, password: pw }, { user: amy, password: pw }, { user: web, password: pw }]
    jetstream: %s, exports: [{ stream: "call.>" }], mappings { "in.*": %q }
  }
  B { users: [{ user: bob, password: pw }] }
  I {
    users: [{ user: ivy, password: pw }, { user: ian, password: pw }]
    imports: [{ stream: { account: A, subject: "call.>" } }]
  }
}
`, pingInterval, jetStream, v.mappedTo)
}

func (s *site) config(v version) string {
	config := s.accounts(v)
	config += fmt.Sprintf("websocket { listen: %q, no_tls: true, handshake_timeout: \"30s\" }\n", s.webSocket)
	if !s.routed {
		config += fmt.Sprintf("jetstream { store_dir: %q, sync_interval: \"1m\" }\n", s.dir)
		config += "deployments { accounts: [B] }\n"
	}
	if s.hasManualClock() {
		config += noWriteDeadline
	}
	if s.leafAddr != "" {
		config += fmt.Sprintf("leafnodes { listen: %q }\n", s.leafAddr)
	}
	if s.usesMQTT() {
		config += fmt.Sprintf("mqtt { listen: %q }\n", s.mqttAddr)
	}
	return config + "transforms: [\n" + s.neighbourEntry() + s.transformEntry(v) + "]\n"
}

func (s *site) neighbourEntry() string {
	const entry = "{ name: neighbour, driver: mask, on: deliver, accounts: [%s], subjects: %q }\n"
	switch s.neighbour {
	case otherAccount:
		return fmt.Sprintf(entry, "B", "call.>")
	case otherSubject:
		return fmt.Sprintf(entry, "A", "other.>")
	}
	return ""
}

func (s *site) transformEntry(v version) string {
	if s.deployed {
		return ""
	}
	options := s.options(v)
	options["name"] = "waits"
	switch s.runtime {
	case compiledIn:
		options["driver"] = "probe"
	case process:
		options["process"] = s.absolute(os.Args[0])
	case module:
		options["wasm"] = s.code()
	case script:
		options["script"] = s.code()
	}
	if v.mappedTo == "call.mask" {
		options = map[string]any{"name": "mask", "driver": "mask", "on": v.hook, "subjects": v.mappedTo}
	}
	s.exemptMQTT(options)
	text, err := json.Marshal(options)
	must(s.t, err)
	return string(bytes.ReplaceAll(text, []byte(`\u003e`), []byte(">"))) + "\n"
}

// options are those that a configured and a deployed transform share.
func (s *site) options(v version) map[string]any {
	account, memory := "A", 16<<20
	timeout := cmp.Or(s.timeout, shortTimeout)
	if v.hook == "import" {
		account = "I"
	}
	if s.isPatient() {
		timeout = testcluster.Patience * 4
	}
	if s.hasManualClock() {
		timeout = 10 * pingInterval
	}
	if v.generous {
		timeout += time.Second
		memory *= 2
	}
	options := map[string]any{
		"on": v.hook, "accounts": []string{account}, "subjects": []string{"call.ask", "call.fail"},
		"timeout": timeout.String(), "grants": map[string]any{"ask": []string{v.grant}},
	}
	if s.runtime == module || s.runtime == script {
		options["limits"] = map[string]any{"timeout": timeout.String(), "memory": memory}
	}
	return options
}

func (s *site) absolute(path string) string {
	path, err := filepath.Abs(path)
	must(s.t, err)
	return path
}

func (s *site) code() string {
	if s.runtime == module {
		return s.absolute("../../../wasm/testdata/services.wasm")
	}
	runtimes.LargeGuest(s.t)
	return s.absolute("../../system/plugins/testdata/probe.js")
}

func (s *site) deploy(v version) {
	request, read := api.DeployRequest{Name: "waits", Kind: api.WASM}, os.ReadFile
	if s.runtime == script {
		request.Kind = api.Script
		read = bundler.Build
	}
	code, err := read(s.code())
	must(s.t, err)
	options := s.options(v)
	s.exemptMQTT(options)
	s.send("sys", request, options, code)
}

// exemptMQTT lets MQTT store the originals of the messages that a transform changes on ingest.
func (s *site) exemptMQTT(options map[string]any) {
	if s.usesMQTT() && options["on"] == "ingest" {
		options["except"] = "$MQTT.>"
	}
}

func (s *site) send(user string, request api.DeployRequest, options map[string]any, code []byte) {
	text, err := json.Marshal(options)
	must(s.t, err)
	must(s.t, json.Unmarshal(text, &request.Options))
	nc := s.connect(s.URL(), user)
	defer nc.Close()
	_, err = client.New(nc).Deploy(s.t.Context(), request, code)
	must(s.t, err)
}

// passPingInterval moves the clock, and keeps the bystanders connected.
func (s *site) passPingInterval() {
	s.clock.Elapse(pingInterval)
	for _, nc := range s.bystanders {
		natsgo.Flush(s.t, nc) // the first receives the PING, and the second follows the PONG
		natsgo.Flush(s.t, nc)
	}
}
