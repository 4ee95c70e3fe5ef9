//go:build integration

package masks

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

const (
	patience = testcluster.Patience
	// The users: ann is in the account A, which has the orders, and ivy in I, which imports them.
	ann, ivy, password = "ann", "ivy", "pw"
)

// site is the servers of a cell.
type site struct {
	*testing.T
	cell
	// home speaks all protocols, and has the streams. Its leaf nodes are in the accounts A and I.
	home, leaf, importersLeaf *testcluster.Server
	// member has a route to neighbour, and a gateway to abroad. They have the transforms of home, and no link to it.
	member, neighbour, abroad *testcluster.Server

	dir                                        string
	mqttAddr, webSocketAddr, httpAddr, console string
	webhook                                    chan string
	entries                                    []entry
	orders                                     jetstream.Stream
}

// entry is a transform of the configuration.
type entry struct {
	name    string
	options []string
}

// audit publishes the payload of each message on "audited.NAME" on the subject in its setting "to", plus NAME.
type audit struct{ to string }

var auditTo = option.Text("to")

func (audit) Describe() transform.Description {
	return transform.Description{
		Name: "audit", Options: option.NewTable(auditTo), Hooks: transform.OnPublish,
		Reads: transform.Subject | transform.Payload, Effects: true,
	}
}

func (audit) Open(_ context.Context, settings *option.Settings, _ host.Host) (transform.Transformer, error) {
	return audit{to: auditTo.Get(settings)}, nil
}

func (audit) Close(context.Context) error { return nil }

func (a audit) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for n, m := range batch.Messages {
		answer.Keep()
		subject := bytes.Replace(m.Subject, []byte("audited"), []byte(a.to), 1)
		answer.Publish(n, transform.Publication{Subject: subject, Payload: m.Payload})
	}
	return nil
}

func must[T any](value T, err error) func(testing.TB) T {
	return func(tb testing.TB) T {
		tb.Helper()
		check(tb, err)
		return value
	}
}

func check(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// live returns the subject on which subscribers get what is published on "orders.NAME".
func (s *site) live(name string) string {
	if s.rename == byMapping || s.rename == byTransform {
		return "v2.orders." + name
	}
	return "orders." + name
}

// mapped returns the subject that publish transforms get for "orders.NAME".
func (s *site) mapped(name string) string {
	if s.rename == byMapping {
		return s.live(name)
	}
	return "orders." + name
}

// stored is live for the stream ORDERS.
func (s *site) stored(name string) string {
	if s.rename == byStream {
		return "archive." + name
	}
	return s.live(name)
}

func (s *site) entriesBeforeMask() []entry {
	entries := []entry{
		{"valid", []string{
			`driver: rule, on: publish, accounts: A, rejects_to: "dead.rejects"`,
			fmt.Sprintf(`subjects: ["orders.invalid", %q]`, s.live("invalid")),
			`config: {rules: [{reject: '"invalid card " + json.card'}]}`,
		}},
		{"audit", []string{
			`driver: audit, on: publish, accounts: A, subjects: "audited.>", grants: {publish: ["orders.>", "v2.>"]}`,
			fmt.Sprintf(`config: {to: %q}`, strings.TrimSuffix(s.mapped(""), ".")),
		}},
	}
	if s.rename == byTransform {
		entries = append(entries, entry{"rename", []string{
			`driver: mapping, on: publish, accounts: A, subjects: "orders.>", emit: "v2.orders.>"`,
			`config: {mappings: {"orders.>": "v2.orders.>"}}`,
		}})
	}
	return entries
}

func (s *site) mask() entry {
	account, orders := "A", "orders.>"
	if s.hook == "import" { // the importer knows only the subjects of its import
		account, orders = "I", s.live(">")
	}
	return entry{"mask", []string{
		fmt.Sprintf("driver: rule, on: %s, accounts: %s", s.hook, account),
		fmt.Sprintf(`subjects: [%q, "audited.>"]`, orders),
		`config: {rules: [{payload: 'json.with({"card": "****"})'}]}`,
	}}
}

func (s *site) commonConfig(jetStream string) string {
	var transforms []string
	for _, e := range s.entries {
		transforms = append(transforms, fmt.Sprintf("{name: %s, %s}", e.name, strings.Join(e.options, ", ")))
	}
	mappings := ""
	if s.rename == byMapping {
		mappings = `mappings { "orders.>": "v2.orders.>" }`
	}
	return fmt.Sprintf(`
		authorization { timeout: 30 }
		accounts {
			A { jetstream: %[1]s, users: [{user: ann, password: pw}]
				exports: [{stream: %[2]q}, {service: "$JS.API.>", response_type: stream}]
				%[3]s
			}
			I { jetstream: %[1]s, users: [{user: ivy, password: pw}]
				imports: [{stream: {account: A, subject: %[2]q}}
					{service: {account: A, subject: "$JS.API.>"}, to: "A.API.>"}]
			}
		}
		transforms: [%[4]s]
	`, jetStream, s.live(">"), mappings, strings.Join(transforms, "\n"))
}

// printedEdit finds the first edit in a refusal: the transform, the setting, and its key.
var printedEdit = regexp.MustCompile("give \"(\\w+)\" `((\\w+): [^`]*)`")

// apply starts or reloads home with the entries. It pastes the edits that refusals print.
func (s *site) apply(ownConfig string, try func() error) {
	for range 4 {
		s.home.Settings.Config = s.commonConfig("enabled") + ownConfig
		err := try()
		if err == nil {
			return
		}
		edit := printedEdit.FindStringSubmatch(err.Error())
		if edit == nil {
			s.Fatal(err)
		}
		e := &s.entries[slices.IndexFunc(s.entries, func(e entry) bool { return e.name == edit[1] })]
		e.options = slices.DeleteFunc(e.options, func(o string) bool { return strings.HasPrefix(o, edit[3]+":") })
		e.options = append(e.options, edit[2])
	}
	s.Fatalf("the printed edits do not mend the configuration:\n%s", s.home.Settings.Config)
}

func start(t *testing.T, c cell) *site {
	s := &site{
		T: t, cell: c, dir: t.TempDir(), webhook: make(chan string, 256),
		mqttAddr: freeport.Addr(t), webSocketAddr: freeport.Addr(t),
		httpAddr: freeport.Addr(t), console: freeport.Addr(t),
	}
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a failure shows as a missing message
		s.webhook <- fmt.Sprint(r.Header, string(body))
	}))
	t.Cleanup(receiver.Close)
	drivers := testcluster.Drivers()
	drivers.Transform = append(drivers.Transform, audit{})
	servers := testcluster.Start(t, testcluster.Options{})
	s.home = servers.Reserve()
	s.home.Drivers = &drivers
	s.home.Settings.Standalone = true
	leafAddr := s.home.ReserveLeafAddr()
	ownConfig := fmt.Sprintf(`
		jetstream { store_dir: %q, domain: home }
		mqtt { listen: %q, js_api_timeout: "30s" }
		websocket { listen: %q, no_tls: true, handshake_timeout: "30s" }
		leafnodes { listen: %q, authorization { timeout: 30 } }
		console { listen: %q }
		modules {
			httpapi { listen: %q }
			webhooks { endpoints: [{name: hook, account: A, stream: ORDERS, consumer: hook, url: %q
				secrets: ["whsec_%s"]}] }
		}`, s.dir, s.mqttAddr, s.webSocketAddr, leafAddr, s.console, s.httpAddr, receiver.URL, strings.Repeat("a", 32))

	s.entries = s.entriesBeforeMask()
	if s.order == maskFirst {
		s.entries = append(s.entries, s.mask())
	}
	s.apply(ownConfig, s.home.TryStart)
	addLeaf := func(user string) *testcluster.Server {
		return servers.Add(testcluster.Settings{Standalone: true, Config: fmt.Sprintf(`jetstream { domain: %s }
			leafnodes { remotes: [{url: "nats://%[1]s:pw@%s", first_info_timeout: "30s"}] }`, user, leafAddr)})
	}
	s.leaf = addLeaf(ann)
	s.importersLeaf = addLeaf(ivy)
	s.home.AwaitLeafs(2)
	s.addOrders()
	if s.order == streamsFirst {
		s.entries = append(s.entries, s.mask())
		s.apply(ownConfig, s.home.TryReload)
	}

	settings := testcluster.Settings{Config: s.commonConfig("disabled")}
	near, far := servers.ReserveCluster("near", 2, settings), servers.ReserveCluster("far", 1, settings)
	s.member, s.neighbour, s.abroad = near[0], near[1], far[0]
	s.member.Settings.Gateways = []string{testcluster.Remote(s.abroad)}
	s.neighbour.Settings.Gateways = s.member.Settings.Gateways
	s.abroad.Settings.Gateways = []string{testcluster.Remote(s.member)}
	for _, server := range slices.Concat(near, far) {
		server.Drivers = &drivers
		server.Start()
	}
	servers.AwaitSuperCluster()
	return s
}

