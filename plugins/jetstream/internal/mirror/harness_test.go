package mirror_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/mirror"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/enginetest"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// The tests of this package stand in for package jetstream and for the upstream, on a real broker and a real engine
// with the memory store. All time is virtual.

func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(testsize.ForRace(runtime.GOMAXPROCS(0), 1)) // concurrent virtual timers crash the race detector
	os.Exit(m.Run())
}

const account = "$G"

// rig is the stream D, which copies from the upstream U.
type rig struct {
	intake.Offline
	t       *testing.T
	env     *env.Stream
	service *broker.Service // the upstream's
	stored  *engine.Stream
	set     *mirror.Set
	config  atomic.Pointer[api.StreamConfig]
	full    atomic.Bool // D rejects every message
	slow    atomic.Bool // each batch takes a second to reach the engine

	mu        sync.Mutex
	durable   bool                 // the upstream's consumers are
	refuses   func(string) bool    // selects the API subjects that get an error; may be nil
	consumers map[string]*consumer // by name
	created   int
}

// consumer is one of the upstream.
type consumer struct {
	config    api.ConsumerConfig
	delivered int
}

// withRig runs a parallel test. durable says whether the upstream has interest retention.
func withRig(t *testing.T, durable bool, test func(*rig)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, durable: durable, consumers: make(map[string]*consumer)}
		b, err := broker.New(broker.Options{DontListen: true})
		r.check(err)
		defer b.Shutdown()
		log, now := slog.New(slog.DiscardHandler), clock.System()
		r.env = (&env.Server{Broker: b, Clock: now, Time: timebase.Of(now), Log: log}).ForStream(account, "D")
		stores := enginetest.Shelf{"main": enginetest.OpenStore(t, memory.Driver{}, "{}", log)}
		defer stores.Close()
		e, err := engine.Open(t.Context(), engine.Options{Stores: stores})
		r.check(err)
		defer e.Close(context.Background())
		name := engine.Name{Kind: "js", Account: account, Stream: "D"}
		r.stored, err = e.Create(t.Context(), name, engine.Settings{Store: "main"}, nil, r)
		r.check(err)
		r.service, err = b.NewService(broker.ServiceOptions{Name: "upstream", Handle: r.handleRequest})
		r.check(err)
		defer r.service.Close()
		r.check(r.service.Subscribe(account, "$JS.API.CONSUMER.>", ""))
		r.config.Store(&api.StreamConfig{Name: "D"})
		r.set = mirror.NewSet(r.env, r, false)
		defer func() { r.set.Close() }()
		test(r)
	})
}

func (r *rig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) Config() *api.StreamConfig { return r.config.Load() }
func (r *rig) Engine() *engine.Stream    { return r.stored }

func (r *rig) Append(b *engine.Batch, _ intake.Route, _ func(*engine.Message) bool) {
	if r.slow.Load() {
		time.Sleep(time.Second)
	}
	r.stored.Append(b)
}

func (r *rig) Admit(_, _ int64) error {
	if r.full.Load() {
		return api.ErrInsufficientResources
	}
	return nil
}

func (r *rig) Settled(batches []*engine.Batch) {
	for _, b := range batches {
		for i := range b.Messages {
			b.Messages[i].Tag.(*mirror.Tag).Committed(b.Messages[i].Outcome.Err)
		}
	}
}

// handleRequest creates and deletes the upstream's consumers.
func (r *rig) handleRequest(m *broker.Message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var response any = api.SuccessResponse{Success: true}
	name, isDeletion := strings.CutPrefix(string(m.Subject), "$JS.API.CONSUMER.DELETE.U.")
	switch {
	case r.refuses != nil && r.refuses(string(m.Subject)):
		response = api.Response{Error: api.ErrClusterNotAvailable}
	case isDeletion && r.consumers[name] == nil:
		response = api.Response{Error: api.ErrConsumerNotFound}
	case isDeletion:
		delete(r.consumers, name)
	default:
		var request api.ConsumerCreateRequest
		r.check(json.Unmarshal(m.Body(), &request))
		c := request.Config
		r.created++
		if r.durable {
			c.Durable = c.Name
		} else {
			c.Name += fmt.Sprint("-", r.created)
		}
		r.consumers[c.Name] = &consumer{config: c}
		response = api.ConsumerInfo{Name: c.Name, Config: &c}
	}
	body, err := json.Marshal(response)
	r.check(err)
	r.check(r.service.Publish(account, string(m.Reply), "", nil, body))
}

// refuse makes the requests fail whose subjects contain a text. An empty text ends that.
func (r *rig) refuse(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refuses = func(subject string) bool { return text != "" && strings.Contains(subject, text) }
}

func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// sourcing returns the configuration with one source of U for each filter.
func sourcing(filters ...string) *api.StreamConfig {
	c := &api.StreamConfig{Name: "D"}
	for _, filter := range filters {
		c.Sources = append(c.Sources, &api.StreamSource{Name: "U", FilterSubject: filter})
	}
	return c
}

// store is the first half of an update.
func (r *rig) store(c *api.StreamConfig) {
	r.t.Helper()
	_, err := r.set.BeginReplacement(r.t.Context(), c)
	r.check(err)
	r.config.Store(c)
}

// update gives D a configuration, and lets its sessions open.
func (r *rig) update(c *api.StreamConfig) {
	r.t.Helper()
	r.store(c)
	r.check(r.set.Configure(c))
	elapse(1500 * time.Millisecond)
}

// restart replaces the workers with those of a stream that was loaded.
func (r *rig) restart() {
	r.t.Helper()
	r.set.Close()
	r.set = mirror.NewSet(r.env, r, true)
	r.check(r.set.Configure(r.Config()))
	elapse(1500 * time.Millisecond)
}

// deliver has the consumer with a filter deliver messages such as "U.a:3". The number is the sequence and the body.
func (r *rig) deliver(filter string, messages ...string) {
	r.t.Helper()
	r.mu.Lock()
	for name, c := range r.consumers {
		for _, m := range messages {
			if c.config.FilterSubject != filter {
				continue
			}
			subject, seq, _ := strings.Cut(m, ":")
			c.delivered++
			reply := fmt.Appendf(nil, "$JS.ACK.U.%s.1.%s.%d.1%03s.0", name, seq, c.delivered, seq)
			r.check(r.service.Send(account, []broker.Outgoing{{
				To: []byte(c.config.DeliverSubject), Subject: []byte(subject), Reply: reply, Body: []byte(seq),
			}}))
		}
	}
	r.mu.Unlock()
	elapse(10 * time.Millisecond)
}

// expectConsumers checks the filters of the upstream's consumers, in sorted order.
func (r *rig) expectConsumers(want ...string) {
	r.t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	var got []string
	for _, c := range r.consumers {
		got = append(got, c.config.FilterSubject)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		r.t.Fatalf("the upstream has the consumers %q, want %q", got, want)
	}
}

// expectStored checks the bodies of the messages in D.
func (r *rig) expectStored(want string) {
	r.t.Helper()
	var page storage.Frame
	_, err := r.stored.Get(r.t.Context(), &engine.Lookup{Select: engine.From, Seq: 1, Messages: 100}, &page)
	r.check(err)
	var bodies []string
	for _, m := range page.Records {
		bodies = append(bodies, string(m.Payload))
	}
	if got := strings.Join(bodies, " "); got != want {
		r.t.Fatalf("the stream has %q, want %q", got, want)
	}
}
