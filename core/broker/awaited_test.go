package broker_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/sdk/auth"
)

// exchanging is a broker with an account "service" that offers a service, and an account
// "requester" that uses it. It is measured as latency says, nil for not at all. imports are those of "service".
func exchanging(t testing.TB, latency *exchange.Latency, imports ...*exchange.Import) *broker.Broker {
	t.Helper()
	accounts := account.NewSet()
	change, err := accounts.Prepare(account.Definitions{Accounts: []account.Definition{
		{Name: "service", Limits: account.Unlimited(), Imports: imports, Exports: []*exchange.Export{{
			Kind: exchange.Services, Subject: "work", Latency: latency,
		}}},
		{Name: "requester", Limits: account.Unlimited(), Imports: []*exchange.Import{{Kind: exchange.Services, Account: "service", Subject: "work"}}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	change.Commit()
	j := new(judge)
	j.set(func(a *auth.Attempt) auth.Verdict {
		return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: a.User, Account: a.User}}
	})
	b, err := broker.New(broker.Options{DontListen: true, Accounts: accounts, Authenticator: j})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestALatencyMetricThatReachesAMeasuredServiceIsNotMeasured(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		loop := &exchange.Import{Kind: exchange.Services, Account: "service", Subject: "work", To: "took"}
		b := exchanging(t, &exchange.Latency{Subject: "took", Sampling: 100}, loop)
		defer b.Shutdown()
		heard := new(recorder)
		c, err := b.Attach(broker.Conn{Transport: heard})
		if err != nil {
			t.Fatal(err)
		}
		take(t, c, `CONNECT {"verbose":false,"user":"service"}`+"\r\nSUB work 1\r\nPUB took 1\r\n?\r\n")
		synctest.Wait()
		if n := strings.Count(heard.String(), `"status":400`); n != 1 {
			t.Errorf("%d metrics in %q", n, heard.String())
		}
	})
}

// That a requester has gone is said by the broker's timers, not by whoever made it go,
// and not any more once the broker is shut down.
func TestRequesterGone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := exchanging(t, &exchange.Latency{Subject: "took", Sampling: 100})
		defer b.Shutdown()
		attach := func(user, lines string) (*broker.Client, *recorder) {
			out := new(recorder)
			c, err := b.Attach(broker.Conn{Transport: out})
			if err != nil {
				t.Fatal(err)
			}
			take(t, c, `CONNECT {"verbose":false,"headers":true,"user":"`+user+"\"}\r\n"+lines)
			return c, out
		}
		service, heard := attach("service", "SUB work 1\r\nSUB took 2\r\n")
		requester, _ := attach("requester", "")
		ask := func() {
			take(t, requester, "SUB inbox 1\r\nPUB work inbox 1\r\n?\r\nUNSUB 1\r\n")
			synctest.Wait()
		}
		metrics := func() int { return strings.Count(heard.String(), `"status":408`) }
		ask()
		if metrics() != 0 {
			t.Error("whoever left has delivered the metric")
		}
		time.Sleep(clock.Tick)
		synctest.Wait()
		if metrics() != 1 {
			t.Errorf("%d metrics in %q", metrics(), heard.String())
		}
		ask()
		service.Close(broker.ClientClosed)
		requester.Close(broker.ClientClosed)
		service.Finish(nil)
		requester.Finish(nil)
		b.Shutdown()
		time.Sleep(time.Minute)
		synctest.Wait()
		if metrics() != 1 {
			t.Error("a metric was delivered after the end")
		}
	})
}
