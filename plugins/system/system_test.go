package system_test

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/wire"
)

// timed is a clock that tells what is waited for.
type timed struct {
	*clocktest.Manual
	armed chan time.Duration
}

// After implements clock.Clock.
func (c timed) After(d time.Duration) (<-chan time.Time, func()) {
	fired, release := c.Manual.After(d)
	c.armed <- d
	return fired, release
}

// byName lets everybody into the account that is called as they are.
type byName struct{}

func (byName) Authenticate(_ context.Context, a *auth.Attempt) (auth.Verdict, error) {
	return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: a.User, Account: a.User}}, nil
}
func (byName) Required() bool   { return true }
func (byName) NeedsNonce() bool { return false }

// quiet is a log that must stay empty.
type quiet struct{ *testing.T }

func (q quiet) Warnf(format string, args ...any) { q.Errorf(format, args...) }

// message is what somebody in the system account got.
type message struct {
	subject string
	body    string
}

// bench is a broker, and what it says in its system account.
type bench struct {
	broker     *broker.Broker
	clock      timed
	statistics atomic.Int64 // times that figures were asked for
	messages   chan message
	listener   *broker.Service
}

func start(t *testing.T, subjects ...string) *bench {
	t.Helper()
	accounts := account.NewSet()
	d := account.Definitions{Accounts: []account.Definition{{Name: "A", Limits: account.Unlimited()}}}
	system.Share(&d)
	change, err := accounts.Prepare(d)
	if err != nil {
		t.Fatal(err)
	}
	change.Commit()
	b := &bench{clock: timed{clocktest.New(), make(chan time.Duration, 100)}, messages: make(chan message, 100)}
	b.broker = brokertest.Start(t, broker.Options{Accounts: accounts, Authenticator: byName{}})
	b.listener, err = b.broker.NewService(broker.ServiceOptions{Handle: func(m *broker.Message) {
		b.messages <- message{string(m.Subject), string(m.Body())}
	}})
	if err != nil {
		t.Fatal(err)
	}
	b.listen(t, subjects...)
	identity := &system.Identity{Name: "n1", ID: b.broker.ID()}
	s, err := system.Start(system.Options{
		Broker: b.broker, Clock: b.clock, Log: quiet{t},
		Identity:   func() *system.Identity { return identity },
		Statistics: func(servers int) any { return map[string]int64{"n": b.statistics.Add(1), "servers": int64(servers)} },
		AccountStatistics: func(name string) (any, bool) {
			state, known := b.broker.InspectAccount(name)
			return map[string]any{"acc": name, "conns": state.Connections}, known
		},
		Reload: func(context.Context) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	b.await(t, 250*time.Millisecond)
	b.await(t, 30*time.Second)
	return b
}

func (b *bench) listen(t *testing.T, subjects ...string) {
	t.Helper()
	for _, subject := range subjects {
		if err := b.listener.Subscribe(account.System, subject, ""); err != nil {
			t.Fatal(err)
		}
	}
}

// await waits until the next wait of this length has begun.
func (b *bench) await(t *testing.T, d time.Duration) {
	t.Helper()
	if got := natsgo.Await(t, "a wait", b.clock.armed); got != d {
		t.Fatalf("waits for %v, not %v", got, d)
	}
}

// document is the next message, which must be on a subject.
func (b *bench) document(t *testing.T, subject string) map[string]any {
	t.Helper()
	m := natsgo.Await(t, "a message", b.messages)
	var d map[string]any
	if err := json.Unmarshal([]byte(m.body), &d); err != nil || m.subject != subject {
		t.Fatalf("message %+v, %v; want one on %s", m, err, subject)
	}
	return d
}

// intervals are those between two figures, in order.
var intervals = []time.Duration{500, 1000, 2000, 4000, 8000, 10_000, 10_000}

func TestStatistics(t *testing.T) {
	t.Run("spec 04 #78 STATSZ heartbeat backs off", func(t *testing.T) {
		b := start(t)
		subject := "$SYS.SERVER." + b.broker.ID() + ".STATSZ"
		b.clock.Step() // nobody listens
		b.await(t, 500*time.Millisecond)
		b.listen(t, "$SYS.SERVER.*.STATSZ")
		for i, next := range intervals[1:] {
			b.clock.Step()
			d := b.document(t, subject)
			s := d["statsz"].(map[string]any)
			if s["n"] != float64(i+1) || s["servers"] != 1.0 {
				t.Errorf("figures %v", d)
			}
			b.await(t, next*time.Millisecond)
		}
	})
}

func TestPopulation(t *testing.T) {
	t.Run("spec 04 #73 CONNS repeats while connections exist", func(t *testing.T) {
		b := start(t, "$SYS.SERVER.ACCOUNT.*.CONNS", "$SYS.ACCOUNT.*.SERVER.CONNS")
		told := func(connections float64) {
			t.Helper()
			for _, subject := range []string{"$SYS.SERVER.ACCOUNT.A.CONNS", "$SYS.ACCOUNT.A.SERVER.CONNS"} {
				if d := b.document(t, subject); d["conns"] != connections || d["type"] != "io.nats.server.advisory.v1.account_connections" {
					t.Errorf("%s: %v, want %v connections", subject, d, connections)
				}
			}
		}
		// To the moment at which connections are told again. Figures come before it, to nobody.
		halfMinute := func(waits ...time.Duration) {
			t.Helper()
			for _, d := range waits {
				b.clock.Step()
				b.await(t, d*time.Millisecond)
			}
		}
		c := wire.Ready(t, b.broker.Addr().String(), `"user":"A"`)
		told(1)
		halfMinute(500, 1000, 2000, 4000, 8000, 10_000, 10_000, 30_000)
		told(1)
		halfMinute(10_000, 10_000, 10_000, 30_000)
		told(1)
		c.Close()
		told(0)
		halfMinute(10_000, 10_000, 10_000, 30_000)
		select {
		case m := <-b.messages:
			t.Errorf("told without connections: %+v", m)
		default:
		}
	})
}

// Share gives everybody the same, once, and leaves alone what is offered already.
func TestShare(t *testing.T) {
	d := account.Definitions{System: "SYS", Accounts: []account.Definition{{Name: "A"}, {Name: "SYS"}}}
	system.Share(&d)
	got := make(map[string][]string)
	for _, a := range d.Accounts {
		for _, i := range a.Imports {
			got[a.Name] = append(got[a.Name], i.Subject+" as "+i.To)
		}
	}
	for _, name := range []string{"A", "$G"} {
		want := []string{
			"$SYS.REQ.ACCOUNT." + name + ".CONNZ as $SYS.REQ.ACCOUNT.PING.CONNZ", "$SYS.REQ.ACCOUNT." + name + ".CONNZ as $SYS.REQ.SERVER.PING.CONNZ",
			"$SYS.REQ.ACCOUNT." + name + ".STATZ as $SYS.REQ.ACCOUNT.PING.STATZ", "$SYS.REQ.USER." + name + ".INFO as $SYS.REQ.USER.INFO",
		}
		if !slices.Equal(got[name], want) {
			t.Errorf("%s takes %v", name, got[name])
		}
	}
	if len(got["SYS"]) != 1 || len(d.Accounts) != 3 || len(d.Accounts[1].Exports) != 4 {
		t.Errorf("the system account takes %v and offers %d services; %d accounts", got["SYS"], len(d.Accounts[1].Exports), len(d.Accounts))
	}
	none := account.Definitions{NoSystem: true, Accounts: []account.Definition{{Name: "A"}}}
	if system.Share(&none); len(none.Accounts) != 1 || len(none.Accounts[0].Imports) != 0 {
		t.Errorf("without a system account: %+v", none)
	}
	if !strings.HasPrefix(d.Accounts[1].Exports[0].Subject, "$SYS.REQ.ACCOUNT.*") || d.Accounts[1].Exports[0].TokenPosition != 4 {
		t.Errorf("offers %+v", d.Accounts[1].Exports[0])
	}
}
