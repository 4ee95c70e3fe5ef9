package state_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

// The streams of MQTT.
const (
	sessions = "$MQTT_sess"
	messages = "$MQTT_msgs"
	held     = "$MQTT_qos2in"
	journal  = "$MQTT_out"
	retained = "$MQTT_rmsgs"
)

// proxyDomain is the JetStream domain to which the MQTT servers send their requests. A proxy passes them on.
const proxyDomain = "proxy"

// streams is JetStream with its faults.
type streams struct {
	site      *site
	domain    string // of JetStream, from its next start
	shelf     enginetest.Shelf
	engine    *engine.Engine
	jetStream *jetstream.JetStream
	proxy     *broker.Service
	admin     *broker.Service
	responses list[string] // to admin

	interceptor atomic.Pointer[interceptor]
	slow        atomic.Pointer[slowCommits]
}

// An interceptor gets each request, with a subject such as "STREAM.INFO.$MQTT_sess". It returns the response, or pass
// or ignore.
type interceptor func(subject, body string) (response string)

const (
	pass    = ""
	ignore  = "no response"
	refusal = `{"error":{"code":500,"err_code":10051,"description":"refused by the test"}}`
	noRoom  = `{"error":{"code":400,"err_code":10026,"description":"maximum consumers limit reached"}}`
)

// slowCommits keeps the store from committing messages whose subjects have a prefix.
type slowCommits struct {
	prefix string
	ended  chan struct{}
	end    func()
}

func newStreams(owner *site) *streams {
	s := &streams{site: owner}
	s.shelf = enginetest.Shelf{"main": enginetest.OpenStore(owner.t, memory.Driver{}, "{}", discard)}
	s.proxy = must(owner.broker.NewService(broker.ServiceOptions{Name: "proxy", Handle: s.passOn}))
	owner.check(s.proxy.SubscribeEverywhere(0, "$JS."+proxyDomain+".API.>"))
	s.admin = must(owner.broker.NewService(broker.ServiceOptions{
		Name: "admin", Handle: func(m *broker.Message) { s.responses.add(string(m.Body())) },
	}))
	owner.check(s.admin.SubscribeEverywhere(0, "$admin"))
	s.startJetStream()
	return s
}

func (s *streams) startJetStream() {
	s.engine = must(engine.Open(context.Background(), engine.Options{Stores: stores{s.shelf, s}}))
	s.jetStream = must(jetstream.Start(jetstream.Options{
		Broker: s.site.broker, Engine: s.engine, Clock: clock.System(), Log: discard, Domain: s.domain,
		Store: func(api.Storage) string { return "main" }, MaxMemory: -1, MaxFile: -1,
	}))
	for _, name := range []string{"A", "B"} {
		s.jetStream.Enable(name, jetstream.AccountLimits{Limits: api.Unlimited()})
	}
}

func (s *streams) stopJetStream() {
	synctest.Wait()
	s.repair()
	s.jetStream.Close()
	s.site.check(s.engine.Close(context.Background()))
}

func (s *streams) close() {
	s.stopJetStream()
	s.site.check(s.shelf.Close())
	s.proxy.Close()
	s.admin.Close()
}

func (s *streams) passOn(m *broker.Message) {
	subject, response := strings.TrimPrefix(string(m.Subject), "$JS."+proxyDomain+".API."), pass
	if intercept := s.interceptor.Load(); intercept != nil {
		response = (*intercept)(subject, string(m.Body()))
	}
	out := []broker.Outgoing{{Subject: m.Reply, Body: []byte(response)}}
	if response == pass {
		out[0] = broker.Outgoing{Subject: []byte("$JS.API." + subject), Reply: m.Reply, Body: m.Body()}
	}
	if response == ignore || s.proxy.Send(m.Account, out) != nil || out[0].Reached {
		return
	}
	_ = s.proxy.Publish(m.Account, string(m.Reply), "", []byte("NATS/1.0 503\r\n\r\n"), nil) // fails only at the end
}

func (s *streams) intercept(f interceptor) { s.interceptor.Store(&f) }

// answer gives all requests whose subjects have a prefix the same response.
func (s *streams) answer(prefix, response string) {
	s.intercept(func(subject, _ string) string {
		if strings.HasPrefix(subject, prefix) {
			return response
		}
		return pass
	})
}

// delayCommits holds back the messages whose subjects have a prefix, and all that their streams store later.
func (s *streams) delayCommits(prefix string) {
	ended := make(chan struct{})
	s.slow.Store(&slowCommits{prefix, ended, sync.OnceFunc(func() { close(ended) })})
}

// repair ends all faults.
func (s *streams) repair() {
	s.interceptor.Store(nil)
	if slow := s.slow.Swap(nil); slow != nil {
		slow.end()
	}
	synctest.Wait()
}

