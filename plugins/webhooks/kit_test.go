package webhooks_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const (
	secret      = "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="
	otherSecret = "whsec_YWJjZGVmZ2hpamtsbW5vcHFyc3R1dnd4eXphYmNkZWY="
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// request is what a receiver has got.
type request struct {
	*http.Request
	body string
	at   time.Time
}

func (r request) id() string { return r.Header.Get("webhook-id") }

func (r request) verify(secret string) error {
	verifier, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		return err
	}
	return verifier.VerifyIgnoringTimestamp([]byte(r.body), r.Header)
}

// receiver records requests. It is down until it is started.
type receiver struct {
	t       *testing.T
	address string
	server  *http.Server

	mu       sync.Mutex
	requests []request
}

func newReceiver(t *testing.T) *receiver { return &receiver{t: t, address: freeport.Addr(t)} }

func accept(http.ResponseWriter, request) {}

func respond(status int) func(http.ResponseWriter, request) {
	return func(w http.ResponseWriter, _ request) { w.WriteHeader(status) }
}

func (r *receiver) start(handle func(http.ResponseWriter, request)) *receiver {
	listener, err := vnet.Current().Host("receiver").Listen(r.t.Context(), "tcp", r.address)
	check(r.t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, h *http.Request) {
		body, err := io.ReadAll(h.Body)
		if err != nil {
			return
		}
		got := request{h, string(body), time.Now()}
		r.mu.Lock()
		r.requests = append(r.requests, got)
		r.mu.Unlock()
		handle(w, got)
	})}
	r.server = server
	go server.Serve(listener)
	r.t.Cleanup(func() { server.Close() })
	return r
}

func (r *receiver) all() []request {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.requests)
}

// await waits for at least n requests.
func (r *receiver) await(n int) []request {
	r.t.Helper()
	poll.Until(r.t, func() error {
		if got := len(r.all()); got < n {
			return fmt.Errorf("the receiver has %d requests, want %d", got, n)
		}
		return nil
	})
	return r.all()
}

// endpoint returns the entry that sends the consumer of that name to the receiver. options may replace its own.
func (r *receiver) endpoint(name, options string) string {
	return fmt.Sprintf("{ name: %s, account: APP, stream: ORDERS, consumer: %[1]s, url: %q, secrets: [%q]\n%s }\n",
		name, "http://"+r.address+"/hook?key=hidden", secret, options)
}

// site is a server or cluster on the virtual network. Its clients are on the last server.
type site struct {
	*testcluster.Cluster
	t       *testing.T
	dir     string
	monitor string
	js      jetstream.JetStream
	sys     *nats.Conn
}

// startSite starts servers, and creates the streams ORDERS and DEAD. config is from [endpoints].
func startSite(t *testing.T, servers int, config string) *site {
	s := &site{t: t, dir: t.TempDir(), monitor: freeport.Addr(t)}
	s.Cluster = testcluster.Start(t, testcluster.Options{})
	var routes []string
	for range servers {
		routes = append(routes, s.Reserve().RouteURL())
	}
	for _, server := range s.Servers {
		server.Settings = testcluster.Settings{Standalone: servers == 1, Routes: routes}
		server.Settings.Config = s.config(server, config)
		server.Start()
	}
	s.connect()
	s.createStream("ORDERS")
	s.createStream("DEAD")
	return s
}

func endpoints(entries ...string) string {
	return "modules { webhooks { endpoints: [\n" + strings.Join(entries, "") + "] } }\n"
}

func (s *site) last() *testcluster.Server { return s.Servers[len(s.Servers)-1] }

func (s *site) config(server *testcluster.Server, config string) string {
	if server == s.last() {
		config += fmt.Sprintf("\nhttp: %q", s.monitor)
	}
	return fmt.Sprintf(`jetstream { store_dir: %q }
		accounts {
			APP { jetstream: enabled, users: [{ user: app, password: app }] }
			SYS { users: [{ user: sys, password: sys }] }
		}
		system_account: SYS
		%s`, s.dir+"/"+server.Name, config)
}

func (s *site) connect() { s.connectTo(s.last()) }

func (s *site) connectTo(server *testcluster.Server) {
	js, err := jetstream.New(server.Connect(nats.UserInfo("app", "app")))
	check(s.t, err)
	s.js = js
	s.sys = server.Connect(nats.UserInfo("sys", "sys"))
}

func (s *site) reload(config string) {
	for _, server := range s.Servers {
		server.Settings.Config = s.config(server, config)
		server.Reload()
	}
}

func (s *site) createStream(name string) {
	s.t.Helper()
	poll.Until(s.t, func() error {
		_, err := s.js.CreateStream(s.t.Context(), jetstream.StreamConfig{
			Name: name, Subjects: []string{strings.ToLower(name) + ".>"}, Replicas: len(s.Servers),
		})
		return err
	})
}

