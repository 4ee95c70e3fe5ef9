package host

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	sdk "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// directory is a driver with a cache key. It counts what it is asked, and knows whoever shows a password.
type directory struct {
	*fake
	asked atomic.Int64
	host  sdk.Host
}

func newDirectory(answer func(context.Context, *auth.Attempt) (auth.Verdict, error)) *directory {
	d := &directory{fake: &fake{
		name: "directory", reads: []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword, auth.ReadsRemote, auth.ReadsTLS},
		cacheKey: []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword, auth.ReadsRemote, auth.ReadsTLS},
	}}
	d.open = func(_ *option.Settings, h sdk.Host) error {
		d.host = h
		return nil
	}
	d.answer = func(ctx context.Context, _ string, attempt *auth.Attempt) (auth.Verdict, error) {
		d.asked.Add(1)
		return answer(ctx, attempt)
	}
	return d
}

// knows lets in whoever has the password "right", for an hour whoever is called "guest".
func knows(now func() time.Time) func(context.Context, *auth.Attempt) (auth.Verdict, error) {
	return func(_ context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
		id := &auth.Identity{User: attempt.User, Key: attempt.User}
		switch {
		case attempt.User == "":
			return auth.Verdict{}, nil
		case attempt.User == "broken":
			return auth.Verdict{}, errors.New("directory is down")
		case attempt.Password != "right":
			return auth.Verdict{Outcome: auth.Reject}, nil
		case attempt.User == "guest":
			id.Expires = now().Add(time.Second)
		case attempt.User == "admin":
			id.Account = "$SYS"
		}
		return auth.Verdict{Outcome: auth.Accept, Identity: id}, nil
	}
}

// What a driver says is kept for as long as configured, and nothing that it did not say.
func TestAnswersAreKept(t *testing.T) {
	now := time.Date(2026, 1, 5, 12, 0, 0, 0, time.UTC)
	clock := func() time.Time { return now }
	d := newDirectory(knows(clock))
	a := serving(t, Environment{Now: clock}, `auth: [ { driver: directory, cache: 30s } ]`, d)
	ann := auth.Attempt{User: "ann", Password: "right", Remote: netip.MustParseAddrPort("10.0.0.1:1000")}
	with := func(change func(*auth.Attempt)) auth.Attempt {
		other := ann
		change(&other)
		return other
	}
	const in = "ann in $G by directory"
	for _, step := range []struct {
		name    string
		wait    time.Duration
		attempt auth.Attempt
		want    string
		asks    int64
	}{
		{"the first", 0, ann, in, 1},
		{"the same", 29 * time.Second, ann, in, 0},
		{"another connection of the same", 0, with(func(a *auth.Attempt) { a.ID, a.Name, a.Remote = 7, "other", netip.MustParseAddrPort("10.0.0.1:2000") }), in, 0},
		{"from another address", 0, with(func(a *auth.Attempt) { a.Remote = netip.MustParseAddrPort("10.0.0.2:1000") }), in, 1},
		{"of another type", 0, with(func(a *auth.Attempt) { a.Type = auth.WebSocket }), in, 1},
		{"with a certificate", 0, with(func(a *auth.Attempt) {
			a.TLS = &auth.TLSState{PeerCertificates: []*x509.Certificate{{Raw: []byte("a")}}}
		}), in, 1},
		{"with another certificate", 0, with(func(a *auth.Attempt) {
			a.TLS = &auth.TLSState{PeerCertificates: []*x509.Certificate{{Raw: []byte("b")}}}
		}), in, 1},
		{"judged again", 0, with(func(a *auth.Attempt) { a.Before = &auth.Identity{User: "ann", Driver: "directory"} }), in, 1},
		{"too late", time.Second, ann, in, 1},
		{"wrong password", 0, with(func(a *auth.Attempt) { a.Password = "wrong" }), "reject: bad credentials", 1},
		{"wrong password again", 0, with(func(a *auth.Attempt) { a.Password = "wrong" }), "reject: bad credentials", 0},
		{"guest", 0, auth.Attempt{User: "guest", Password: "right"}, "guest in $G by directory", 1},
		{"guest again", time.Second - 1, auth.Attempt{User: "guest", Password: "right"}, "guest in $G by directory", 0},
		{"guest whose time is over", 1, auth.Attempt{User: "guest", Password: "right"}, "guest in $G by directory", 1},
		{"nobody", 0, auth.Attempt{}, "reject: unknown credentials", 1},
		{"nobody again", 0, auth.Attempt{}, "reject: unknown credentials", 1},
		{"error", 0, auth.Attempt{User: "broken"}, "error: authenticator directory: directory is down", 1},
		{"error again", 0, auth.Attempt{User: "broken"}, "error: authenticator directory: directory is down", 1},
		{"what it may not answer", 0, auth.Attempt{User: "admin", Password: "right"}, `error: authenticator directory: accepted "admin" into account "$SYS", which is not among its accounts`, 1},
		{"what it may not answer again", 0, auth.Attempt{User: "admin", Password: "right"}, `error: authenticator directory: accepted "admin" into account "$SYS", which is not among its accounts`, 1},
	} {
		now = now.Add(step.wait)
		before := d.asked.Load()
		if got := says(a, &step.attempt); got != step.want {
			t.Errorf("%s: %s, want %s", step.name, got, step.want)
		}
		if asks := d.asked.Load() - before; asks != step.asks {
			t.Errorf("%s: asked %d times, want %d", step.name, asks, step.asks)
		}
	}
}

