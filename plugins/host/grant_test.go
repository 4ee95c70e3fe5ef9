package host

import (
	"context"
	"errors"
	"testing"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/sdk/auth"
	sdk "github.com/trellismq/trellis/sdk/host"
)

// speaker is the place of a driver with a grant beside a broker.
func speaker(t *testing.T, g grant) (*driverHost, *broker.Broker) {
	t.Helper()
	b := brokertest.Start(t, broker.Options{})
	e := Environment{Broker: func() *broker.Broker { return b }, Server: sdk.Server{Host: "here"}}
	e.setDefaults()
	t.Cleanup(e.requester.Close)
	return newDriverHost(&e, &planned{name: "driver", grant: g}), b
}

func TestSpeakingIsGranted(t *testing.T) {
	ctx := context.Background()
	everything := func(s *driverHost) []error {
		_, server := s.Server()
		_, ask := s.Ask(ctx, sdk.Request{Subject: "ask"})
		_, sign := s.Sign(nil)
		_, seal := s.Seal(nil, "")
		_, unseal := s.Unseal(nil, "")
		return []error{server, ask, sign, seal, unseal}
	}
	s, _ := speaker(t, grant{})
	for i, err := range everything(s) {
		if !errors.Is(err, sdk.ErrNotGranted) {
			t.Errorf("without a grant, call %d: %v", i, err)
		}
	}
	s, _ = speaker(t, grant{subject: "ask", account: "$G"})
	for _, r := range []sdk.Request{{Subject: "other"}, {Subject: "ask", Account: "$SYS"}} {
		if _, err := s.Ask(ctx, r); !errors.Is(err, sdk.ErrNotGranted) {
			t.Errorf("%+v: %v", r, err)
		}
	}
	s.closed.Store(true)
	for i, err := range everything(s) {
		if !errors.Is(err, sdk.ErrClosed) {
			t.Errorf("closed, call %d: %v", i, err)
		}
	}
}

func TestAsk(t *testing.T) {
	s, b := speaker(t, grant{subject: "ask"})
	const asked = 3
	var service *broker.Service
	answered := make(chan struct{}, asked)
	service, err := b.NewService(broker.ServiceOptions{Name: "answers", Handle: func(m *broker.Message) {
		defer func() { answered <- struct{}{} }()
		for range 2 { // of which the second comes too late
			if err := service.Publish(m.Account, string(m.Reply), "", nil, append(m.Header(), m.Body()...)); err != nil {
				t.Error(err)
			}
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	if err := service.Subscribe("", "ask", ""); err != nil {
		t.Fatal(err)
	}
	ctx := context.Background()
	for range asked {
		answer, err := s.Ask(ctx, sdk.Request{Subject: "ask", Header: map[string]string{"B": "2", "A": "1"}, Body: []byte("body")})
		if want := "NATS/1.0\r\nA: 1\r\nB: 2\r\n\r\nbody"; err != nil || string(answer) != want {
			t.Errorf("%q %v, want %q", answer, err, want)
		}
		<-answered
	}
	if _, err := s.Ask(ctx, sdk.Request{Account: "nowhere", Subject: "ask"}); !errors.Is(err, sdk.ErrNoAccount) {
		t.Errorf("in no account: %v", err)
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	if _, err := s.Ask(ended, sdk.Request{Account: "$SYS", Subject: "ask"}); !errors.Is(err, context.Canceled) {
		t.Errorf("with nobody there: %v", err)
	}
}

func TestSignAndSeal(t *testing.T) {
	s, b := speaker(t, grant{subject: "ask"})
	server, err := s.Server()
	if err != nil || server.ID != b.ID() || server.Host != "here" {
		t.Fatalf("%+v %v", server, err)
	}
	signature, err := s.Sign([]byte("data"))
	if err != nil {
		t.Fatal(err)
	}
	key, err := nkeys.FromPublicKey(server.ID)
	if err != nil {
		t.Fatal(err)
	}
	if err := key.Verify([]byte("data"), signature); err != nil {
		t.Error(err)
	}
	sealed, err := s.Seal([]byte("data"), server.XKey)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.Unseal(sealed, server.XKey); err != nil || string(got) != "data" {
		t.Errorf("%q %v", got, err)
	}
}

// A driver that reviews is asked whatever was answered before, and its answer takes
// the place of that unless it has none.
func TestReviews(t *testing.T) {
	reviewer := &fake{name: "reviewer", capabilities: auth.Reviews}
	reviewer.answer = func(_ context.Context, _ string, attempt *auth.Attempt) (auth.Verdict, error) {
		switch judged := attempt.Judged; {
		case judged == nil:
			return auth.Verdict{}, errors.New("does not know what was judged")
		case judged.Outcome == auth.Accept && judged.Identity.User == "alice":
			return auth.Verdict{}, nil
		case judged.Outcome == auth.Accept:
			return auth.Verdict{Outcome: auth.Reject, Reason: auth.Revoked}, nil
		case judged.Outcome == auth.Reject:
			return letIn("reviewed", "")(context.Background(), "", attempt)
		}
		return auth.Verdict{}, nil
	}
	a := serving(t, Environment{}, `auth: [ { driver: userpass }, { driver: reviewer, config: { level: a } } ]
		authorization { users: [ { user: alice, password: pa }, { user: bob, password: pb } ] }`, reviewer)
	for _, test := range []struct {
		attempt auth.Attempt
		want    string
	}{
		{auth.Attempt{User: "alice", Password: "pa"}, "alice in $G by userpass"},
		{auth.Attempt{User: "bob", Password: "pb"}, "reject: credentials are revoked"},
		{auth.Attempt{User: "bob", Password: "wrong"}, "reviewed in $G by reviewer"},
		{auth.Attempt{User: "eve"}, "reject: unknown credentials"},
	} {
		if got := says(a, &test.attempt); got != test.want {
			t.Errorf("%v: %s, want %s", &test.attempt, got, test.want)
		}
	}
}
