package state_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/plugins/mqtt/internal/server"
	"github.com/trellismq/trellis/plugins/mqtt/internal/state"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/wrongclock"
)

// The tests of this package stand in for package mqtt. They join a broker, the codec, and JetStream on the memory
// store. Their clients decode with the Eclipse Paho libraries. All time is virtual.

func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(testsize.ForRace(runtime.GOMAXPROCS(0), 1)) // concurrent virtual timers crash the race detector
	// Many short-lived sites on a small heap would spend much of their time collecting.
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}

// The defaults of the settings.
const (
	ackWait    = 30 * time.Second
	apiTimeout = 5 * time.Second
	sweep      = 30 * time.Second
)

// onSite runs a parallel test on a site with one MQTT server.
func onSite(t *testing.T, test func(*site)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(newSite(t)) })
}

// inEachCase runs onSite for each case of a table.
func inEachCase[T any](t *testing.T, cases map[string]T, test func(*site, T)) {
	t.Parallel()
	for name, c := range cases {
		t.Run(name, func(t *testing.T) { onSite(t, func(s *site) { test(s, c) }) })
	}
}

func atEachLevel(t *testing.T, test func(s *site, level byte)) {
	inEachCase(t, map[string]byte{"MQTT 3.1.1": 4, "MQTT 5": 5}, test)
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

// list is a slice that several goroutines may add to.
type list[T any] struct {
	mu    sync.Mutex
	items []T
}

func (l *list[T]) add(item T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.items = append(l.items, item)
}

// take returns the items since the last call.
func (l *list[T]) take() []T {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	items := l.items
	l.items = nil
	return items
}

// logger keeps warnings and errors.
type logger struct{ list[string] }

func (l *logger) Warnf(format string, args ...any)  { l.add(fmt.Sprintf(format, args...)) }
func (l *logger) Errorf(format string, args ...any) { l.add(fmt.Sprintf(format, args...)) }
func (*logger) Noticef(string, ...any)              {}
func (*logger) Debugf(string, ...any)               {}
func (*logger) Tracef(string, ...any)               {}
func (*logger) Debug() bool                         { return false }
func (*logger) Trace() bool                         { return false }

// site is a broker with the accounts A and B, their streams, and an MQTT server. A imports the service svc.> from B.
type site struct {
	*node
	*streams
	t        *testing.T
	broker   *broker.Broker
	accounts *account.Set
	clock    *wrongclock.Clock
	log      logger
	users    users
	nodes    []*node
	clients  []*client
	failing  atomic.Bool // the transform gives no result for the payload "fragile"

	transformTimeout time.Duration // for install; a transform that takes time needs one

	// These apply to the servers that start afterwards.
	config         state.Config
	settings       state.Settings
	receiveMaximum uint16
}

func newSite(t *testing.T) *site {
	s := &site{t: t, accounts: account.NewSet(), clock: new(wrongclock.Clock), receiveMaximum: 60_000}
	s.defineAccounts()
	s.broker = must(broker.New(broker.Options{
		DontListen: true, Accounts: s.accounts, Authenticator: &s.users, Logger: &s.log, MaxPayload: 8 << 20,
	}))
	s.check(s.broker.Start())
	s.streams = newStreams(s)
	s.config = state.Config{
		Broker: s.broker, Clock: s.clock, Log: &s.log, Standalone: true, Cluster: "site", MaxSubject: 1000,
		MaxPayload: func() int { return 64 << 10 }, Topic: topic.Name, Directory: t.TempDir(),
		Domain: func(string) (api, sessions string) { return proxyDomain, "" },
	}
	s.node = s.startNode("first")
	t.Cleanup(s.shutDown)
	return s
}

func (s *site) defineAccounts() {
	must(s.accounts.Prepare(account.Definitions{Accounts: []account.Definition{
		{Name: "A", Limits: account.Unlimited(), Imports: []*exchange.Import{
			{Kind: exchange.Services, Account: "B", Subject: "svc.>"},
		}},
		{Name: "B", Limits: account.Unlimited(),
			Exports: []*exchange.Export{{Kind: exchange.Services, Subject: "svc.>"}}},
	}})).Commit()
}

func (s *site) shutDown() {
	s.streams.repair()
	for _, n := range s.nodes {
		n.stop()
	}
	for _, c := range s.clients {
		c.Conn.Close()
	}
	elapse(0)
	for name, usage := range contract.Of(s.broker).Budgets().Usage() {
		if usage.Memory != 0 {
			s.t.Errorf("account %s is left with %d bytes", name, usage.Memory)
		}
	}
	s.streams.close()
	s.broker.Shutdown()
	elapse(time.Minute) // for the goroutines that linger at closed connections
}

// node is the MQTT part of one server. Several of them on one broker behave like the servers of a cluster.
type node struct {
	site     *site
	manager  *state.Manager
	server   *server.Server
	protocol session.Protocol
	conns    list[uint64]
}

func (s *site) startNode(name string) *node {
	config := s.config
	config.ServerName = name
	config.Directory = filepath.Join(s.config.Directory, name)
	s.check(os.MkdirAll(config.Directory, 0o700))
	n := &node{site: s, manager: state.New(config, s.settings)}
	n.server = server.NewServer(s.broker.Sessions(), n.manager, server.Settings{
		ConnectTimeout: time.Hour, MaxSubject: 100_000, MaxShareName: 100, ShareLevel4: true,
		ReceiveMaximum: s.receiveMaximum,
	})
	n.protocol = n.server.Protocol(auth.MQTT)
	newCodec := n.protocol.NewCodec
	n.protocol.NewCodec = func(c *session.Conn) session.Codec {
		n.conns.add(c.ID())
		return newCodec(c)
	}
	s.nodes = append(s.nodes, n)
	return n
}

func (n *node) stop() {
	for _, id := range n.conns.take() {
		if c, open := n.site.broker.Client(id); open {
			c.Close(broker.ServerShutdown)
		}
	}
	n.manager.Close()
}

// restart stops the MQTT server in good order, and starts it with the site's current configuration.
func (s *site) restart() {
	s.node.stop()
	elapse(time.Millisecond)
	s.node = s.startNode("first")
}

// crash is restart for a server that can store nothing at its end. JetStream starts again too.
func (s *site) crash() {
	dir := filepath.Join(s.config.Directory, "first")
	s.check(os.CopyFS(dir+".crashed", os.DirFS(dir)))
	s.stopJetStream()
	s.node.stop()
	s.check(os.RemoveAll(dir))
	s.check(os.Rename(dir+".crashed", dir))
	s.startJetStream()
	s.restart()
	s.log.take()
}

// joinCluster restarts the server as one of several, and returns a second one.
func (s *site) joinCluster() *node {
	s.config.Standalone = false
	s.restart()
	return s.startNode("second")
}

func (s *site) reload(settings state.Settings) {
	s.settings = settings
	s.manager.Reload(settings)
}

// slowAnswer is the time that a slow authorizer or transform takes.
const slowAnswer = 100 * time.Millisecond

// users admits every user. Those of the account B have a name that begins with "b/".
type users struct {
	permissions sync.Map // *auth.Permissions by name
	refusing    atomic.Bool
	unreachable atomic.Bool // the authorizer
	slow        atomic.Bool // each answer of the authorizer takes slowAnswer
	refused     sync.Map    // has the subjects that get a no even without refusing
}

func (u *users) Authenticate(_ context.Context, a *auth.Attempt) (auth.Verdict, error) {
	id := &auth.Identity{User: a.User, Key: a.User, Account: "A"}
	if strings.HasPrefix(a.User, "b/") {
		id.Account = "B"
	}
	if p, found := u.permissions.Load(a.User); found {
		id.Permissions = p.(*auth.Permissions)
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: id}, nil
}

func (u *users) Authorize(_ context.Context, q decision.Question) (decision.Answer, error) {
	if u.slow.Load() {
		time.Sleep(slowAnswer)
	}
	if u.unreachable.Load() {
		return decision.Answer{}, errors.New("the authorizer is away")
	}
	_, refused := u.refused.Load(q.Subject)
	return decision.Answer{Allowed: !refused && !u.refusing.Load()}, nil
}

func (*users) Required() bool   { return true }
func (*users) NeedsNonce() bool { return false }

// permit changes the permissions of a user, also for its open connections.
func (s *site) permit(user string, p auth.Permissions) {
	s.users.permissions.Store(user, &p)
	s.broker.Recheck(func(id *auth.Identity) bool { return id.User == user })
	synctest.Wait()
}

// failRecheck makes the authorizer unreachable, with no grace period, and has all its answers checked again.
func (s *site) failRecheck() {
	s.users.unreachable.Store(true)
	s.broker.Recheck(func(*auth.Identity) bool { return true })
}

// deny keeps a user from publishing and receiving some subjects.
func (s *site) deny(user string, subjects ...string) {
	s.permit(user, auth.Permissions{Publish: auth.Subjects{Deny: subjects}, Subscribe: auth.Subjects{Deny: subjects}})
}

// byPayload is the one transform of the tests.
type byPayload struct{ site *site }

func (f byPayload) Transform(_ context.Context, b *transform.Batch, answer *transform.Answer) error {
	with := func(payload string) transform.Change { return transform.Change{}.WithPayload([]byte(payload)) }
	for _, m := range b.Messages {
		switch payload := string(m.Payload); {
		case payload == "drop", payload == "not for "+b.Subscriber:
			answer.Drop()
		case payload == "slowly not for "+b.Subscriber:
			time.Sleep(slowAnswer)
			answer.Drop()
		case payload == "split":
			answer.Replace(with("first"), with("second"))
		case payload == "greet":
			answer.Replace(with("hello " + b.Subscriber))
		case strings.HasPrefix(payload, "to "):
			answer.Replace(transform.Change{}.WithSubject([]byte(payload[len("to "):])))
		case payload == "fragile" && f.site.failing.Load():
			answer.Skip()
		default:
			answer.Keep()
		}
	}
	return nil
}

func (byPayload) Close(context.Context) error { return nil }

// install applies the transform to the topic t.
func (s *site) install(hook transform.Hooks) {
	reads := transform.Subject | transform.Header | transform.Payload
	if hook == transform.OnDeliver {
		reads |= transform.Subscriber
	}
	s.broker.SetTransforms([]passage.Stage{{
		Name: "by-payload", Hook: hook, Transformer: byPayload{s}, Failure: transform.Rejected, Reads: reads,
		Timeout:  s.transformTimeout,
		Concerns: func(_ string, _ auth.ConnectionType, subject []byte) bool { return string(subject) == "t" },
	}}, func() {})
}

func (s *site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) equal(what string, got, want any) {
	s.t.Helper()
	if fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", want) {
		s.t.Fatalf("%s: got %+v, want %+v\nlog: %q", what, got, want, s.log.take())
	}
}

