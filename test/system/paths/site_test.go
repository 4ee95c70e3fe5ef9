//go:build integration

package paths

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

const (
	masked = "****"
	// clerk may read streams, create consumers and publish on open.>. It is in account A, like its administrator owner.
	clerk = "clerk"
)

// maskOn returns the operator's mask of orders.> at a hook.
func maskOn(hook string) string {
	const format = `{name: mask, driver: rule, on: %s, subjects: "orders.>", config: {rules: [{payload: '%q'}]}}`
	if hook == "ingest" {
		hook += othersMayStoreOriginals
	}
	return fmt.Sprintf(format+"\n", hook, masked)
}

// othersMayStoreOriginals follows the hook of a mask on ingest. It exempts MQTT and the account D.
const othersMayStoreOriginals = `, except: ["$MQTT.>", "a.>"]`

const siteConfig = `
	jetstream {}
	authorization { timeout: 30 }
	mqtt { listen: %q, js_api_timeout: "30s" }
	http: %q
	budgets { max_cpu: 10000 } # it counts elapsed time, also on a busy machine
	deployments { accounts: [A, D], max_grants { ask: [">"] }, rollback_window: 0s }
	accounts {
		A { jetstream: enabled, exports: [{stream: "orders.>"}, {stream: "open.>"}], users: [
			{user: owner, password: p}
			{user: device, password: p}
			{user: clerk, password: p, permissions {
				publish: ["open.>", "ask.>", "$JS.ACK.>", "$JS.API.CONSUMER.>", "$JS.API.DIRECT.GET.>"
					"$JS.API.STREAM.MSG.GET.*", "$JS.API.STREAM.INFO.*"]
				subscribe { deny: ["$SYS.REQ.>", "orders.closed"] }
			}}
		] }
		D { jetstream: enabled, users: [{user: renamer, password: p}], imports: [
			{stream: {account: A, subject: "orders.>"}, prefix: a}, {stream: {account: A, subject: "open.>"}, prefix: a}
		] }
	}
	transforms: [%s]
`

// site is a server with the stream ORDERS, which also captures open.orders.> and allows schedules, and the stream OPEN
// on open.copy.>.
type site struct {
	*testing.T
	server             *testcluster.Server
	mqttAddr, httpAddr string
	owner, clerk       *nats.Conn
	tenant             tenant
}

func startSite(t *testing.T, transforms string) *site {
	s := &site{T: t, mqttAddr: freeport.Addr(t), httpAddr: freeport.Addr(t)}
	s.server = testcluster.Start(t, testcluster.Options{}).Reserve()
	s.server.Settings.Standalone = true
	s.server.Settings.Config = fmt.Sprintf(siteConfig, s.mqttAddr, s.httpAddr, transforms)
	s.server.Start()
	s.owner = s.connect(owner)
	s.clerk = s.connect(clerk)
	s.tenant = tenantOn(t, s.server, owner)
	s.addStream(s.owner, "ORDERS", `"subjects": ["orders.>", "open.orders.>"], "allow_msg_schedules": true`)
	s.addStream(s.owner, "OPEN", `"subjects": ["open.copy.>"]`)
	return s
}

func (s *site) connect(user string) *nats.Conn {
	return connect(cell{T: s.T}, s.server.URL(), user)
}

func (s *site) must(err error) {
	s.Helper()
	must(0, err)(s)
}

// requestMsg sends a request, and reports whether permissions have refused it.
func requestMsg(t *testing.T, nc *nats.Conn, m *nats.Msg) (response *nats.Msg, refused bool) {
	t.Helper()
	sub := natsgo.Subscribe(t, nc, nc.NewInbox())
	defer func() { _ = sub.Unsubscribe() }()
	m.Reply = sub.Subject
	earlier := nc.LastError()
	must(0, nc.PublishMsg(m))(t)
	natsgo.Flush(t, nc)
	if err := nc.LastError(); err != earlier && errors.Is(err, nats.ErrPermissionViolation) {
		return nil, true
	}
	return must(sub.NextMsg(patience))(t), false
}