func TestAnswersAreNotKeptUnlessConfigured(t *testing.T) {
	d := newDirectory(knows(time.Now))
	a := serving(t, Environment{}, `auth: [ { driver: directory } ]`, d)
	for range 2 {
		says(a, &auth.Attempt{User: "ann", Password: "right"})
	}
	if asked := d.asked.Load(); asked != 2 {
		t.Errorf("asked %d times", asked)
	}
	reload(t, a, options(t, `auth: [ { driver: directory, cache: 1h } ]`))
	for range 2 {
		says(a, &auth.Attempt{User: "ann", Password: "right"})
	}
	if asked := d.asked.Load(); asked != 3 {
		t.Errorf("asked %d times after a reload that switches the cache on", asked)
	}
	reload(t, a, options(t, `auth: [ { driver: directory, cache: 1h, config: { level: new } } ]`))
	says(a, &auth.Attempt{User: "ann", Password: "right"})
	if asked := d.asked.Load(); asked != 4 {
		t.Errorf("asked %d times: a new generation knows what the last one said", asked)
	}
}

// An announcement forgets whoever it selects, and everybody who was rejected.
func TestAnnouncementForgetsAnswers(t *testing.T) {
	d := newDirectory(knows(time.Now))
	a := serving(t, Environment{}, `auth: [ { driver: directory, cache: 1h } ]`, d)
	ann, bob, eve := auth.Attempt{User: "ann", Password: "right"}, auth.Attempt{User: "bob", Password: "right"}, auth.Attempt{User: "eve"}
	asks := func(attempt *auth.Attempt) int64 {
		before := d.asked.Load()
		says(a, attempt)
		return d.asked.Load() - before
	}
	for _, test := range []struct {
		change        sdk.Change
		ann, bob, eve int64
	}{
		{sdk.Change{Key: "somebody"}, 1, 1, 1}, // they come for the first time
		{sdk.Change{Key: "ann"}, 1, 0, 1},
		{sdk.Change{Account: "other"}, 0, 0, 1},
		{sdk.Change{Account: "$G"}, 1, 1, 1},
		{sdk.Change{}, 1, 1, 1},
	} {
		if err := d.host.Announce(test.change); err != nil {
			t.Fatal(err)
		}
		if ann, bob, eve := asks(&ann), asks(&bob), asks(&eve); ann != test.ann || bob != test.bob || eve != test.eve {
			t.Errorf("%+v: asked %d, %d and %d times", test.change, ann, bob, eve)
		}
	}
}

// Equal attempts wait for one call, whoever of them gives up; it ends when all have.
func TestEqualAttemptsShareACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := make(chan auth.Verdict)
		var ended atomic.Int64
		d := newDirectory(func(ctx context.Context, _ *auth.Attempt) (auth.Verdict, error) {
			select {
			case verdict := <-answers:
				return verdict, nil
			case <-ctx.Done():
				ended.Add(1)
				return auth.Verdict{}, ctx.Err()
			}
		})
		a := serving(t, Environment{}, `auth: [ { driver: directory, timeout: 10s, cache: 1h } ]`, d)
		var waiting sync.WaitGroup
		attempt := func(timeout time.Duration, want string) {
			waiting.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				verdict, err := a.Authenticate(ctx, &auth.Attempt{User: "ann"})
				if got := fmt.Sprint(verdict.Outcome, " ", err); !strings.HasPrefix(got, want) {
					t.Errorf("%s, want %s", got, want)
				}
			})
			synctest.Wait()
		}
		asked := func(want, wantEnded int64) {
			t.Helper()
			synctest.Wait()
			if n, e := d.asked.Load(), ended.Load(); n != want || e != wantEnded {
				t.Errorf("%d calls of which %d ended, want %d and %d", n, e, want, wantEnded)
			}
		}
		in := auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: "ann", Key: "ann"}}

		attempt(time.Second, "reject authenticator directory: timed out")
		attempt(time.Minute, "accept <nil>")
		attempt(time.Minute, "accept <nil>")
		asked(1, 0)
		time.Sleep(2 * time.Second) // the first gives up
		asked(1, 0)
		attempt(time.Minute, "accept <nil>") // does not rely on a call that somebody gave up on
		asked(2, 0)
		answers <- in
		answers <- in
		waiting.Wait()

		if err := d.host.Announce(sdk.Change{}); err != nil {
			t.Fatal(err)
		}
		attempt(time.Second, "reject authenticator directory: timed out")
		attempt(time.Minute, "reject authenticator directory: timed out") // by the driver's timeout
		asked(3, 0)
		waiting.Wait()
		asked(3, 1)

		attempt(time.Minute, "accept <nil>")
		if err := d.host.Announce(sdk.Change{Key: "ann"}); err != nil { // what is answered now is no news
			t.Fatal(err)
		}
		answers <- in
		waiting.Wait()
		attempt(time.Minute, "accept <nil>")
		asked(5, 1)
		answers <- in
		waiting.Wait()
	})
}

func TestKeptAnswersAreBounded(t *testing.T) {
	c := newCache(&auth.Description{CacheKey: []auth.AttemptField{auth.ReadsUser}}, time.Hour, time.Now)
	for i := range 2 * maxCachedResults {
		key := cacheKey{byte(i), byte(i >> 8), byte(i >> 16)}
		shared := new(sharedCall)
		c.calls[key] = shared
		c.complete(key, shared, result{verdict: auth.Verdict{Outcome: auth.Reject}})
		if _, ok := c.lookup(key); !ok {
			t.Fatal("the newest answer is not kept")
		}
	}
	if n := len(c.young) + len(c.old); n > maxCachedResults {
		t.Errorf("%d answers are kept", n)
	}
}
