package delivery_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/msgtrace"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/core/delivery/split"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(testsize.ForRace(runtime.GOMAXPROCS(0), 1)) // concurrent virtual timers crash the race detector
	os.Exit(m.Run())
}

// inVirtualTime runs a parallel test on a virtual clock.
func inVirtualTime(t *testing.T, test func(*testing.T, *network)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, &network{t: t}) })
}

// inEachCase runs inVirtualTime for each case of a table.
func inEachCase[T any](t *testing.T, cases map[string]T, test func(*testing.T, *network, T)) {
	t.Parallel()
	for name, c := range cases {
		t.Run(name, func(t *testing.T) { inVirtualTime(t, func(t *testing.T, n *network) { test(t, n, c) }) })
	}
}

// elapse lets virtual time pass, and then all that is due happen.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// start runs a function that may wait, and returns one that reports whether it has returned.
func start(do func()) (finished func() bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	synctest.Wait()
	return func() bool {
		synctest.Wait()
		return isClosed(done)
	}
}

// timeOf returns how long a function takes.
func timeOf(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func expectEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if fmt.Sprintf("%#v", got) != fmt.Sprintf("%#v", want) {
		t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

func expectList(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("%s: got %q, want %q", what, got, want)
	}
}

func expectText(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Fatalf("%q lacks %q", got, part)
		}
	}
}

// The tests of this package stand in for the packages above it: a client for session, a service for broker, and a link
// for mesh. They call only what those packages call, and read the bytes that reach each connection.

const maxPayload = 1 << 20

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

func (l *lines) addf(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = append(l.list, fmt.Sprintf(format, args...))
}

// take returns the texts since the last call.
func (l *lines) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := l.list
	l.list = nil
	return list
}

// logger keeps warnings and errors.
type logger struct{ lines }

func (l *logger) Warnf(format string, args ...any)  { l.addf(format, args...) }
func (l *logger) Errorf(format string, args ...any) { l.addf(format, args...) }
func (*logger) Noticef(string, ...any)              {}
func (*logger) Debugf(string, ...any)               {}
func (*logger) Tracef(string, ...any)               {}
func (*logger) Debug() bool                         { return false }
func (*logger) Trace() bool                         { return false }

// server is a dispatcher with its accounts.
type server struct {
	*delivery.Dispatcher
	t        *testing.T
	name     string
	accounts *account.Set
	log      logger
	metrics  lines
	links    []*link
}

func accountNamed(name string) account.Definition {
	return account.Definition{Name: name, Limits: account.Unlimited()}
}

// sharing returns the accounts A and B, of which A has some imports from B.
func sharing(imports ...*exchange.Import) []account.Definition {
	a, b := accountNamed("A"), accountNamed("B")
	a.Imports = imports
	for _, i := range imports {
		b.Exports = append(b.Exports, &exchange.Export{Kind: i.Kind, Subject: i.Subject})
	}
	return []account.Definition{a, b}
}

func streamImport(from, subject, to string) *exchange.Import {
	return &exchange.Import{Account: from, Subject: subject, To: to}
}

func serviceImport(from, subject, to string) *exchange.Import {
	return &exchange.Import{Kind: exchange.Services, Account: from, Subject: subject, To: to}
}

func denying(subjects ...string) auth.Permissions {
	return auth.Permissions{Publish: auth.Subjects{Deny: subjects}, Subscribe: auth.Subjects{Deny: subjects}}
}

func mapped(source string, destinations ...mapping.Destination) *mapping.Mapping {
	return must(mapping.New(source, destinations))
}

func always(subject string) mapping.Destination {
	return mapping.Destination{Subject: subject, Weight: 100}
}

// newServer returns a server with the given accounts, or else with the account A.
func newServer(t *testing.T, name string, accounts ...account.Definition) *server {
	return newServerWithCache(t, name, delivery.DefaultCacheMemory, accounts...)
}

func newServerWithCache(t *testing.T, name string, cacheMemory int64, accounts ...account.Definition) *server {
	if len(accounts) == 0 {
		accounts = append(accounts, accountNamed("A"))
	}
	s := &server{t: t, name: name, accounts: account.NewSet()}
	s.define(accounts...)
	timers := timing.New(clock.System())
	t.Cleanup(func() {
		synctest.Wait() // for the goroutines that end with the context
		timers.Close()
	})
	s.Dispatcher = delivery.NewDispatcher(t.Context(), delivery.Config{
		ServerName: name, Accounts: s.accounts, CacheMemory: cacheMemory, Clock: timers, Log: &s.log,
		PublishMetric: func(account, subject string, document []byte) error {
			s.metrics.addf("%s %s %s", account, subject, document)
			return nil
		},
	}, delivery.Limits{MaxPayload: maxPayload})
	return s
}

