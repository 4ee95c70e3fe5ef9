package jwt

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
)

// distant is an account server that answers what the test gives it.
type distant struct {
	memory
	answers chan string
}

func (d distant) load(context.Context, string) (string, error) { return <-d.answers, nil }

func (r *realm) open(t *testing.T) *authenticator {
	_, h := authtest.Open(t, Driver{}, r.settings())
	return &authenticator{
		host: h, trust: newTrust([]*Operator{{Key: r.operator.public, PublicKey: r.operator.public}}, nil), flights: make(map[string]*flight), lastGood: auth.Notes(t.Context()),
	}
}

// revoking is the account's JWT once the realm's user is revoked.
func (r *realm) revoking() string {
	r.claims.RevokeAt(r.user.public, time.Now().Add(time.Hour))
	return encoded(r.t, r.claims, r.operator)
}

func (r *realm) expectRevoked(t *testing.T, a *authenticator) {
	t.Helper()
	shown := r.shown(r.userJWT(r.account))
	if verdict, err := a.Authenticate(t.Context(), &shown); err != nil || verdict.Reason != auth.Revoked {
		t.Errorf("%+v %v", verdict, err)
	}
}

func TestPushDuringLookup(t *testing.T) {
	r := newRealm(t)
	a := r.open(t)
	old, recent := encoded(t, r.claims, r.operator), r.revoking()
	synctest.Test(t, func(t *testing.T) {
		answers := make(chan string)
		a.store = distant{answers: answers}
		go func() { _, _ = a.Resolve(t.Context(), r.account.public) }()
		synctest.Wait()
		go func() { _, _ = a.Save(t.Context(), "", []byte(recent), auth.Pushed) }()
		synctest.Wait()
		answers <- old
		synctest.Wait()
	})
	r.expectRevoked(t, a)
}

func TestSystemAccountComesLate(t *testing.T) {
	r := newRealm(t)
	a, answers := r.open(t), make(chan string, 1)
	a.system, a.store = r.account.public, distant{answers: answers}
	a.records.Store(a.system, a.trust.provisional(a.system, nil, a.host.Now().Add(-refetchInterval)))
	answers <- r.revoking()
	r.expectRevoked(t, a)
}

// silent is an account server that never answers.
type silent struct{ memory }

func (silent) load(ctx context.Context, _ string) (string, error) {
	<-ctx.Done()
	return "", ctx.Err()
}

func TestLookupEndsBeforeTheLoginTimesOut(t *testing.T) {
	t.Parallel()
	r := newRealm(t)
	a := r.open(t)
	a.store = silent{}
	a.timeout = defaultTimeout
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := a.Resolve(t.Context(), r.account.public)
		if took := time.Since(began); err == nil || took != 1900*time.Millisecond {
			t.Errorf("got %v after %v", err, took)
		}
	})
}