type stores struct {
	enginetest.Shelf
	faults *streams
}

func (s stores) Open(ctx context.Context, name string) (engine.Session, error) {
	opened, err := s.Shelf.Open(ctx, name)
	opened.Store = &storeSession{Store: opened.Store, faults: s.faults}
	return opened, err
}

// storeSession is one stream's use of the store. The stream is locked during Submit, which therefore must not wait.
type storeSession struct {
	storage.Store
	faults  *streams
	delayed atomic.Int64  // batches
	last    chan struct{} // closed when the last delayed batch is submitted
}

func (s *storeSession) Submit(b *storage.Batch, done func(error)) error {
	slow := s.faults.slow.Load()
	isSlow := slow != nil && slices.ContainsFunc(b.Ops, func(op storage.Op) bool {
		return slices.ContainsFunc(op.Records, func(r storage.Record) bool {
			return strings.HasPrefix(string(r.Subject), slow.prefix)
		})
	})
	if !isSlow && s.delayed.Load() == 0 {
		return s.Store.Submit(b, done)
	}
	later, earlier, submitted := *b, s.last, make(chan struct{})
	later.Lend = nil
	s.last = submitted
	s.delayed.Add(1)
	go func() {
		defer close(submitted)
		defer s.delayed.Add(-1)
		if earlier != nil {
			<-earlier
		}
		if isSlow {
			<-slow.ended
		}
		if err := s.Store.Submit(&later, done); err != nil {
			done(err)
		}
	}()
	return nil
}

// put publishes a message in the account A, and returns the response. The arguments after the body are header fields.
func (s *streams) put(subject, body string, fields ...string) string {
	var block []byte
	if len(fields) > 0 {
		block = []byte("NATS/1.0\r\n" + strings.Join(fields, "\r\n") + "\r\n\r\n")
	}
	s.site.check(s.admin.Publish("A", subject, "$admin", block, []byte(body)))
	return strings.Join(s.responses.take(), " ")
}

// respond gives all requests on a subject the same response, until the result is closed.
func (s *streams) respond(subject, response string) *broker.Service {
	handle := func(m *broker.Message) {
		_ = s.admin.Publish("A", string(m.Reply), "", nil, []byte(response)) // fails only at the end
	}
	responder := must(s.site.broker.NewService(broker.ServiceOptions{Name: "responder", Handle: handle}))
	s.site.check(responder.Subscribe("A", subject, ""))
	return responder
}

// call sends a request that must succeed to the API.
func (s *streams) call(subject, body string) {
	s.site.t.Helper()
	if response := s.put("$JS.API."+subject, body); response == "" || strings.Contains(response, `"error"`) {
		s.site.t.Fatalf("%s: %q", subject, response)
	}
}

func (s *streams) streamIn(account, name string) *engine.Stream {
	synctest.Wait()
	for _, e := range s.engine.Streams() {
		if e.Name().Account == account && e.Name().Stream == name {
			return e
		}
	}
	return nil
}

func (s *streams) stream(name string) *engine.Stream { return s.streamIn("A", name) }

// count returns the number of messages in a stream, once the acknowledgements so far are committed.
func (s *streams) count(stream string) int {
	s.site.check(s.stream(stream).Flush(context.Background()))
	return int(s.stream(stream).State().Messages)
}

func (s *streams) consumers(stream string) (names []string) {
	for _, c := range s.stream(stream).Consumers() {
		names = append(names, c.Name())
	}
	return names
}

func (s *streams) deleteConsumers(stream string) {
	for _, name := range s.consumers(stream) {
		s.call("CONSUMER.DELETE."+stream+"."+name, "")
	}
}

func (s *streams) configOf(stream string) (config api.StreamConfig) {
	s.site.check(json.Unmarshal(s.stream(stream).Config(), &config))
	return config
}

func (s *streams) update(stream string, change func(*api.StreamConfig)) {
	config := s.configOf(stream)
	change(&config)
	s.call("STREAM.UPDATE."+stream, string(must(json.Marshal(config))))
}

func (s *streams) refuseMessages(stream string) {
	s.update(stream, func(c *api.StreamConfig) { c.MaxMsgSize = 1 })
}

// last returns the header and the body of the last message that matches a filter, or "".
func (s *streams) last(stream, filter string) string {
	var page storage.Frame
	lookup := &engine.Lookup{Select: engine.Latest, Filters: []string{filter}}
	if _, err := s.stream(stream).Get(context.Background(), lookup, &page); err != nil {
		return ""
	}
	return fmt.Sprintf("%s%s", page.Records[0].Header, page.Records[0].Payload)
}