func (s *server) define(accounts ...account.Definition) {
	must(s.accounts.Prepare(account.Definitions{Accounts: accounts})).Commit()
}

func (s *server) account(name string) *delivery.Account { return must(s.Account(name)) }

func (s *server) setStages(stages ...pipeline.Stage) { s.SetStages(stages, func() {}) }

// eachMessage is a transformer that answers one message at a time.
type eachMessage func(b *transform.Batch, m *transform.Message, answer *transform.Answer)

func (f eachMessage) Transform(_ context.Context, b *transform.Batch, answer *transform.Answer) error {
	for i := range b.Messages {
		f(b, &b.Messages[i], answer)
	}
	return nil
}

func (eachMessage) Close(context.Context) error { return nil }

// tenants is a transformer that an account has deployed.
type tenants struct {
	transform.Transformer
	server  *server
	account string
}

func (t tenants) Tenant() (string, *budget.Account) {
	return t.account, t.server.Budgets().Of(t.account)
}

// byBody drops, rejects, splits or fails on a message with such a body, and masks any other.
var byBody = eachMessage(func(_ *transform.Batch, m *transform.Message, answer *transform.Answer) {
	switch string(m.Payload) {
	case "drop", "":
		answer.Drop()
	case "reject":
		answer.Reject("no")
	case "fail":
		answer.Skip()
	case "split":
		answer.Replace(withBody("first"), withBody("second"))
	case "keep":
		answer.Keep()
	default:
		answer.Replace(withBody("masked"))
	}
})

// stageOn returns a transform of the subjects that match a pattern in one account. It rejects what it fails on.
func stageOn(hook transform.Hooks, accountName, pattern string, code transform.Transformer) pipeline.Stage {
	return pipeline.Stage{
		Name: "test", Hook: hook, Transformer: code, Failure: transform.Rejected,
		Reads: transform.Subject | transform.Reply | transform.Header | transform.Payload,
		Concerns: func(a string, _ auth.ConnectionType, subject []byte) bool {
			return a == accountName && matches(pattern, string(subject))
		},
	}
}

func withBody(body string) transform.Change { return transform.Change{}.WithPayload([]byte(body)) }
func withSubject(name string) transform.Change {
	return transform.Change{}.WithSubject([]byte(name))
}

// matches is the naive form of subject matching.
func matches(pattern, subject string) bool {
	want, wantRest, wantsMore := strings.Cut(pattern, ".")
	got, gotRest, hasMore := strings.Cut(subject, ".")
	switch {
	case want == ">":
		return true
	case want != "*" && want != got, wantsMore != hasMore:
		return false
	}
	return !hasMore || matches(wantRest, gotRest)
}

// wire is the socket of a connection, and the owner of its outbox.
type wire struct {
	mu     sync.Mutex
	bytes  []byte
	writes int
	full   chan struct{} // non-nil while the socket takes nothing
	faults lines
}

func (w *wire) TryWrite(bufs [][]byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.full != nil {
		return 0, nil
	}
	for _, b := range bufs {
		w.bytes = append(w.bytes, b...)
	}
	w.writes++
	return outbox.Size(bufs), nil
}

func (w *wire) Write(bufs [][]byte) (int, error) {
	w.mu.Lock()
	full := w.full
	w.mu.Unlock()
	if full != nil {
		<-full
	}
	return w.TryWrite(bufs)
}

// block makes the socket take nothing until the returned function is called.
func (w *wire) block() (unblock func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.full = make(chan struct{})
	return sync.OnceFunc(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		close(w.full)
		w.full = nil
	})
}

func (w *wire) takeBytes() []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	b := w.bytes
	w.bytes = nil
	return b
}

func (*wire) Interrupt()                                 {}
func (w *wire) Overflow()                                { w.faults.addf("overflow") }
func (*wire) Overdue(outbox.QueueStats) bool             { return true }
func (*wire) Recovered(outbox.QueueStats, time.Duration) {}
func (w *wire) WriteFailed(err error)                    { w.faults.addf("%v", err) }

