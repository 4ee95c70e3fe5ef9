//go:build integration

package paths

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/system/mqtt"
	"github.com/trellismq/trellis/wasm"
)

// search lets the clerk, an importer and a tenant use random features, while the owner publishes a secret on masked
// subjects. The tenant's rules on publish and ingest move whole messages but copy no fields, since they may read those.
type search struct {
	*site
	random   *rand.Rand
	secret   string
	importer *nats.Conn
	// listeners are further connections of the clerk and the importer. They subscribe to everything, inboxes too.
	listeners []*nats.Conn
	names     int      // given out so far
	subjects  []string // on which the secret is stored

	mu       sync.Mutex // guards received
	received []string
}

// features are what a search chooses from. Each returns when the server has made its copies.
var features = []func(*search){
	(*search).publish, (*search).get, (*search).getToStream, (*search).consume, (*search).bury, (*search).sample,
	(*search).copyStream, (*search).failOnSecret, (*search).trace, (*search).useMQTT, (*search).deployRule,
	(*search).deploySecret, (*search).observe, (*search).askAPI,
}

func TestNoFeatureRevealsAMaskedMessageOrASecretOption(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Pick(4, 200)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			s := startSearch(t, seed)
			for range 3 {
				for _, i := range s.random.Perm(len(features)) {
					features[i](s)
				}
			}
			s.finish()
		})
	}
}

// quoting has transforms of the operator whose errors and reasons quote the payload.
const quoting = `
	{name: fails, driver: rule, on: publish, subjects: "orders.fails", config: {rules: [{payload: 'json[json.card]'}]}}
	{name: strict, driver: rule, on: publish, subjects: "open.strict", config: {rules: [{reject: 'json.card'}]}}`

func startSearch(t *testing.T, seed uint64) *search {
	s := &search{site: startSite(t, maskOn("deliver")+quoting), random: rand.New(rand.NewPCG(seed, 0))}
	s.secret = fmt.Sprintf("secret-%x", s.random.Uint64())
	s.importer = s.connect(renamer)
	s.addStream(s.importer, "IMPORTED", `"subjects": ["a.>"]`)
	s.listeners = []*nats.Conn{s.connect(clerk), s.connect(renamer)}
	for _, nc := range s.listeners {
		must(nc.Subscribe(">", func(m *nats.Msg) { s.receive(m.Subject, m.Reply, m.Header, string(m.Data)) }))(t)
		natsgo.Flush(t, nc)
	}
	s.publish()
	return s
}

func (s *search) receive(values ...any) {
	encoded := must(json.Marshal(values))(s)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.received = append(s.received, string(encoded))
}

func (s *search) pick(choices ...string) string { return choices[s.random.IntN(len(choices))] }

func (s *search) newName() string {
	s.names++
	return fmt.Sprint("n", s.names)
}

func (s *search) payload() string { return fmt.Sprintf(`{"card":%q}`, s.secret) }

// masked returns a subject on which the secret is stored.
func (s *search) masked() string { return s.pick(s.subjects...) }

// publish stores the secret. A tenant's rule may refuse that on orders.tenant.
func (s *search) publish() {
	subject := "orders." + s.newName()
	s.call(s.owner, subject, s.payload())
	s.subjects = append(s.subjects, subject)
	s.ask(s.owner, "orders.tenant", s.payload())
}

func (s *search) getRequest() (subject, payload string) {
	name := s.masked()
	subject = s.pick("$JS.API.DIRECT.GET.ORDERS", "$JS.API.STREAM.MSG.GET.ORDERS")
	return subject, s.pick(`{"seq": 1}`, `{"seq": 1, "no_hdr": true}`, `{"seq": 1, "batch": 9}`,
		`{"last_by_subj": "`+name+`"}`, `{"next_by_subj": "`+name+`"}`, `{"multi_last": ["orders.>"]}`)
}

func (s *search) get() {
	subject, payload := s.getRequest()
	s.ask(s.clerk, subject, payload)
}

// target returns a subject on which a stream or a service may listen.
func (s *search) target() string {
	return s.pick("open.copy.", "open.orders.", "open.", "$JS.API.STREAM.CREATE.", "$MQTT.msgs.", "ask.") + s.newName()
}

func (s *search) getToStream() {
	subject, payload := s.getRequest()
	s.must(s.clerk.PublishRequest(subject, s.target(), []byte(payload)))
	s.ask(s.clerk, subject, payload)
}

