package broker_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/kit/wire"
)

// allowed is permissions with an allow list for subscribing.
func allowed(subjects ...string) auth.Identity {
	return auth.Identity{Permissions: &auth.Permissions{Subscribe: auth.Subjects{Allow: subjects}}}
}

// lost is what a client is told of a subscription that it may not have any more.
func lost(label, sid string) string {
	return wire.Err(fmt.Sprintf("Permissions Violation for Subscription to %s (sid %q)", label, sid))
}

// A client whose permissions change stays; it loses what it may not have, gets no
// more than it may, and may do at once what it could not.
func TestChangedPermissions(t *testing.T) {
	t.Parallel()
	j, log := new(judge), new(notebook)
	j.set(accept(allowed("foo.>", "bar", "old")))
	b := brokertest.Start(t, broker.Options{Authenticator: j, Logger: log})
	client, other := wire.Ready(t, b.Addr().String(), `"user":"joe"`), wire.Ready(t, b.Addr().String(), `"user":"ann"`)
	client.Send("SUB foo.a 1\r\nSUB foo.* 2\r\nSUB bar q 3\r\n")
	client.Sync()
	other.Send("SUB old 1\r\n")
	other.Sync()

	next := allowed("foo.>", "new")
	next.Permissions.Subscribe.Deny = []string{"foo.secret"}
	next.Permissions.Publish.Deny = []string{"old"}
	next.Limits.MaxPayload = 5
	j.set(accept(next))
	b.Recheck(func(id *auth.Identity) bool { return id.Key == "joe" })
	client.Expect(lost(`"bar" using queue "q"`, "3"))
	if !log.has(`Removed sub "bar" using queue "q" (sid "3") for User "joe" - not authorized`) {
		t.Errorf("logged %q", log.lines)
	}
	other.Send(wire.Pub("bar", "1"), wire.Pub("foo.secret", "2"), wire.Pub("foo.b", "3"))
	client.Expect(wire.Msg("foo.b", "2", "3"))
	client.Send("SUB new 4\r\n", wire.Pub("new", "4"), "SUB bar 5\r\n", wire.Pub("old", "5"))
	client.Expect(wire.Msg("new", "4", "4"), wire.Err(`Permissions Violation for Subscription to "bar"`), wire.Err(`Permissions Violation for Publish to "old"`))
	client.Send("PUB foo.a 6\r\n")
	client.ExpectFatal("Maximum Payload Violation")
	other.Send(wire.Pub("old", "6"))
	other.Expect(wire.Msg("old", "1", "6"))
}

// slowJudge delays each verdict until the gate that was set when the call began is closed.
type slowJudge struct {
	judge
	gate    atomic.Pointer[chan struct{}]
	started chan struct{}
}

func (j *slowJudge) Authenticate(ctx context.Context, a *auth.Attempt) (auth.Verdict, error) {
	verdict, err := j.judge.Authenticate(ctx, a)
	if gate := j.gate.Load(); gate != nil {
		j.started <- struct{}{}
		<-*gate
	}
	return verdict, err
}

func TestSlowRecheckDoesNotUndoALaterOne(t *testing.T) {
	t.Parallel()
	j := &slowJudge{started: make(chan struct{}, 8)}
	j.set(accept(allowed("a", "b", "c")))
	b := brokertest.Start(t, broker.Options{Authenticator: j})
	client := wire.Ready(t, b.Addr().String(), `"user":"joe"`)
	client.Send("SUB a 1\r\nSUB b 2\r\n")
	client.Sync()
	recheck := func(id auth.Identity) (finish func()) {
		release := make(chan struct{})
		j.set(accept(id))
		j.gate.Store(&release)
		b.Recheck(everybody)
		<-j.started
		return func() { close(release) }
	}
	finishFirst, finishSecond := recheck(allowed("b", "c")), recheck(allowed("c"))
	finishFirst()
	client.Expect(lost(`"a"`, "1"))
	finishSecond()
	client.Expect(lost(`"b"`, "2"))
}

// Permissions to answer requests come and go for a subscription that is there.
func TestChangedResponses(t *testing.T) {
	t.Parallel()
	j := new(judge)
	deaf := auth.Identity{Permissions: &auth.Permissions{Publish: auth.Subjects{Allow: []string{"out"}}, Subscribe: auth.Subjects{Allow: []string{"service", "mark"}}}}
	responder := auth.Identity{Permissions: &auth.Permissions{Publish: deaf.Permissions.Publish, Subscribe: auth.Subjects{Allow: []string{"service"}}, Responses: new(auth.Responses)}}
	j.set(func(a *auth.Attempt) auth.Verdict {
		if a.User == "joe" {
			return accept(deaf)(a)
		}
		return accept(auth.Identity{})(a)
	})
	b := brokertest.Start(t, broker.Options{Authenticator: j})
	service, requester := wire.Ready(t, b.Addr().String(), `"user":"joe"`), wire.Ready(t, b.Addr().String(), `"user":"ann"`)
	service.Send("SUB service 1\r\nSUB mark 2\r\n")
	service.Sync()
	requester.Send("SUB reply 1\r\n", wire.PubReply("service", "reply", "?"))
	service.Expect(wire.MsgReply("service", "1", "reply", "?"))
	service.Send(wire.Pub("reply", "!"))
	service.Expect(wire.Err(`Permissions Violation for Publish to "reply"`))

	j.set(accept(responder))
	b.Recheck(func(id *auth.Identity) bool { return id.Key == "joe" })
	service.Expect(lost(`"mark"`, "2"))
	requester.Send(wire.PubReply("service", "reply", "?"))
	service.Expect(wire.MsgReply("service", "1", "reply", "?"))
	service.Send(wire.Pub("reply", "!"))
	requester.Expect(wire.Msg("reply", "1", "!"))
}

