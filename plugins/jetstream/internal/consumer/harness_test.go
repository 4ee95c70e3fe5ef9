package consumer_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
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
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timebase"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/test/kit/enginetest"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// The tests of this package stand in for package jetstream. They call only what that package calls, on a real broker
// and a real engine with the memory store. A client reads the bytes that reach its connection. All time is virtual.

func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(testsize.ForRace(runtime.GOMAXPROCS(0), 1)) // concurrent virtual timers crash the race detector
	os.Exit(m.Run())
}

type (
	config   = api.ConsumerConfig
	metadata = map[string]string
)

const account = "$G"

// setup describes the stream S, which has the subjects s.>, and its server.
type setup struct {
	stream      api.StreamConfig
	tierLimit   int  // of the consumers with the same number of replicas
	replicated  bool // its commits take stream.commitTime
	longReplies bool
}

// onStream runs a parallel test on a stream with limits retention.
func onStream(t *testing.T, test func(*stream)) { onStreamWith(t, setup{}, test) }

func onStreamWith(t *testing.T, o setup, test func(*stream)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(30 * 365 * 24 * time.Hour) // an ack subject with a time before 2001 counts as made up
		test(newStream(t, o))
	})
}

// inEachCase runs onStream for each case of a table.
func inEachCase[T any](t *testing.T, cases map[string]T, test func(*stream, T)) {
	t.Parallel()
	for name, c := range cases {
		t.Run(name, func(t *testing.T) { onStream(t, func(s *stream) { test(s, c) }) })
	}
}

// elapse lets virtual time pass, and then all that is due happen.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// lines is a list of texts that several goroutines may add to.
type lines struct {
	mu   sync.Mutex
	list []string
}

func (l *lines) add(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = append(l.list, text)
}

func (l *lines) Write(p []byte) (int, error) {
	l.add(string(p))
	return len(p), nil
}

// take returns the texts since the last call.
func (l *lines) take() []string {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	list := l.list
	l.list = nil
	return list
}

// stream is a set of consumers with all that it depends on.
type stream struct {
	*consumer.Set
	*client
	setup
	t *testing.T

	broker  *broker.Broker
	env     *env.Server
	service *broker.Service
	store   *store
	engine  *engine.Engine
	stored  *engine.Stream
	adopted bool
	replica *replica // nil unless the stream is replicated

	config   atomic.Pointer[api.StreamConfig]
	current  atomic.Pointer[consumer.Set]
	interest consumer.Interest
	total    atomic.Int64
	settled  chan struct{}
	log      lines
	changed  lines

	inboxHeld atomic.Pointer[chan struct{}]

	transforms
}

func newStream(t *testing.T, o setup) *stream {
	s := &stream{t: t, setup: o, adopted: true, settled: make(chan struct{}, 1)}
	o.stream.Name = "S"
	o.stream.Subjects = append(o.stream.Subjects, "s.>")
	s.config.Store(&o.stream)
	s.broker = must(broker.New(broker.Options{DontListen: true, PingInterval: 1000 * time.Hour, MaxPayload: 8 << 20}))
	s.check(s.broker.Start())
	now := clock.System()
	s.env = &env.Server{
		Broker: s.broker, Clock: now, Time: timebase.Of(now), Wheel: clock.NewWheel(now), Transforms: &s.transforms,
		Log:     slog.New(slog.NewTextHandler(&s.log, &slog.HandlerOptions{Level: slog.LevelWarn})),
		Service: must(s.broker.NewService(broker.ServiceOptions{Name: "advisories"})),
	}
	must(s.broker.ObserveInterest(account, s.interest.Changed))
	discard := slog.New(slog.DiscardHandler)
	s.store = &store{Shelf: enginetest.Shelf{"main": enginetest.OpenStore(t, memory.Driver{}, "{}", discard)}}
	s.openEngine()
	s.newSet()
	name := engine.Name{Kind: "js", Account: account, Stream: "S"}
	settings := engine.Settings{Store: "main", MaxMessages: o.stream.MaxMsgs, Retention: retentions[o.stream.Retention]}
	if o.replicated {
		s.replica = leadReplica(s, name, settings)
		s.stored = s.replica.Stream()
	} else {
		s.stored = must(s.engine.Create(t.Context(), name, settings, nil, frontend{s}))
	}
	s.client = connect(t, s.broker)
	t.Cleanup(s.shutDown)
	return s
}

var retentions = map[api.Retention]engine.Retention{
	api.InterestRetention: engine.Interest, api.WorkQueueRetention: engine.WorkQueue,
}

func (s *stream) openEngine() {
	s.engine = must(engine.Open(budget.With(s.t.Context(), s.budgets()), engine.Options{Stores: s.store}))
}

