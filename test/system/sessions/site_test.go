//go:build integration

package sessions

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/histories"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// timeout outlasts two ack waits, and the back-off of the webhook.
const timeout = 90 * time.Second

// The MQTT clients besides those of package histories.
const (
	sensor  = "sensor"
	steady  = "steady"
	slow    = "slow"
	watcher = "watcher" // subscribes with QoS 0
	healthy = "healthy"
	hung    = "hung"
)

// site is the servers with their clients.
type site struct {
	*testcluster.Cluster
	t           *testing.T
	dir         string
	listeners   []listeners // by server
	authorities [2]certificates
	admin       *nats.Conn
	clients     map[string]*client
	reader      *reader
	receiver    *receiver
	setup
	ledger
}

func startSite(t *testing.T, servers int, u setup, events api.StreamConfig) *site {
	s := &site{
		Cluster: testcluster.Start(t, testcluster.Options{}), t: t, dir: t.TempDir(), setup: u,
		reader: &reader{got: make(map[uint64]int), lastID: "0"},
	}
	s.retained = make(map[string]string)
	for i := range s.authorities {
		a := certstest.NewAuthority(t, fmt.Sprint("authority ", i))
		s.authorities[i] = certificates{a, a.Issue(t, certstest.Localhost())}
	}
	s.startReceiver()
	var routes []string
	for range servers {
		routes = append(routes, s.Reserve().RouteURL())
		s.listeners = append(s.listeners, listeners{
			mqtt: freeport.Addr(t), secondMQTT: freeport.Addr(t), http: freeport.Addr(t), secondHTTP: freeport.Addr(t),
		})
	}
	for i, server := range s.Servers {
		server.Settings = testcluster.Settings{Standalone: servers == 1, Routes: routes}
		s.configure(i)
		server.Start()
	}
	if servers > 1 {
		s.AwaitMesh()
	}
	s.connectAdmin()
	events.Replicas = servers
	s.mustCall("STREAM.CREATE.EVENTS", events, nil)
	s.createHookConsumer()
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	go s.reader.run(ctx)
	s.addClients()
	s.awaitRest()
	s.visitAsAbsent()
	return s
}

// configure gives a server the current setup for its next start or reload, and points the clients to it.
func (s *site) configure(server int) {
	s.Servers[server].Settings.Config = s.config(server)
	s.listeners[server].setup = s.setup
	if server == len(s.Servers)-1 {
		s.reader.access.Store(s.httpAccess(server))
	}
}

func (s *site) addClients() {
	device := persistent(histories.Device)
	device.Will = &mqtt.Packet{Topic: statusTopic, Payload: "offline", QoS: 1, Retain: true}
	watched := []mqtt.Filter{{Topic: "data/watched"}, {Topic: "state/+"}}
	s.clients = make(map[string]*client)
	for i, c := range []*client{
		{level: 5, request: device},
		{level: 5, request: mqtt.Connect{ID: histories.Worker}, filters: filter("$share/solo/tasks", 2)},
		{level: 4, request: persistent(histories.Subscriber), filters: filter("data/#", 2)},
		{level: 5, request: persistent(histories.Publisher)},
		{level: 5, request: mqtt.Connect{ID: sensor, User: sensor}},
		{level: 5, request: persistent(steady), filters: filter("data/+", 1)},
		{level: 4, request: persistent(slow), filters: filter("data/+", 1), pause: 50 * time.Millisecond},
		{level: 5, request: persistent(healthy), filters: filter("$share/g/jobs", 1)},
		{level: 4, request: mqtt.Connect{ID: watcher}, filters: watched},
		{level: 5, request: persistent(hung), filters: filter("$share/g/jobs", 1), hangs: true},
	} {
		c.site = s
		c.server = i % len(s.Servers)
		s.clients[c.request.ID] = c
	}
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// await repeats a check until it passes.
func (s *site) await(check func() error) {
	s.t.Helper()
	start := time.Now()
	for err := check(); err != nil; err = check() {
		if time.Since(start) > timeout {
			s.t.Fatal(err)
		}
		time.Sleep(20*time.Millisecond + time.Since(start)/4)
	}
}

// request decodes the response into result, unless that is nil.
func (s *site) request(m *nats.Msg, result any) error {
	response, err := s.admin.RequestMsg(m, 5*time.Second)
	if err != nil || len(response.Data) == 0 {
		return err
	}
	var outcome api.Response
	err = json.Unmarshal(response.Data, &outcome)
	if outcome.Error != nil {
		return fmt.Errorf("%s: %w", m.Subject, outcome.Error)
	}
	if result != nil {
		err = errors.Join(err, json.Unmarshal(response.Data, result))
	}
	return err
}

// mustCall repeats a request to the JetStream API until it succeeds. body may be nil.
func (s *site) mustCall(operation string, body, result any) {
	s.t.Helper()
	m := nats.NewMsg("$JS.API." + operation)
	if body != nil {
		data, err := json.Marshal(body)
		s.must(err)
		m.Data = data
	}
	s.await(func() error { return s.request(m, result) })
}

// stall cuts a server off from the others for a time, and returns a function that waits for the end of that.
func (s *site) stall(server int, d time.Duration) (wait func()) {
	end := time.Now().Add(d)
	for i, other := range s.Servers {
		if i != server && d > 0 {
			link := s.Link(s.Servers[server], other)
			link.Stall()
			time.AfterFunc(d, link.Heal)
		}
	}
	return func() { time.Sleep(time.Until(end)) }
}