func (s *site) addOrders() {
	config := jetstream.StreamConfig{
		Name: "ORDERS", Subjects: []string{s.live(">")},
		RePublish: &jetstream.RePublish{Source: s.stored(">"), Destination: "republished.>"},
	}
	if s.rename == byStream {
		config.SubjectTransform = &jetstream.SubjectTransformConfig{Source: "orders.>", Destination: "archive.>"}
	}
	s.orders = s.addStream(s.connect(ann), config)
	s.addStream(s.connect(ann), jetstream.StreamConfig{Name: "DEAD", Subjects: []string{"dead.>"}})
	must(s.orders.CreateConsumer(s.Context(), jetstream.ConsumerConfig{Durable: "hook"}))(s)
}

// connect returns a client of home.
func (s *site) connect(user string) *nats.Conn { return s.connectTo(s.home.URL(), user) }

func (s *site) connectTo(url, user string) *nats.Conn {
	ignoreRejections := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	return natsgo.Connect(s, url, nats.UserInfo(user, password), nats.NoReconnect(), ignoreRejections)
}

func (s *site) addStream(nc *nats.Conn, config jetstream.StreamConfig) jetstream.Stream {
	s.Helper()
	config.AllowDirect = true
	return must(must(jetstream.New(nc))(s).CreateStream(s.Context(), config))(s)
}

// awaitStored waits until a stream has at least n messages.
func (s *site) awaitStored(stream jetstream.Stream, n int) {
	s.Helper()
	poll.Until(s, func() error {
		info := must(stream.Info(s.Context()))(s)
		if info.State.Msgs < uint64(n) {
			return fmt.Errorf("%s has %d of %d messages", info.Config.Name, info.State.Msgs, n)
		}
		return nil
	})
}

// call sends an HTTP request as ann, and returns the body of a successful response.
func (s *site) call(client *http.Client, method, url, body string) io.Reader {
	s.Helper()
	request := must(http.NewRequestWithContext(s.Context(), method, url, strings.NewReader(body)))(s)
	request.SetBasicAuth(ann, password)
	if body != "" {
		request.Header.Set("Content-Type", "application/json")
	}
	response := must(client.Do(request))(s)
	s.Cleanup(func() { _ = response.Body.Close() })
	if response.StatusCode >= http.StatusMultipleChoices {
		s.Fatalf("%s: %s: %s", url, response.Status, must(io.ReadAll(response.Body))(s))
	}
	return response.Body
}