// Subscriptions that are on their way while permissions change are judged by one or
// the other, and those in between by the new ones.
func TestSubscribingWhilePermissionsChange(t *testing.T) {
	t.Parallel()
	j := new(judge)
	wide, narrow := accept(allowed("a.>", "mark")), accept(allowed("b"))
	j.set(wide)
	b := brokertest.Start(t, broker.Options{Authenticator: j})
	client := wire.Ready(t, b.Addr().String(), `"user":"joe"`)
	const rounds, many = 20, 200
	client.Send("SUB mark mark\r\n")
	client.Sync()
	for round := range rounds {
		go func() {
			j.set(narrow)
			b.Recheck(everybody)
		}()
		for i := range many {
			client.Send(fmt.Sprintf("SUB a.%d %d\r\n", i, i))
		}
		client.Send("PING\r\n")
		marked := false
		for pong := false; !pong || !marked; {
			switch op := client.Next(); {
			case op == "PONG\r\n":
				pong = true
			case op == lost(`"mark"`, "mark"):
				marked = true
			case !strings.Contains(op, "Permissions Violation for Subscription"):
				t.Fatalf("round %d: %q", round, op)
			}
		}
		c, ok := b.Client(clientID(client))
		if !ok || c.Subscriptions() != 0 {
			t.Fatalf("round %d: %d subscriptions are left that are not allowed", round, c.Subscriptions())
		}
		j.set(wide)
		b.Recheck(everybody)
		for deadline, granted := time.Now().Add(wire.Patience), false; !granted; {
			if granted = true; time.Now().After(deadline) {
				t.Fatal("what is allowed again is refused")
			}
			client.Send("SUB mark mark\r\nPING\r\n")
			for op := client.Next(); op != "PONG\r\n"; op = client.Next() {
				granted = granted && op != wire.Err(`Permissions Violation for Subscription to "mark"`)
			}
		}
	}
}

func clientID(c *wire.Conn) uint64 {
	id, _ := c.Info()["client_id"].(float64)
	return uint64(id)
}

// define puts other definitions of accounts into force.
func define(t *testing.T, s *account.Set, definitions ...account.Definition) {
	t.Helper()
	c, err := s.Prepare(account.Definitions{Accounts: definitions})
	if err != nil {
		t.Fatal(err)
	}
	c.Commit()
}

// The default permissions of an account hold for those who have none of their own.
func TestChangedDefaultPermissions(t *testing.T) {
	t.Parallel()
	accounts := account.NewSet()
	j := new(judge)
	j.set(func(a *auth.Attempt) auth.Verdict {
		if a.User == "own" {
			return accept(auth.Identity{Account: "A", Permissions: allowed("old", "new").Permissions})(a)
		}
		return accept(auth.Identity{Account: "A"})(a)
	})
	define(t, accounts, account.Definition{Name: "A", Limits: account.Unlimited()})
	o := broker.Options{Accounts: accounts, Authenticator: j}
	b := brokertest.Start(t, o)
	joe, own := wire.Ready(t, b.Addr().String(), `"user":"joe"`), wire.Ready(t, b.Addr().String(), `"user":"own"`)
	for _, c := range []*wire.Conn{joe, own} {
		c.Send("SUB old 1\r\nSUB new 2\r\n")
		c.Sync()
	}
	define(t, accounts, account.Definition{Name: "A", Limits: account.Unlimited(), DefaultPermissions: allowed("new").Permissions})
	change(t, b, o)
	joe.Expect(lost(`"old"`, "1"))
	own.Send(wire.Pub("old", "x"), wire.Pub("new", "x"))
	own.Expect(wire.Msg("old", "1", "x"), wire.Msg("new", "2", "x"))
	joe.Expect(wire.Msg("new", "2", "x"))
}

// Of an account with more connections than it may have, the newest are closed.
func TestFewerConnectionsOfAnAccount(t *testing.T) {
	t.Parallel()
	accounts := account.NewSet()
	j := new(judge)
	j.set(func(a *auth.Attempt) auth.Verdict { return accept(auth.Identity{Account: a.User})(a) })
	unlimited := account.Definition{Name: "B", Limits: account.Unlimited()}
	define(t, accounts, account.Definition{Name: "A", Limits: account.Unlimited()}, unlimited)
	o := broker.Options{Accounts: accounts, Authenticator: j}
	b := brokertest.Start(t, o)
	var inA []*wire.Conn
	for range 4 {
		inA = append(inA, wire.Ready(t, b.Addr().String(), `"user":"A"`))
	}
	inB := wire.Ready(t, b.Addr().String(), `"user":"B"`)
	limited := account.Unlimited()
	limited.MaxConnections = 2
	define(t, accounts, account.Definition{Name: "A", Limits: limited}, unlimited)
	change(t, b, o)
	for _, c := range inA[2:] {
		c.ExpectFatal("maximum account active connections exceeded")
	}
	for _, c := range append(inA[:2], inB) {
		c.Sync()
	}
}
