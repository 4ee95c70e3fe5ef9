//go:build integration

package mesh

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

const importAccounts = `accounts {
  A { users: [{user: A, password: p}]
    imports: [{stream: {account: X, subject: "feed.*"}}, {service: {account: X, subject: hello}}] }
  X { users: [{user: X, password: p}], exports: [{stream: "feed.*"}, {service: hello, threshold: "1s"}] }
}
`

// denyingService puts the user "carol" into account A. Once denies is set, she may not get "feed.secret".
type denyingService struct {
	userService
	denies atomic.Bool
}

func (u *denyingService) Open(context.Context, *option.Settings, host.Host) (auth.Authenticator, error) {
	return u, nil
}

func (u *denyingService) Authenticate(_ context.Context, a *auth.Attempt) (auth.Verdict, error) {
	if a.User != "carol" {
		return auth.Verdict{}, nil
	}
	id := &auth.Identity{User: a.User, Key: a.User, Account: "A"}
	if u.denies.Load() {
		id.Permissions = &auth.Permissions{Subscribe: auth.Subjects{Deny: []string{"feed.secret"}}}
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: id}, nil
}

func TestARecheckDeniesImportedMessagesOfAKnownPublisher(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, service, drivers := network(t, nil).Reserve(), new(denyingService), testcluster.Drivers()
		drivers.Auth = append(drivers.Auth, service)
		s.Drivers = &drivers
		s.Settings = settings{
			Standalone: true, Config: importAccounts + `auth: [{driver: service, recheck: "1m"}, {driver: userpass}]`,
		}
		s.Start()
		sub, publisher := natsgo.Subscribe(t, s.Connect(as("carol")), "feed.*"), s.Connect(as("X"))
		publishBoth := func() {
			natsgo.Publish(t, publisher, "feed.secret", "secret")
			natsgo.Publish(t, publisher, "feed.open", "open")
		}
		publishBoth()
		natsgo.Expect(t, sub, "feed.secret", "secret")
		natsgo.Expect(t, sub, "feed.open", "open")
		service.denies.Store(true)
		time.Sleep(3 * time.Minute)
		publishBoth()
		natsgo.Expect(t, sub, "feed.open", "open")
	})
}

func TestALateMaximumAppliesToImportedJobs(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := network(t, nil).Add(settings{Standalone: true, Config: importAccounts})
		var group tally
		group.subscribe(t, s.Connect(as("A")), "feed.open", "q")
		passing := group.subscribe(t, s.Connect(as("A")), "feed.open", "q")
		time.Sleep(settled)
		n := publishWhile(t, s.Connect(as("X")), "feed.open", func() {
			time.Sleep(2 * time.Millisecond)
			if err := passing.AutoUnsubscribe(30); err != nil {
				t.Fatal(err)
			}
			time.Sleep(settled)
		})
		group.expectEachOnce(t, "the group", n)
	})
}

func TestAResponseThroughAnImportCanBeAnswered(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := testcluster.Start(t, testcluster.Options{Servers: 2, Config: importAccounts}).Servers
		requester, responder := s[0].Connect(as("A")), s[1].Connect(as("X"))
		answers := natsgo.Subscribe(t, responder, "credit")
		must(responder.Subscribe("hello", func(m *nats.Msg) { _ = m.RespondMsg(&nats.Msg{Reply: string(m.Data)}) }))(t)
		time.Sleep(settled)
		replyOf := func(named string) string {
			return must(requester.Request("hello", []byte(named), time.Second))(t).Reply
		}
		expectNoAnswer := func(why string) {
			if m, err := answers.NextMsg(settled); !errors.Is(err, nats.ErrTimeout) {
				t.Errorf("%s: got %v, %v", why, m, err)
			}
		}

		reply := replyOf("credit")
		if reply == "" || reply == "credit" {
			t.Fatalf("the response has the reply subject %q", reply)
		}
		natsgo.Publish(t, requester, reply, "first")
		natsgo.Publish(t, requester, reply, "second")
		natsgo.Expect(t, answers, "credit", "first")
		expectNoAnswer("the export allows one response")

		reply = replyOf("credit")
		time.Sleep(2 * time.Second)
		natsgo.Publish(t, requester, reply, "late")
		expectNoAnswer("the export's threshold has passed")

		if reply := replyOf("$JS.API.STREAM.DELETE.ORDERS"); reply != "" {
			t.Errorf("a command became the reply subject %q", reply)
		}
	})
}