func (s *stream) newSet() {
	s.service = must(s.broker.NewService(broker.ServiceOptions{
		Name: "stream S", NoEcho: true, Handle: s.handle, Drained: func() { s.current.Load().EndBatch() },
	}))
	contract.ServiceOf(s.service).SendForOthers()
	s.Set = consumer.NewSet(consumer.Options{
		Env: s.env.ForStream(account, "S"), Stream: frontend{s}, Service: s.service, Interest: &s.interest,
		AccountTotal: &s.total, Clustered: s.replicated, Changed: s.changed.add,
		LongReplies: func() bool { return s.longReplies },
	})
	s.current.Store(s.Set)
}

func (s *stream) handle(m *broker.Message) {
	if resumed := s.inboxHeld.Load(); resumed != nil {
		<-*resumed
	}
	s.current.Load().Handle(m)
}

// holdInbox keeps requests and acknowledgements in the stream's inbox.
func (s *stream) holdInbox() (resume func()) {
	resumed := make(chan struct{})
	s.inboxHeld.Store(&resumed)
	return func() { close(resumed) }
}

// serveStored replaces a set that has stopped with one that serves the engine's consumers.
func (s *stream) serveStored() {
	s.service.Close()
	s.newSet()
	for _, e := range s.stored.Consumers() {
		_ = s.Recover(e) // OfflineReasons has the error too
	}
	if !s.adopted {
		s.stored.Adopt(frontend{s})
		s.adopted = true
	}
	s.Start()
	synctest.Wait()
}

// restart stops the consumers, and serves them again from the store.
func (s *stream) restart() {
	synctest.Wait()
	s.Close()
	s.reload()
	s.serveStored()
}

// reload replaces the engine with one that has nothing in its caches.
func (s *stream) reload() {
	s.check(s.engine.Close(s.t.Context()))
	s.openEngine()
	s.stored = s.engine.Recovered()[0]
	s.adopted = false
}

// shutDown also checks that the consumers have left nothing behind.
func (s *stream) shutDown() {
	s.Close()
	s.client.conn.Close()
	synctest.Wait()
	for _, left := range s.broker.InspectInterest(account, "") {
		if !strings.HasSuffix(left.Subject, ".withheld") { // that one belongs to the stream
			s.t.Errorf("the subscription to %s is left", left.Subject)
		}
	}
	if total, used := s.total.Load(), s.usedMemory(); total != 0 || used != 0 {
		s.t.Errorf("the account is left with %d consumers and %d bytes", total, used)
	}
	if s.replica != nil {
		s.replica.close()
	}
	_ = s.engine.Close(context.Background()) // it repeats the failures that a test has caused
	s.check(s.store.Close())
	s.service.Close()
	s.env.Service.Close()
	s.env.Wheel.Close()
	s.broker.Shutdown()
}

func (s *stream) budgets() *budget.Table { return contract.Of(s.broker).Budgets() }
func (s *stream) usedMemory() int64      { return s.budgets().Usage()[account].Memory }

func (s *stream) limitMemory(bytes int64) {
	s.budgets().SetLimits(func(string) budget.Limits { return budget.Limits{Memory: bytes} })
}

// reconfigure changes what the consumers know of their stream.
func (s *stream) reconfigure(change func(*api.StreamConfig)) {
	next := *s.config.Load()
	change(&next)
	s.config.Store(&next)
}

// frontend is the stream as the engine and the consumers see it.
type frontend struct{ s *stream }

func (frontend) Admit(_, _ int64) error                       { return nil }
func (frontend) Shrunk(int64)                                 {}
func (frontend) Marker(_, _ []byte) ([]byte, bool)            { return nil, false }
func (frontend) MaxMessageSize() int64                        { return 1 << 20 }
func (f frontend) Ready(c *engine.Consumer, t *runqueue.Turn) { f.s.current.Load().Notify(c, t) }
func (f frontend) Config() *api.StreamConfig                  { return f.s.config.Load() }
func (f frontend) Engine() *engine.Stream                     { return f.s.stored }
func (f frontend) MaxConsumers(int) int                       { return f.Config().MaxConsumers }

func (f frontend) ConsumerTier(replicas int) (tier, limit int) {
	return max(replicas, 1), f.s.tierLimit
}

func (f frontend) ConsumerRules(int) *api.ConsumerPlace {
	return &api.ConsumerPlace{Stream: f.Config()}
}

func (f frontend) Settled(batches []*engine.Batch) {
	for range batches {
		f.s.settled <- struct{}{}
	}
}

func (f frontend) Happened(e engine.Event) {
	if e.Consumer != nil {
		f.s.current.Load().HandleEvent(e)
	}
}

// Capturing pretends that the account has a stream for orders.> and _INBOX.>, and one without acks for audit.>.
func (frontend) MayTransform([]string) bool { return true }

