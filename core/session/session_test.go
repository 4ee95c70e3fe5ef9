package session

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/core/session/lease"
	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// server is a manager with the account A. It is also its authenticator, observer and log.
type server struct {
	*Manager
	t        *testing.T
	accounts *account.Set
	clients  []*client

	lock     sync.Mutex
	verdicts map[string]auth.Verdict // by user
	failure  error
}

func onServer(t *testing.T, test func(*server)) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(testsize.ForRace(0, 1))) // virtual timers crash the race detector
	synctest.Test(t, func(t *testing.T) {
		s := &server{t: t, accounts: account.NewSet(), verdicts: make(map[string]auth.Verdict)}
		s.limitAccount(account.Unlimited())
		s.grant(auth.Identity{User: "ann"})
		timers := timing.New(clock.System())
		defer timers.Close()
		ctx, cancel := context.WithCancel(t.Context())
		d := delivery.NewDispatcher(ctx, delivery.Config{Accounts: s.accounts, Clock: timers, Log: silent{}},
			delivery.Limits{MaxPayload: 100})
		s.Manager, _ = NewManager(ctx, Config{Dispatcher: d, Authenticator: s, Observer: silent{}, Log: silent{}},
			Settings{MaxConnections: 10, MaxPayload: 100, AuthTimeout: time.Second,
				Output: outbox.Limits{MaxPending: 1e6}})
		defer s.Shutdown()
		defer cancel()
		test(s)
	})
}

func (s *server) limitAccount(limits account.Limits) {
	change, err := s.accounts.Prepare(account.Definitions{Accounts: []account.Definition{{Name: "A", Limits: limits}}})
	if err != nil {
		s.t.Fatal(err)
	}
	change.Commit()
}

func (s *server) accountA() *account.Account {
	a, _ := s.accounts.Lookup("A")
	return a
}

func (s *server) answer(user string, verdict auth.Verdict, failure error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.verdicts[user] = verdict
	s.failure = failure
}

func (s *server) grant(id auth.Identity) {
	id.Account = "A"
	s.answer(id.User, auth.Verdict{Outcome: auth.Accept, Identity: &id}, nil)
}

func (s *server) Authenticate(_ context.Context, a *auth.Attempt) (auth.Verdict, error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.verdicts[a.User], s.failure
}

func (*server) Required() bool   { return true }
func (*server) NeedsNonce() bool { return false }

func (s *server) recheck() {
	s.Recheck(func(*auth.Identity) bool { return true })
	s.AwaitRechecks(s.t.Context())
	synctest.Wait()
}