// createConsumer gives it order per subject, and dead letters.
func (s *site) createConsumer(name string, maxDeliver int) {
	s.t.Helper()
	s.create(jetstream.ConsumerConfig{Durable: name, MaxDeliver: maxDeliver, Metadata: map[string]string{
		"trellis.order_by": "subject", "trellis.dead_letter": "dead." + name,
	}})
}

func (s *site) create(config jetstream.ConsumerConfig) {
	s.t.Helper()
	poll.Until(s.t, func() error {
		_, err := s.js.CreateOrUpdateConsumer(s.t.Context(), "ORDERS", config)
		return err
	})
}

// publish stores each payload under a key of its own name.
func (s *site) publish(payloads ...string) {
	s.t.Helper()
	for _, payload := range payloads {
		_, err := s.js.Publish(s.t.Context(), "orders."+strings.Fields(payload)[0], []byte(payload))
		check(s.t, err)
	}
}

// awaitDone waits until a consumer has nothing left, and returns how many deliveries it has made.
func (s *site) awaitDone(name string) (deliveries uint64) {
	s.t.Helper()
	poll.Until(s.t, func() error {
		consumer, err := s.js.Consumer(s.t.Context(), "ORDERS", name)
		if err != nil {
			return err
		}
		info := consumer.CachedInfo()
		if info.NumPending > 0 || info.NumAckPending > 0 {
			return fmt.Errorf("%d messages wait, and %d are unacknowledged", info.NumPending, info.NumAckPending)
		}
		deliveries = info.Delivered.Consumer
		return nil
	})
	return deliveries
}

func (s *site) expectDeliveries(name string, want uint64) {
	s.t.Helper()
	if got := s.awaitDone(name); got != want {
		s.t.Errorf("the consumer %s has made %d deliveries, want %d", name, got, want)
	}
}

// awaitDeadLetters returns the reasons of exactly n dead letters, by payload.
func (s *site) awaitDeadLetters(n uint64) map[string]string {
	s.t.Helper()
	stream, err := s.js.Stream(s.t.Context(), "DEAD")
	check(s.t, err)
	poll.Until(s.t, func() error {
		info, err := stream.Info(s.t.Context())
		if err == nil && info.State.Msgs != n {
			return fmt.Errorf("there are %d dead letters, want %d", info.State.Msgs, n)
		}
		return err
	})
	reasons := make(map[string]string)
	for i := range n {
		m, err := stream.GetMsg(s.t.Context(), i+1)
		check(s.t, err)
		reasons[string(m.Data)] = m.Header.Get("Trellis-Reason")
	}
	return reasons
}

func (s *site) get(path string) (status int, body string) {
	s.t.Helper()
	client := vnet.HTTPClient()
	defer client.CloseIdleConnections()
	response, err := client.Get("http://" + s.monitor + path)
	check(s.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	check(s.t, err)
	return response.StatusCode, string(text)
}

// metric returns the value of the first series of the module that has a label, or "".
func (s *site) metric(name, label string) string {
	_, page := s.get("/metrics")
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "gnatsd_webhooks_"+name+"{") && strings.Contains(line, label) {
			return strings.TrimSpace(line[strings.LastIndexByte(line, ' '):])
		}
	}
	return ""
}

func (s *site) awaitMetric(name, label, want string) {
	s.t.Helper()
	poll.Until(s.t, func() error {
		if got := s.metric(name, label); got != want {
			time.Sleep(200 * time.Millisecond)
			return fmt.Errorf("%s{%s} is %q, want %s", name, label, got, want)
		}
		return nil
	})
}

// awaitDoctor waits until the findings contain all texts. Without texts, it waits until there are none.
func (s *site) awaitDoctor(texts ...string) {
	s.t.Helper()
	poll.Until(s.t, func() error {
		m, err := s.sys.Request("$SYS.REQ.SERVER."+s.last().ID()+"."+doctor.Check.Name(), []byte("{}"), time.Minute)
		if err != nil {
			return err
		}
		var response struct{ Data doctor.Result }
		check(s.t, json.Unmarshal(m.Data, &response))
		var lines string
		for _, f := range response.Data.Findings {
			lines += f.Name + " " + f.Error() + "\n"
		}
		s.expectNoSecret(lines)
		isMissing := slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(lines, text) })
		if isMissing || response.Data.OK != (len(texts) == 0) {
			time.Sleep(200 * time.Millisecond)
			return fmt.Errorf("doctor says %s, want %q", m.Data, texts)
		}
		return nil
	})
}

func (s *site) expectNoSecret(text string) {
	s.t.Helper()
	if strings.Contains(text, "hidden") || strings.Contains(text, strings.TrimPrefix(secret, "whsec_")) {
		s.t.Fatalf("a secret is in %s", text)
	}
}