func (frontend) Capturing(subject string) *api.StreamConfig {
	first, _, _ := strings.Cut(subject, ".")
	return map[string]*api.StreamConfig{"orders": {}, "_INBOX": {}, "audit": {NoAck: true}}[first]
}

// add stores messages in one batch. A text "subject body" has its own subject, and any other is stored on s.a.
func (s *stream) add(texts ...string) {
	var messages []message
	for _, text := range texts {
		subject, body, hasSubject := strings.Cut(text, " ")
		if !hasSubject {
			subject, body = "s.a", text
		}
		messages = append(messages, message{subject: subject, body: body})
	}
	s.addMessages(messages...)
}

func (s *stream) addMessages(messages ...message) {
	b := new(engine.Batch)
	for _, m := range messages {
		b.Add([]byte(m.subject), []byte(m.header), []byte(m.body), nil)
	}
	s.stored.Append(b)
	<-s.settled
	synctest.Wait()
}

// numbers returns the texts from first to last.
func numbers(first, last int) (texts []string) {
	for n := first; n <= last; n++ {
		texts = append(texts, fmt.Sprint(n))
	}
	return texts
}

// owner is a client of the stream's account that may publish anywhere.
var owner = consumer.Requester{
	Rights: rights.All(),
	Client: func() *api.ClientInfo { return &api.ClientInfo{Account: account, User: "ann", Type: "nats"} },
}

func (s *stream) request(c config, action api.ConsumerAction, by consumer.Requester) (*api.ConsumerInfo, error) {
	if c.Name == "" {
		c.Name = c.Durable
	}
	c.Metadata = maps.Clone(c.Metadata)
	created, err := s.Create(s.t.Context(), &api.ConsumerCreateRequest{Config: c, Action: action}, by)
	if created.Activate != nil {
		created.Activate()
	}
	return created.Info, err
}

// try creates or updates a consumer.
func (s *stream) try(c config) error {
	_, err := s.request(c, api.CreateOrUpdate, owner)
	synctest.Wait()
	return err
}

// create creates or updates a consumer, which must succeed.
func (s *stream) create(c config) *consumer.Consumer {
	s.t.Helper()
	info, err := s.request(c, api.CreateOrUpdate, owner)
	s.check(err)
	synctest.Wait()
	return must(s.Get(info.Name))
}

const ackWait = 30 * time.Second // the default

// durable returns the configuration of the pull consumer C, with the given keys and values as its metadata.
func durable(pairs ...string) config {
	c := config{Durable: "C", AckPolicy: api.AckExplicit, Metadata: metadata{}}
	for pair := range slices.Chunk(pairs, 2) {
		c.Metadata[pair[0]] = pair[1]
	}
	return c
}

// pushed is durable for a consumer that delivers to the subject out.
func pushed(policy api.AckPolicy, pairs ...string) config {
	c := durable(pairs...)
	c.AckPolicy = policy
	c.DeliverSubject = "out"
	return c
}

// with returns a changed configuration.
func with(c config, change func(*config)) config {
	c.Metadata = maps.Clone(c.Metadata)
	change(&c)
	return c
}

func named(name string, c config) config { return with(c, func(c *config) { c.Durable = name }) }

func (s *stream) info() *api.ConsumerInfo {
	s.t.Helper()
	synctest.Wait()
	c, err := s.Get("C")
	s.check(err)
	return must(c.CheckedInfo())
}

func (s *stream) exists(name string) bool {
	synctest.Wait()
	_, err := s.Get(name)
	return err == nil
}

// progress is the part of an info that says which messages a consumer is done with.
type progress struct{ floor, delivered, unacked, left int }

func progressOf(i *api.ConsumerInfo) progress {
	return progress{int(i.AckFloor.Stream), int(i.Delivered.Stream), i.NumAckPending, int(i.NumPending)}
}

func (s *stream) expectProgress(want progress) {
	s.t.Helper()
	s.equal("progress", progressOf(s.info()), want)
}

func (s *stream) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *stream) equal(what string, got, want any) {
	s.t.Helper()
	if fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", want) {
		s.t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

func (s *stream) fails(err, want error) {
	s.t.Helper()
	if !errors.Is(err, want) {
		s.t.Fatalf("got the error %v, want %v", err, want)
	}
}

// contains checks the text of a value.
func (s *stream) contains(value any, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if got := fmt.Sprint(value); !strings.Contains(got, part) {
			s.t.Fatalf("%q lacks %q", got, part)
		}
	}
}

// store is the memory store with faults.
type store struct {
	enginetest.Shelf
	unreadable, unwritable atomic.Bool
	download               atomic.Pointer[chan struct{}] // if set, reads wait for it as for an object store
}

var errStore = errors.New("the disk is away")

func (s *store) Open(ctx context.Context, name string) (engine.Session, error) {
	opened, err := s.Shelf.Open(ctx, name)
	opened.Store = session{opened.Store, s}
	return opened, err
}