// message is what is published, or with a sid what is received.
type message struct {
	sid, subject, reply, header, body string
	stored                            string // only a service publishes one
}

func (m message) String() string {
	return strings.Join(strings.Fields(fmt.Sprintf("%s %s %s %.200s", m.sid, m.subject, m.reply, m.body)), " ")
}

func headerBlock(fields ...string) string {
	return "NATS/1.0\r\n" + strings.Join(fields, "\r\n") + "\r\n\r\n"
}

// field returns the value of a header field, or "".
func (m message) field(name string) string {
	_, rest, _ := strings.Cut(m.header, "\r\n"+name+": ")
	value, _, _ := strings.Cut(rest, "\r\n")
	return value
}

func (m message) appendPub(dst []byte) []byte {
	subjects := strings.TrimSpace(m.subject + " " + m.reply)
	if m.header == "" {
		return fmt.Appendf(dst, "PUB %s %d\r\n%s\r\n", subjects, len(m.body), m.body)
	}
	payload := m.header + m.body
	return fmt.Appendf(dst, "HPUB %s %d %d\r\n%s\r\n", subjects, len(m.header), len(payload), payload)
}

// parseMessages reads MSG and HMSG frames, and panics at anything else.
func parseMessages(input string) (messages []message) {
	for input != "" {
		line, rest, _ := strings.Cut(input, "\r\n")
		fields := strings.Split(line, " ")
		size := must(strconv.Atoi(fields[len(fields)-1]))
		fields = fields[:len(fields)-1]
		headerSize := 0
		if fields[0] == "HMSG" {
			headerSize = must(strconv.Atoi(fields[len(fields)-1]))
			fields = fields[:len(fields)-1]
		}
		verbFits := fields[0] == "MSG" || fields[0] == "HMSG" && headerSize > 0
		if !verbFits || len(fields) > 4 || slices.Contains(fields, "") || rest[size:size+2] != "\r\n" {
			panic(fmt.Sprintf("malformed frame %.200q", input))
		}
		messages = append(messages, message{
			subject: fields[1], sid: fields[2], reply: strings.Join(fields[3:], ""),
			header: rest[:headerSize], body: rest[headerSize:size],
		})
		input = rest[size+2:]
	}
	return messages
}

// connection is the part that clients and leaf node connections share. It implements delivery.Sender.
type connection struct {
	wire
	server    *server
	name      string
	target    delivery.Target
	publisher delivery.Publisher
	outcomes  lines // what the sender has been told
	errors    lines
	responses map[string]int // that allow_responses permits; nil without it
	done      chan struct{}
}

func (c *connection) Name() string                      { return c.name }
func (*connection) RTT() time.Duration                  { return time.Millisecond }
func (c *connection) Describe(info *requestinfo.Info)   { info.User = c.name }
func (c *connection) Identity() *transform.Identity     { return &transform.Identity{User: c.name} }
func (*connection) MaxPayload() int64                   { return maxPayload }
func (c *connection) Done() <-chan struct{}             { return c.done }
func (c *connection) Errorf(format string, args ...any) { c.errors.addf(format, args...) }
func (*connection) Received(*delivery.Message, []byte)  {}
func (c *connection) Accepted()                         { c.outcomes.addf("ok") }
func (c *connection) NoResponders(_, reply []byte)      { c.outcomes.addf("no responders %s", reply) }
func (c *connection) IsClosed() bool                    { return isClosed(c.done) }

func (c *connection) UseResponse(subject []byte) bool {
	if c.responses[string(subject)] == 0 {
		return false
	}
	c.responses[string(subject)]--
	return true
}

func (c *connection) DeniedSubject(subject []byte) string {
	c.outcomes.addf("denied %s", subject)
	return "denied"
}

func (c *connection) DeniedReply(reply []byte) string {
	c.outcomes.addf("denied reply %s", reply)
	return "denied"
}

func (c *connection) Rejected(subject, _ []byte, r rejection.Rejection) {
	c.outcomes.addf("rejected %s: %s", subject, r.Reason)
}

// await continues after an operation that may have parked the connection.
func (c *connection) await(status netio.Status) {
	if status == netio.Parked {
		c.publisher.Await()
	}
}

// endBatch completes the messages that wait for transforms.
func (c *connection) endBatch() {
	for c.publisher.Drain() == netio.Parked && c.publisher.Await() == netio.More {
	}
	c.publisher.End()
}