func (s *server) expect(what string, got, want any) {
	s.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

type silent struct{}

func (silent) Noticef(string, ...any)                      {}
func (silent) Warnf(string, ...any)                        {}
func (silent) Errorf(string, ...any)                       {}
func (silent) Debugf(string, ...any)                       {}
func (silent) Tracef(string, ...any)                       {}
func (silent) Debug() bool                                 { return false }
func (silent) Trace() bool                                 { return false }
func (silent) Connected(*Conn)                             {}
func (silent) AuthFailed(*Conn, string, Reason, string)    {}
func (silent) Disconnected(*Conn) func()                   { return func() {} }
func (silent) ConnectionCountChanged(string)               {}
func (silent) LeafConnected(Leaf, string)                  {}
func (silent) LeafAuthFailed(Leaf, string, Reason, string) {}
func (silent) LeafAborted(Leaf) func()                     { return func() {} }
func (silent) LeafDisconnected(Leaf, string) func()        { return func() {} }

// client is a connection with its codec and its socket.
type client struct {
	*Conn
	BaseCodec
	operation func()
	lock      sync.Mutex
	output    []byte
}

type socket client

func (c *socket) Write(bufs [][]byte) (int, error) { return c.TryWrite(bufs) }
func (*socket) Interrupt()                         {}

func (c *socket) TryWrite(bufs [][]byte) (int, error) {
	c.lock.Lock()
	defer c.lock.Unlock()
	for _, b := range bufs {
		c.output = append(c.output, b...)
	}
	return outbox.Size(bufs), nil
}

func (*client) Missing([]byte) int            { return 1 }
func (*client) EncodeError(err *Error) string { return err.Text + ";" }

func (c *client) Decode([]byte) (int, netio.Status) {
	c.operation()
	return 0, netio.More
}

// do runs an operation as one read.
func (c *client) do(operation func()) {
	c.operation = operation
	c.Ingest(nil)
	c.EndBatch()
}

func (c *client) publish(subject, body string) {
	c.do(func() { c.Publish([]byte(subject), nil, nil, []byte(body)) })
}

func (c *client) subscribe(subject string) (err *Error) {
	c.do(func() { err = c.Subscribe(subject, "", []byte(subject)) })
	return err
}

// received returns the output since the last call.
func (c *client) received() string {
	synctest.Wait()
	c.lock.Lock()
	defer c.lock.Unlock()
	output := strings.ReplaceAll(string(c.output), "\r\n", ";")
	c.output = nil
	return output
}

func (s *server) attach(override *Login) *client {
	c := new(client)
	p := &Protocol{Type: auth.Standard, Login: override, NewCodec: func(*Conn) Codec { return c }}
	c.Conn, _ = s.Attach(p, (*socket)(c), netip.MustParseAddrPort("192.0.2.1:1"))
	s.clients = append(s.clients, c)
	return c
}

func (c *client) logIn(user string) *client {
	c.do(func() { _ = c.Authenticate(auth.Attempt{User: user}, "") && c.Establish(Options{Echo: true}) })
	return c
}

func (s *server) connect(user string) *client { return s.attach(nil).logIn(user) }

func TestDefaultUserAppliesUnlessTheListenerHasItsOwnLogin(t *testing.T) {
	onServer(t, func(s *server) {
		settings := *s.Settings()
		settings.NoAuthUser = "ann"
		s.Reload(settings)
		s.grant(auth.Identity{User: "bob"})
		s.expect("default user", (*receiver)(s.connect("").Conn).User(), "ann")
		s.expect("default user of a listener", (*receiver)(s.attach(&Login{NoAuthUser: "bob"}).logIn("").Conn).User(),
			"bob")
		s.expect("another user", s.connect("eve").Reason(), AuthFailure)
		own := &Login{Authenticate: func(a *auth.Attempt) auth.Verdict { return s.verdicts[a.User] }}
		s.expect("no credentials for a listener's own login", s.attach(own).logIn("").Reason(), AuthFailure)
		s.expect("credentials for it", s.attach(own).logIn("bob").IsClosed(), false)
	})
}

func TestClientMustLogInFirstAndInTime(t *testing.T) {
	onServer(t, func(s *server) {
		early, late, punctual := s.attach(nil), s.attach(nil), s.connect("ann")
		s.expect("subscribing", early.subscribe("a"), ErrAuthorization)
		early.publish("a", "x")
		s.expect("publishing", early.received(), "Authorization Violation;")
		s.grant(auth.Identity{User: "bob", Expires: time.Now().Add(time.Second)})
		expiring := s.connect("bob")
		time.Sleep(2 * time.Second)
		s.expect("late", late.received(), "Authentication Timeout;")
		s.expect("expiring", expiring.received(), "User Authentication Expired;")
		s.expect("punctual", punctual.IsClosed(), false)
		s.answer("ann", auth.Verdict{Outcome: auth.Reject, Notice: "it's\nover"}, nil)
		s.expect("notice", s.connect("ann").received(), "Authorization Violation;Authorization Violation: it s over;")
		s.answer("ann", auth.Verdict{}, outage.Mark(errors.New("down")))
		s.expect("outage", s.connect("ann").received(), "Authentication Unavailable;")
	})
}

func TestTrialOfALoginAgreesWithTheLogin(t *testing.T) {
	ids := []auth.Identity{
		{User: "ann"},
		{User: "ann", Limits: auth.Limits{MaxSubscriptions: -1}},
		{User: "ann", Limits: auth.Limits{MaxSubscriptions: -1}, Issuer: "key"},
		{User: "ann", Permissions: &auth.Permissions{Publish: auth.Subjects{Deny: []string{"a..b"}}}},
	}
	for i, id := range ids {
		for remote := range int64(3) {
			for _, limit := range []int64{-1, 0, 3} {
				onServer(t, func(s *server) {
					limits := account.Unlimited()
					limits.MaxConnections = limit
					s.limitAccount(limits)
					s.SetRemoteConnections("A", RemoteConnections{Total: remote})
					s.grant(id)
					for n := range int64(12) {
						want := i < 2 && n < 10 && (limit < 0 || n+remote < limit)
						_, err := s.TryAdmission(new(auth.Attempt), &id, s.accountA())
						what := fmt.Sprintf("login %d of %+v with %d of %d elsewhere", n, id, remote, limit)
						s.expect(what, []bool{err == nil, !s.connect("ann").IsClosed()}, []bool{want, want})
					}
				})
			}
		}
	}
}

func TestLoweredServerLimitLeavesExactlyThatManyConnections(t *testing.T) {
	onServer(t, func(s *server) {
		for range 5 {
			s.connect("ann")
		}
		for _, limit := range []int{5, 4, 2} {
			settings := *s.Settings()
			settings.MaxConnections = limit
			s.Reload(settings)
			open := 0
			for _, c := range s.clients {
				if c.Reason() == "" {
					open++
				} else {
					s.expect("reason", c.Reason(), TooManyConnections)
					c.Finish(nil)
				}
			}
			s.expect("open connections", open, limit)
		}
	})
}

func TestLoweredLimitsCloseTheNewestConnections(t *testing.T) {
	onServer(t, func(s *server) {
		reasons := func() (all []Reason) {
			for _, c := range s.clients {
				all = append(all, c.Reason())
			}
			return all
		}
		for range 4 {
			s.connect("ann")
		}
		s.expect("subscribing", s.clients[0].subscribe("a"), (*Error)(nil))
		limits := account.Unlimited()
		limits.MaxConnections = 3
		s.limitAccount(limits)
		s.UpdateAccounts([]*account.Account{s.accountA()})
		s.SetRemoteConnections("A", RemoteConnections{Total: 2, Senior: 1})
		limits.MaxSubscriptions = 1
		limits.MaxPayload = 2
		s.limitAccount(limits)
		s.UpdateAccounts([]*account.Account{s.accountA()})
		s.expect("reasons", reasons(), []Reason{TooManySubscriptions, "", TooManyInAccount, TooManyInAccount})
		c := s.clients[1]
		s.expect("subscribing", []*Error{c.subscribe("a"), c.subscribe("b")}, []*Error{nil, ErrMaxSubscriptions})
		c.publish("a", "12")
		c.publish("a b", "12")
		c.publish("a", "123")
		s.expect("output", c.received(), "MSG a a 2;12;Invalid Publish Subject;Maximum Payload Violation;")
	})
}

func TestRecheckEndsAConnectionInTheWayThatItsClientUnderstands(t *testing.T) {
	for reason, want := range map[auth.Reason]string{
		auth.Revoked:            "User Authentication Revoked; Credentials Revoked true",
		auth.Expired:            "User Authentication Expired; Authentication Expired false",
		auth.AccountExpired:     "Account Authentication Expired; Authentication Expired true",
		auth.TermsChanged:       " Authentication Failure false",
		auth.UnknownCredentials: " Client Closed true",
		auth.BadCredentials:     "Authorization Violation; Authentication Failure true",
	} {
		onServer(t, func(s *server) {
			s.grant(auth.Identity{User: "ann", Key: "ann"})
			c := s.connect("ann")
			s.answer("ann", auth.Verdict{}, outage.Mark(errors.New("down")))
			s.recheck()
			s.expect("closed in an outage", c.IsClosed(), false)
			s.answer("ann", auth.Verdict{Outcome: auth.Reject, Reason: reason}, nil)
			s.recheck()
			s.expect(reason.String(), fmt.Sprintf("%s %s %v", c.received(), c.Reason(), c.Withdrawn()), want)
		})
	}
}

func TestNewPermissionsApplyToOpenSubscriptions(t *testing.T) {
	deny := auth.Subjects{Deny: []string{"secret"}}
	for name, renew := range map[string]func(*server, *client){
		"recheck":         func(s *server, _ *client) { s.recheck() },
		"new credentials": func(_ *server, c *client) { c.do(func() { c.Reauthenticate(auth.Attempt{User: "ann"}) }) },
		"periodic recheck": func(s *server, _ *client) {
			ctx, cancel := context.WithTimeout(s.t.Context(), 1100*time.Millisecond)
			defer cancel()
			s.RecheckEvery(ctx, time.Second, func(*auth.Identity) bool { return true })
		},
	} {
		onServer(t, func(s *server) {
			s.grant(auth.Identity{User: "bob"})
			c, other := s.connect("ann"), s.connect("bob")
			s.expect("subscribing", []*Error{c.subscribe("secret"), c.subscribe("*")}, []*Error{nil, nil})
			s.grant(auth.Identity{User: "ann", Permissions: &auth.Permissions{Publish: deny, Subscribe: deny}})
			renew(s, c)
			s.expect(name, c.received(), `Permissions Violation for Subscription to "secret" (sid "secret");`)
			other.publish("secret", "x")
			other.publish("open", "x")
			c.publish("secret", "x")
			s.expect(name, c.received(), `MSG open * 1;x;Permissions Violation for Publish to "secret";`)
			for subject, want := range map[string]bool{"open": true, "secret": false} {
				var stored []transform.Message
				err := c.ReceiveStored(s.t.Context(), "*", transform.Message{Subject: []byte(subject)},
					func(outputs []transform.Message) { stored = outputs })
				maySubscribe, _ := c.Authorize(auth.Subscribe, subject, "")
				got := []bool{c.CanPublish([]byte(subject)), maySubscribe, len(stored) == 1, err == nil}
				s.expect(name+" "+subject, got, []bool{want, want, want, true})
			}
			s.expect("a copy for MQTT", c.DeliveryDenied([]byte("$MQTT.msgs.secret")), true)
			s.RemoveAccounts([]*account.Account{s.accountA()})
			s.expect("without its account", []any{c.Reason(), c.Withdrawn()}, []any{ClientClosed, true})
		})
	}
}

// leaf is a leaf node connection in the account A.
type leaf struct {
	id       uint64
	rechecks int
	reason   Reason
}

func (l *leaf) ID() uint64                            { return l.id }
func (*leaf) Inspect() LeafStats                      { return LeafStats{Account: "A"} }
func (*leaf) Subscriptions() []*delivery.Subscription { return nil }
func (*leaf) Review()                                 {}
func (*leaf) LeasedIdentity() *auth.Identity          { return &auth.Identity{User: "ann"} }
func (l *leaf) Disconnect(reason Reason)              { l.reason = reason }

func (l *leaf) Recheck(*lease.Check) error {
	l.rechecks++
	return nil
}

func TestLeafNodesAreLimitedAcrossTheClusterAndCheckedAgain(t *testing.T) {
	onServer(t, func(s *server) {
		s.connect("ann")
		limits := account.Unlimited()
		limits.MaxLeafnodes = 3
		s.limitAccount(limits)
		s.SetRemoteConnections("A", RemoteConnections{Leafs: 1})
		leafs := []*leaf{{id: 101}, {id: 102}, {id: 103}}
		for i, l := range leafs {
			check, established := s.BeginLeafLogin(l)
			verdict, err := s.AuthenticateLeaf(check, &auth.Attempt{User: "ann"}, "", nil)
			s.expect("login", []any{verdict.Outcome, err}, []any{auth.Accept, nil})
			s.expect("admitted", s.AddLeaf(l, s.accountA()), i < 2)
			established()
		}
		s.recheck()
		s.expect("logins", s.CountLogins(func(id *auth.Identity) bool { return id.User == "ann" }), 3)
		limits.MaxLeafnodes = 1
		s.limitAccount(limits)
		s.UpdateAccounts([]*account.Account{s.accountA()})
		s.expect("leaf nodes", []leaf{*leafs[0], *leafs[1]}, []leaf{{101, 1, ""}, {102, 1, TooManyInAccount}})
		s.RemoveLeaf(leafs[1])
		s.RemoveLeaf(leafs[2])
		s.expect("counts", []int{s.LeafCount("A"), s.LeafCount(""), len(s.AcceptedLeafs())}, []int{1, 1, 1})
	})
}

func TestLogsAndTransformsKnowTheUserButNoToken(t *testing.T) {
	onServer(t, func(s *server) {
		s.grant(auth.Identity{})
		named, shared := s.connect("ann"), s.attach(nil)
		shared.do(func() { shared.Authenticate(auth.Attempt{Token: "secret", Name: "app", Version: "1"}, "") })
		s.expect("log", named.Conn, `192.0.2.1:1 - cid:1 - "A/user:ann"`)
		s.expect("log", shared.Conn, `192.0.2.1:1 - cid:2 - "v1:app" - "A/token"`)
		var stats Stats
		shared.Inspect(&stats)
		s.expect("monitoring", []string{stats.User, stats.Account}, []string{"[REDACTED]", "A"})
		id := (*sender)(named.Conn).Identity()
		s.expect("publisher", []any{id.User, id.Account, id.Address, id.ID}, "[ann A 192.0.2.1 1]")
	})
}