// contains checks the text of a value.
func (s *site) contains(value any, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if got := fmt.Sprint(value); !strings.Contains(got, part) {
			s.t.Fatalf("%q lacks %q", got, part)
		}
	}
}

func (s *site) expectLog(parts ...string) {
	s.t.Helper()
	lines := s.log.take()
	s.contains(lines, parts...)
	if len(parts) == 0 && len(lines) > 0 {
		s.t.Fatalf("the log has %q", lines)
	}
}

// expectNothingLeft checks that the sessions of the account A have left no trace.
func (s *site) expectNothingLeft() {
	s.t.Helper()
	for _, name := range []string{sessions, messages, held, journal} {
		s.equal("messages in "+name, s.count(name), 0)
		s.equal("consumers of "+name,
			slices.DeleteFunc(s.consumers(name), func(c string) bool { return c == "$MQTT_receipts" }), "[]")
	}
	s.equal("subscriptions for deliveries", s.listeners(), 0)
}

// listeners counts the subscriptions for the consumers of sessions.
func (s *site) listeners() (n int) {
	var ofRetained string
	for _, c := range s.stream(retained).Consumers() {
		ofRetained += string(c.Config())
	}
	for _, sub := range s.broker.InspectInterest("A", "") {
		if sub.Subject == "$MQTT.share.changed" || strings.Contains(ofRetained, sub.Subject) {
			continue
		}
		for _, prefix := range []string{"$MQTT.sub.", "$MQTT.deliver.", "$MQTT.share"} {
			if strings.HasPrefix(sub.Subject, prefix) {
				n++
			}
		}
	}
	return n
}

var discard = slog.New(slog.DiscardHandler)