// client is a connection of a client or of a service. It implements delivery.Subscriber and delivery.Service.
type client struct {
	connection
	bound       *delivery.Account
	permissions *account.Permissions
	subs        map[string]*delivery.Subscription
	refused     wire // frames that did not fit into a service's inbox
}

func (s *server) newClient(accountName string) *client {
	c := &client{bound: s.account(accountName), subs: make(map[string]*delivery.Subscription)}
	c.server = s
	c.done = make(chan struct{})
	return c
}

// connect returns a client that takes headers.
func (s *server) connect(accountName string) *client {
	c := s.newClient(accountName)
	c.target.Init(s.Dispatcher, delivery.TargetConfig{
		Kind: delivery.KindClient, Transport: c, Owner: c, Limits: &outbox.Limits{MaxPending: 8 << 20}, Subscriber: c,
	})
	c.target.SetHeaders(true)
	c.name = fmt.Sprint(s.name, "-client", c.target.ID())
	c.publisher.Init(s.Dispatcher, delivery.SourceConfig{Own: &c.target, Type: auth.Standard}, c)
	c.source().Bind(c.bound, nil)
	return c
}

const inboxSize = 4 << 20

// addService returns a service. Its frames look like those of a client.
func (s *server) addService(accountName string, options ...func(*delivery.Target)) *client {
	c := s.newClient(accountName)
	c.target.Init(s.Dispatcher, delivery.TargetConfig{
		Kind: delivery.KindService, Transport: c, Owner: c, Limits: &outbox.Limits{MaxPending: inboxSize, Refuse: true},
		Framer: textFramer{}, Service: c,
	})
	for _, apply := range options {
		apply(&c.target)
	}
	c.name = fmt.Sprint(s.name, "-service", c.target.ID())
	c.source().Init(s.Dispatcher, delivery.SourceConfig{Kind: delivery.KindService, Own: &c.target})
	c.source().Bind(c.bound, nil)
	return c
}

const messageTag, bundleTag = 1, 2

// addStream returns a service that stores the messages on a subject.
func (s *server) addStream(accountName, subject string) *client {
	c := s.addService(accountName)
	c.target.TakeBundles(messageTag, bundleTag)
	return c.subscribe(subject + " " + string(delivery.TagKey(messageTag)))
}

// textFramer gives the messages of a stream the sid "stored". It writes a bundle as "subject=body+subject=body".
type textFramer struct{}

func (textFramer) AppendFrame(dst, key []byte, m *delivery.Message) []byte {
	if bytes.Equal(key, delivery.TagKey(bundleTag)) {
		var parts []string
		for _, part := range split.Bundle(m.Payload).Parts() {
			parts = append(parts, fmt.Sprintf("%s=%s", part.Subject, part.Payload))
		}
		prefix := protocol.AppendPrefix(nil, m.Subject, []byte("bundle"))
		return protocol.AppendMessage(dst, prefix, m.Reply, 0, []byte(strings.Join(parts, "+")), true)
	}
	if bytes.Equal(key, delivery.TagKey(messageTag)) {
		key = []byte("stored")
	}
	prefix := protocol.AppendPrefix(nil, m.Subject, key)
	return protocol.AppendMessage(dst, prefix, m.Reply, m.HeaderSize, m.Payload, true)
}

func (c *client) source() *delivery.Source { return c.publisher.Source() }
func (c *client) isService() bool          { return c.target.Kind() == delivery.KindService }

func (c *client) restrict(p auth.Permissions) *client {
	c.permissions = must(account.Compile(&p))
	if p.Responses != nil {
		c.responses = make(map[string]int)
	}
	c.source().Bind(c.bound, c.permissions)
	return c
}

// subscribe takes the arguments of SUB: a subject, an optional queue group and a sid.
func (c *client) subscribe(arguments string) *client {
	fields := strings.Fields(arguments)
	sid := fields[len(fields)-1]
	queue := strings.Join(fields[1:len(fields)-1], "")
	sub := delivery.NewSubscription(&c.target, c.bound,
		delivery.SubscriptionConfig{Subject: fields[0], Queue: queue, Key: []byte(sid)})
	sub.SetFiltered(c.permissions.NeedsDeliveryFilter(fields[0], queue))
	err := sub.Insert()
	if err != nil {
		c.server.t.Fatal(err)
	}
	c.subs[sid] = sub
	return c
}

func (c *client) unsubscribe(sid string) { c.Expire(c.subs[sid]) }