func request(t *testing.T, nc *nats.Conn, subject, payload string) (response *nats.Msg, refused bool) {
	t.Helper()
	return requestMsg(t, nc, &nats.Msg{Subject: subject, Data: []byte(payload)})
}

// ask returns the payload and the status of the response to a request.
func (s *site) ask(nc *nats.Conn, subject, payload string) string {
	s.Helper()
	return textOf(must(nc.Request(subject, []byte(payload), patience))(s))
}

func textOf(m *nats.Msg) string { return string(m.Data) + m.Header.Get("Description") }

// call is ask for a request to JetStream that must succeed.
func (s *site) call(nc *nats.Conn, subject, payload string) {
	s.Helper()
	if response := s.ask(nc, subject, payload); strings.Contains(response, `"error"`) {
		s.Fatalf("%s: %s", subject, response)
	}
}

func (s *site) addStream(nc *nats.Conn, name, fields string) {
	s.Helper()
	s.call(nc, "$JS.API.STREAM.CREATE."+name,
		fmt.Sprintf(`{"name": %q, "storage": "memory", "allow_direct": true, %s}`, name, fields))
}

// consumerRequest returns the request that creates a consumer with explicit acknowledgements.
func consumerRequest(stream, name, fields string) (subject, payload string) {
	return "$JS.API.CONSUMER.CREATE." + stream + "." + name, fmt.Sprintf(
		`{"stream_name": %q, "config": {"durable_name": %q, "ack_policy": "explicit", %s}}`, stream, name, fields)
}

func (s *site) addConsumer(nc *nats.Conn, stream, name, fields string) {
	s.Helper()
	subject, payload := consumerRequest(stream, name, fields)
	s.call(nc, subject, payload)
}

func (s *site) pull(nc *nats.Conn, stream, consumer string) *nats.Msg {
	s.Helper()
	return must(nc.Request("$JS.API.CONSUMER.MSG.NEXT."+stream+"."+consumer, nil, patience))(s)
}

// last waits for a message on a subject of a stream, and returns it as a direct get shows it.
func (s *site) last(nc *nats.Conn, stream, subject string) (m *nats.Msg) {
	s.Helper()
	poll.Until(s, func() error {
		m = must(nc.Request("$JS.API.DIRECT.GET."+stream+"."+subject, nil, patience))(s)
		if m.Header.Get("Status") == "404" {
			return fmt.Errorf("%s has no message on %s", stream, subject)
		}
		return nil
	})
	return m
}

// count returns the number of messages in a stream of account A.
func (s *site) count(stream string) int {
	s.Helper()
	var info struct{ State *struct{ Messages int } }
	response := s.ask(s.owner, "$JS.API.STREAM.INFO."+stream, "")
	if json.Unmarshal([]byte(response), &info) != nil || info.State == nil {
		s.Fatal(response)
	}
	return info.State.Messages
}

// reload changes the configuration.
func (s *site) reload(oldAndNew ...string) {
	s.server.Settings.Config = strings.NewReplacer(oldAndNew...).Replace(s.server.Settings.Config)
	s.server.Reload()
}

func (s *site) expect(got, want string) {
	s.Helper()
	if got != want {
		s.Errorf("got %q, want %q", got, want)
	}
}

func (s *site) expectPart(got, want string) {
	s.Helper()
	if !strings.Contains(got, want) {
		s.Errorf("got %q, want %q in it", got, want)
	}
}

// expectViolation checks that permissions have refused a connection's last message because of a subject.
func (s *site) expectViolation(nc *nats.Conn, subject string) {
	s.Helper()
	natsgo.Flush(s, nc)
	s.expectPart(fmt.Sprint(nc.LastError()), "Permissions Violation")
	s.expectPart(fmt.Sprint(nc.LastError()), fmt.Sprintf("%q", subject))
}