type session struct {
	storage.Store
	faults *store
}

func (s session) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	if s.faults.unreadable.Load() {
		return errStore
	}
	if ready := s.faults.download.Load(); ready != nil {
		if err := storage.AwaitDownload(ctx, *ready); err != nil {
			return err
		}
	}
	return s.Store.Read(ctx, q, f)
}

func (s session) Submit(b *storage.Batch, done func(error)) error {
	if s.faults.unwritable.Load() {
		return errStore
	}
	return s.Store.Submit(b, done)
}

// replica is the leader of a stream whose followers are far away. Its commits overlap, and end in order.
type replica struct {
	*engine.Replica
	proposals  chan func()
	writer     *enginetest.Writer
	commitTime atomic.Int64
	deposed    atomic.Bool // its commits fail
}

func leadReplica(s *stream, name engine.Name, settings engine.Settings) *replica {
	r := &replica{proposals: make(chan func(), 1000), writer: enginetest.NewWriter(s.store.Shelf["main"])}
	go func() {
		for commit := range r.proposals {
			commit()
		}
	}()
	r.Replica = must(s.engine.Attach(s.t.Context(), engine.ReplicaOptions{
		ID: [15]byte{1}, Name: name, Created: time.Now(), Settings: settings, Founder: true, Frontend: frontend{s},
		Replicator: r, CheckInterval: 1000 * time.Hour,
	}))
	s.check(r.Lead())
	r.Start()
	return r
}

func (r *replica) Propose(ops, private []storage.Op, done func(error)) {
	due := time.Now().Add(time.Duration(r.commitTime.Load()))
	r.proposals <- func() {
		time.Sleep(time.Until(due))
		switch all := slices.Concat(ops, private); {
		case r.deposed.Load():
			done(engine.ErrFollowing)
		case len(all) == 0:
			done(nil)
		default:
			done(r.writer.Write(all))
		}
	}
}

func (*replica) Probe(storage.Op)                            {}
func (*replica) Ask(context.Context, []byte) ([]byte, error) { return nil, errors.ErrUnsupported }

func (r *replica) close() {
	_ = r.Resign(context.Background()) // these repeat the failures that a test has caused
	_ = r.Detach(context.Background())
	close(r.proposals)
}

// transforms has the one transform of the tests, which acts on the body of a message. Consumers can name it "by-body".
type transforms struct {
	failing atomic.Bool // it gives no result for a body that begins with "fragile", and splits "halves"
	removed atomic.Bool
}

type byBody struct{ *transforms }

func (f byBody) Transform(_ context.Context, b *transform.Batch, answer *transform.Answer) error {
	withBody := func(body string) transform.Change { return transform.Change{}.WithPayload([]byte(body)) }
	for i, m := range b.Messages {
		switch body := string(m.Payload); {
		case body == "drop":
			answer.Drop()
		case body == "reject":
			answer.Reject("no")
		case body == "later":
			answer.Reject("too fast")
			answer.MarkTemporary(i)
		case body == "halves" && !f.failing.Load():
			answer.Replace(withBody("first"))
		case body == "split", body == "halves":
			answer.Replace(withBody("first"), withBody("second"))
		case body == "secret":
			answer.Replace(withBody("masked"))
		case body == "throws" && f.failing.Load():
			answer.Skip()
			answer.Fail(i, "exception")
		case strings.HasPrefix(body, "fragile") && f.failing.Load():
			answer.Skip()
		default:
			answer.Keep()
		}
	}
	return nil
}

func (byBody) Close(context.Context) error     { return nil }
func (*transforms) VariesByClient(string) bool { return false }

// stage returns the transform for the subjects with a prefix.
func (f *transforms) stage(hook transform.Hooks, prefix string) passage.Stage {
	return passage.Stage{
		Name: "by-body", Hook: hook, Transformer: byBody{f}, Failure: transform.Rejected,
		Reads: transform.Subject | transform.Header | transform.Payload,
		Concerns: func(_ string, _ auth.ConnectionType, subject []byte) bool {
			return strings.HasPrefix(string(subject), prefix)
		},
	}
}

func (f *transforms) ConsumerStage(_, name string) (passage.Stage, func(), error) {
	if name != "by-body" || f.removed.Load() {
		return passage.Stage{}, nil, errors.New("no such transform")
	}
	return f.stage(transform.OnDeliver, ""), func() {}, nil
}

// install makes the broker apply the transform to the subjects with a prefix.
func (s *stream) install(hook transform.Hooks, prefix string) {
	s.broker.SetTransforms([]passage.Stage{s.stage(hook, prefix)}, func() {})
}

// Restore also starts the consumer, as the stream does once it has its settings.
func (s *stream) Restore(ctx context.Context, from consumer.Snapshot) error {
	defer s.Start()
	return s.Set.Restore(ctx, from)
}