func (c *client) close() {
	delivery.RemoveAll(c.subs)
	c.publisher.Close()
	c.target.MarkClosed()
}

// send publishes messages that are written as "subject [reply] body".
func (c *client) send(texts ...string) {
	var messages []message
	for _, text := range texts {
		fields := strings.Fields(text)
		last := len(fields) - 1
		reply := strings.Join(fields[1:last], "")
		messages = append(messages, message{subject: fields[0], reply: reply, body: fields[last]})
	}
	c.publish(messages...)
}

// publish sends the messages in one batch, and then overwrites the buffer that held them, as the next read would.
func (c *client) publish(messages ...message) {
	var buffer []byte
	for _, m := range messages {
		buffer = m.appendPub(buffer)
	}
	parser := protocol.Parser{MaxControlLine: 1 << 20, MaxPayload: -1, Headers: true}
	c.source().Begin()
	rest := buffer
	for _, sent := range messages {
		var op protocol.Op
		rest = rest[must(parser.Next(rest, &op)):]
		m := delivery.Message{
			Subject: op.Subject, Reply: op.Reply, HeaderSize: op.HeaderSize, Payload: op.Payload, Tail: op.Tail,
		}
		if c.isService() {
			c.publishAsService(m, sent.stored)
		} else {
			c.await(c.publisher.Publish(&m))
		}
	}
	c.endBatch()
	clear(buffer)
}

func (c *client) publishAsService(m delivery.Message, stored string) {
	m.Account = c.bound.Name()
	m.Tail = nil
	if stored != "" {
		m.StoredSubject = []byte(stored)
	}
	accepted, storedDenied := c.source().Publish(&m)
	if storedDenied {
		c.outcomes.addf("stored subject denied")
	} else if !accepted && len(m.Reply) > 0 {
		c.NoResponders(m.Subject, m.Reply)
	}
}

// received returns the messages since the last call.
func (c *client) received() []message {
	synctest.Wait()
	return parseMessages(string(c.takeBytes()))
}

// expect checks the messages since the last call, each as "sid subject [reply] body".
func (c *client) expect(want ...string) []message {
	c.server.t.Helper()
	messages := c.received()
	var got []string
	for _, m := range messages {
		got = append(got, m.String())
	}
	expectList(c.server.t, "messages for "+c.name, got, want...)
	return messages
}

// only returns the one message since the last call.
func (c *client) only() message {
	c.server.t.Helper()
	messages := c.received()
	if len(messages) != 1 {
		c.server.t.Fatalf("%s received %q, want one message", c.name, messages)
	}
	return messages[0]
}

func (c *connection) expectOutcomes(want ...string) {
	c.server.t.Helper()
	expectList(c.server.t, "outcomes of "+c.name, c.outcomes.take(), want...)
}

func (*client) Type() auth.ConnectionType   { return auth.Standard }
func (c *client) User() string              { return c.name }
func (c *client) Account() *account.Account { return c.bound.Account }
func (c *client) TracksReplies() bool       { return c.responses != nil }
func (c *client) BacklogFull(cause error)   { c.faults.addf("%v", cause) }

func (c *client) Denies(sub *delivery.Subscription, subject []byte) bool {
	return c.permissions.DeliveryDenied(subject, sub.Queue())
}

func (c *client) DeniesStored(sub *delivery.Subscription, subject []byte) bool {
	return c.Denies(sub, subject)
}

func (c *client) HasDenyList(sub *delivery.Subscription) bool {
	return c.permissions.NeedsDeliveryFilter(">", sub.Queue())
}

func (c *client) Delivering(_ *delivery.Subscription, _ []byte, m *delivery.Message) {
	if c.responses != nil && len(m.Reply) > 0 {
		c.responses[string(m.Reply)] = 1
	}
}

func (c *client) Expire(sub *delivery.Subscription) {
	delete(c.subs, string(sub.Key()))
	sub.Remove()
}

func (*client) Try([]byte, *netio.PollBatch) bool { return false }
func (c *client) Refuse(bufs [][]byte)            { _, _ = c.refused.TryWrite(bufs) }
func (c *client) Traces() bool                    { return c.target.IsStream() }

func (*client) Trace([]byte, *delivery.Message) *msgtrace.Stream { return &msgtrace.Stream{} }

func (*client) AllRequests(bufs [][]byte) bool {
	messages := parseMessages(string(bytes.Join(bufs, nil)))
	return !slices.ContainsFunc(messages, func(m message) bool { return m.reply == "" })
}