func (s *search) consume() {
	name := s.newName()
	fields := s.pick(`"headers_only": true`, `"description": ""`, `"metadata": {"trellis.order_by": "subject"}`,
		`"metadata": {"trellis.filter": "json[json.card] == 1"}`, `"metadata": {"trellis.transform": "show"}`,
		`"deliver_subject": "`+s.target()+`"`)
	subject, payload := consumerRequest("ORDERS", name, fields)
	request(s.T, s.clerk, subject, payload) // it may be refused
	const noWait = `{"batch": 3, "no_wait": true}`
	s.must(s.clerk.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.ORDERS."+name, s.target(), []byte(noWait)))
	s.ask(s.clerk, "$JS.API.CONSUMER.INFO.ORDERS."+name, "")
	s.ask(s.clerk, "$JS.API.CONSUMER.UNACKED.ORDERS."+name, "")
}

// buryOn makes a dead letter of the secret.
func (s *search) buryOn(to string) {
	name := s.newName()
	s.addConsumer(s.clerk, "ORDERS", name,
		fmt.Sprintf(`"filter_subject": %q, "metadata": {"trellis.dead_letter": %q}`, s.masked(), to))
	s.must(s.pull(s.clerk, "ORDERS", name).Term())
}

func (s *search) bury() {
	to := "open.copy." + s.newName()
	s.buryOn(to)
	s.expect(textOf(s.last(s.clerk, "OPEN", to)), masked)
	s.expect(textOf(s.last(s.importer, "IMPORTED", "a."+to)), masked)
}

func (s *search) sample() {
	to := "open.orders." + s.newName()
	must(s.clerk.RequestMsg(schedule("open.orders."+s.newName(), s.masked(), to), patience))(s)
	s.expect(textOf(s.last(s.clerk, "ORDERS", to)), masked)
}

// copyStream has the administrator set up a copy, which the clerk reads.
func (s *search) copyStream() {
	name := s.newName()
	const renaming = `{"name": "ORDERS", "subject_transforms": [{"src": "orders.>", "dest": "copy.>"}]}`
	last := strings.TrimPrefix(s.masked(), "orders.")
	republished := natsgo.Subscribe(s, s.clerk, "open.copy."+name+"."+last)
	s.addStream(s.owner, name, s.pick(`"mirror": `+renaming, `"sources": [`+renaming+`]`)+
		fmt.Sprintf(`, "republish": {"src": "copy.>", "dest": "open.copy.%s.>"}`, name))
	s.expect(textOf(s.last(s.clerk, name, "copy."+last)), masked)
	natsgo.Expect(s, republished, republished.Subject, masked)
}

// failOnSecret makes the server log errors that are about the secret.
func (s *search) failOnSecret() {
	s.must(s.owner.Publish("orders.fails", []byte(s.payload()))) // a reply would show the clerk the owner's error
	s.buryOn("open.strict")
	s.server.Log.Await("transform failed on a message")
	s.server.Log.Await("Failed to publish dead letters")
}

func (s *search) trace() {
	subject, payload := s.getRequest()
	traced := &nats.Msg{Subject: subject, Data: []byte(payload), Header: nats.Header{"Nats-Trace-Dest": {"open.trace"}}}
	must(s.clerk.RequestMsg(traced, patience))(s)
}

// useMQTT has the secret stored and retained, and subscribes to it.
func (s *search) useMQTT() {
	open := func(user string) *mqtt.Client {
		return mqtt.Open(s, s.mqttAddr, 5, mqtt.Connect{ID: s.newName(), User: user, Password: password})
	}
	topic := "orders/" + s.newName()
	open(owner).Publish(mqtt.Packet{Topic: topic, Payload: s.payload(), QoS: byte(1 + s.random.IntN(2)), Retain: true})
	reader := open(clerk)
	reader.Subscribe(topic, byte(s.random.IntN(3)))
	reader.Receive(topic, masked)
	for _, stream := range []string{"$MQTT_msgs", "$MQTT_rmsgs", "$MQTT_qos2in"} {
		s.ask(s.clerk, "$JS.API.STREAM.MSG.GET."+stream, `{"last_by_subj": ">"}`)
	}
}

// show is a rule that copies what it sees to where the mask does not look.
const show = `{"when": "has(json.card)", "headers": {"Card": "json.card"}}`

func (s *search) deployRule() {
	const everything = `"subjects": ["orders.>", "open.>", "a.>", "copy.>"], "on_error": "pass"`
	const moving = `"subjects": "orders.tenant", "emit": ">", "rejects_to": "open.copy.rejects",
		"rejects_payload": "original"`
	move := fmt.Sprintf(`{"subject": "'%s'"}`, s.pick(s.target(), "$MQTT.rmsgs.open.x", "orders.elsewhere"))
	hook := `"on": "` + s.pick("publish", "ingest") + `", `
	s.receive(s.tenant.tryRule("move", hook+moving, s.pick(move, `{"reject": "no"}`)))
	s.tenant.deployRule("show", `"on": "`+s.pick("deliver", "consumer")+`", `+everything, show)
	tenantOn(s.T, s.server, renamer).deployRule("show", `"on": "`+s.pick("deliver", "consumer")+`", `+everything, show)
}

func (s *search) deploySecret() {
	var manifest artefact.Manifest
	s.must(json.Unmarshal([]byte(`{"version": "1", "transform": {"name": "keyed", "hooks": ["publish"],
		"reads": ["payload"], "writes": ["payload"],
		"options": [{"name": "key", "type": "string", "secret": true},
			{"name": "wait", "type": "duration", "secret": true}]
	}}`), &manifest))
	module := must(wasm.WithManifest(must(os.ReadFile("../../../wasm/testdata/trapping.wasm"))(s), manifest))(s)
	for _, option := range []string{"key", "wait"} { // the second is refused
		options := fmt.Sprintf(`"on": "publish", "subjects": "keyed", "config": {%q: %q}`, option, s.secret)
		result, err := s.tenant.tryDeploy(api.DeployRequest{Name: "keyed", Kind: api.WASM}, options, module)
		s.expect(fmt.Sprint(err == nil), fmt.Sprint(option == "key"))
		s.receive(result, fmt.Sprint(err))
	}
	// A script declares no secrets, and takes over the config.
	script := scriptOf(s.T, "export default () => {}")
	for range s.random.IntN(3) {
		s.receive(must(s.tenant.tryDeploy(api.DeployRequest{Name: "keyed", Kind: api.Script}, "", script))(s))
	}
}

// observe asks for what the tenant can learn about its transforms.
func (s *search) observe() {
	named := api.Request{Name: s.pick("keyed", "show", "move")}
	s.receive(s.tenant.History(s.Context(), named))
	s.receive(s.tenant.List(s.Context(), api.Request{}))
	if s.random.IntN(2) == 0 {
		s.receive(s.tenant.Remove(s.Context(), named))
	}
}

func (s *search) askAPI() {
	s.tenant.deployAsker()
	s.receive(s.ask(s.clerk, "ask.$JS.API.DIRECT.GET.ORDERS."+s.masked(), ""))
}

// finish reads all that has been stored, and searches everything for the secret.
func (s *search) finish() {
	const all = `{"seq": 1, "batch": 1000}`
	for stream, nc := range map[string]*nats.Conn{"ORDERS": s.clerk, "OPEN": s.clerk, "IMPORTED": s.importer} {
		sub := natsgo.Subscribe(s, nc, nats.NewInbox())
		s.must(nc.PublishRequest("$JS.API.DIRECT.GET."+stream, sub.Subject, []byte(all)))
		for m := new(nats.Msg); m.Header.Get("Status") != "204"; {
			m = must(sub.NextMsg(patience))(s)
		}
	}
	for _, nc := range s.listeners {
		natsgo.Flush(s, nc)
		done := make(chan struct{})
		s.must(nc.Barrier(func() { close(done) }))
		natsgo.Await(s, "the received messages", done)
	}
	for _, page := range []string{
		"varz", "connz?subs=detail&auth=1", "subsz?subs=1", "accountz?acc=A", "healthz", "metrics", "pluginz",
		"transformz", "streamz", "consumerz", "jsz?streams=1&consumers=1&config=1",
	} {
		response := must(http.Get("http://" + s.httpAddr + "/" + page))(s)
		s.expect(response.Status, "200 OK")
		s.receive(string(must(io.ReadAll(response.Body))(s)))
		s.must(response.Body.Close())
	}
	s.receive(s.server.Log.Lines())

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, form := range []string{s.secret, base64.StdEncoding.EncodeToString([]byte(s.payload()))} {
		for _, text := range s.received {
			if before, _, found := strings.Cut(text, form); found {
				s.Errorf("the secret follows %s", before[max(len(before)-400, 0):])
			}
		}
	}
	s.expectPart(strings.Join(s.received, "\n"), api.EventPrefix+"deploy.keyed") // the subscriptions have worked
}
