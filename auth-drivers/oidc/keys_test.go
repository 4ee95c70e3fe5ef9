package oidc

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/test/kit/sso"
)

// openAt opens the driver on a stopped clock, and returns a function that advances it.
func openAt(ctx context.Context, t *testing.T, text string) (*authenticator, *conformance.Host, func(time.Duration)) {
	t.Helper()
	settings, err := conformance.Settings(t, table, text)
	if err != nil {
		t.Fatal(err)
	}
	h := new(conformance.Host)
	h.SetNow(time.Now())
	opened, err := Driver{}.Open(ctx, settings, h)
	if err != nil {
		t.Fatal(err)
	}
	a := opened.(*authenticator)
	t.Cleanup(a.keys.close)
	return a, h, func(d time.Duration) { h.SetNow(h.Now().Add(d)) }
}

// tick runs a tick and the fetch that it starts.
func tick(t *testing.T, a *authenticator) {
	t.Helper()
	if err := a.Tick(t.Context()); err != nil {
		t.Fatal(err)
	}
	a.keys.fetches.Wait()
}

func expectError(t *testing.T, a auth.Authenticator, token, want string) {
	t.Helper()
	v, err := a.Authenticate(t.Context(), &auth.Attempt{Token: token})
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, error %v; want an error with %q", v.Outcome, err, want)
	}
}

func TestUnknownKeysCauseOneFetchPerCooldown(t *testing.T) {
	t.Parallel()
	i := sso.StartIssuer(t)
	a, _, elapse := openAt(t.Context(), t, settingsFor(i, ""))
	expect(t, a, i.Token(nil), auth.Accept)
	for round := range 3 {
		var logins sync.WaitGroup
		for n := range 30 {
			token := i.TokenBy(sso.NewKey(t, fmt.Sprint(round, n)), nil)
			logins.Go(func() { expect(t, a, token, auth.Reject) })
		}
		logins.Wait()
		if got, want := i.Requests(), 2*(round+1); got != want {
			t.Fatalf("round %d: %d requests, want %d", round, got, want)
		}
		elapse(5 * time.Second)
	}
}

func TestKeyRotation(t *testing.T) {
	t.Parallel()
	i, next := sso.StartIssuer(t), sso.NewKey(t, "next")
	a, h, elapse := openAt(t.Context(), t, settingsFor(i, ""))
	expect(t, a, i.Token(nil), auth.Accept)

	i.Publish(i.Key.Public(), next.Public())
	elapse(5 * time.Second)
	expect(t, a, i.TokenBy(next, nil), auth.Accept)

	i.Publish(next.Public())
	elapse(4 * time.Minute)
	tick(t, a)
	expect(t, a, i.Token(nil), auth.Accept)
	if len(h.Announced()) != 0 {
		t.Error("connections were checked again before a key was withdrawn")
	}
	elapse(time.Minute)
	tick(t, a)
	expect(t, a, i.Token(nil), auth.Reject)
	expect(t, a, i.TokenBy(next, nil), auth.Accept)
	if len(h.Announced()) != 1 {
		t.Errorf("announced %v", h.Announced())
	}
}

func TestKeysOutlastAnOutageUntilTheirMaximumAge(t *testing.T) {
	t.Parallel()
	i := sso.StartIssuer(t)
	a, h, elapse := openAt(t.Context(), t, settingsFor(i, ""))
	expect(t, a, i.Token(nil), auth.Accept)
	i.Override(sso.Unavailable)
	elapse(59 * time.Minute)
	tick(t, a)
	expect(t, a, i.Token(nil), auth.Accept)
	elapse(time.Minute)
	before := i.Requests()
	for range 5 {
		expectError(t, a, i.Token(nil), "HTTP status 503")
	}
	if got := i.Requests() - before; got != 1 || strings.Count(h.Logged(), "Cannot fetch") != 1 {
		t.Errorf("%d requests, log:\n%s", got, h.Logged())
	}
	i.Override(nil)
	elapse(5 * time.Second)
	expect(t, a, i.Token(nil), auth.Accept)
}

func TestReloadKeepsTheKeysOfTheSameProviderOnly(t *testing.T) {
	t.Parallel()
	i, ctx := sso.StartIssuer(t), auth.WithNotes(t.Context(), new(sync.Map))
	old, _, _ := openAt(ctx, t, settingsFor(i, ""))
	expect(t, old, i.Token(nil), auth.Accept)
	i.Override(sso.Unavailable)
	same, _, _ := openAt(ctx, t, settingsFor(i, ""))
	expect(t, same, i.Token(nil), auth.Accept)
	moved, _, _ := openAt(ctx, t, settingsFor(i, fmt.Sprintf(`, "jwks_url": "%s/other"`, i.URL)))
	expectError(t, moved, i.Token(nil), "HTTP status 503")
}

func TestSlowIssuerFailsTheLoginButFinishesTheFetch(t *testing.T) {
	t.Parallel()
	i, release := sso.StartIssuer(t), make(chan struct{})
	i.Override(func(w http.ResponseWriter, r *http.Request) {
		<-release
		i.Override(nil)
		i.ServeHTTP(w, r)
	})
	a, _ := authtest.Open(t, Driver{}, settingsFor(i, ""))
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := a.Authenticate(ctx, &auth.Attempt{Token: i.Token(nil)}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("error %v", err)
	}
	close(release)
	expect(t, a, i.Token(nil), auth.Accept)
}

func TestFaultyProviderAdmitsNoUser(t *testing.T) {
	t.Parallel()
	i := sso.StartIssuer(t)
	plain := httptest.NewServer(i)
	defer plain.Close()
	body := func(format string, args ...any) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, format, args...) }
	}
	for _, c := range []struct {
		handler http.HandlerFunc
		want    string
	}{
		{body(`{"issuer": "https://other.invalid"}`), "did not match the issuer"},
		{body(`{"issuer": %q}`, i.URL), "no jwks_uri"},
		{body(`{"issuer": %q, "jwks_uri": %q}`, i.URL, i.URL), `no member "keys"`},
		{body(`{"issuer": %q, "jwks_uri": %q}`, i.URL, plain.URL+"/keys"), "without TLS"},
		{http.RedirectHandler(plain.URL, http.StatusFound).ServeHTTP, "without TLS"},
		{body("<html>"), "discovery"},
		{body("%s", strings.Repeat(" ", maxResponse+1)), "too large"},
	} {
		i.Override(c.handler)
		a, _ := authtest.Open(t, Driver{}, settingsFor(i, ""))
		expectError(t, a, i.Token(nil), c.want)
	}
	i.Override(nil)
	i.CAFile, _ = sso.Certificate(t)
	a, _ := authtest.Open(t, Driver{}, settingsFor(i, ""))
	expectError(t, a, i.Token(nil), "unknown authority")
}

func TestCAFileMayHaveBOMAndCRLF(t *testing.T) {
	t.Parallel()
	i := sso.StartIssuer(t)
	pem, err := os.ReadFile(i.CAFile)
	if err != nil {
		t.Fatal(err)
	}
	saved := "\ufeff" + strings.ReplaceAll(string(pem), "\n", "\r\n")
	if err := os.WriteFile(i.CAFile, []byte(saved), 0o600); err != nil {
		t.Fatal(err)
	}
	a, _ := authtest.Open(t, Driver{}, settingsFor(i, ""))
	expect(t, a, i.Token(nil), auth.Accept)
}

func TestTokenOfAnUnknownKeyIsNotRefusedDuringAnOutage(t *testing.T) {
	t.Parallel()
	i := sso.StartIssuer(t)
	a, _, elapse := openAt(t.Context(), t, settingsFor(i, ""))
	expect(t, a, i.Token(nil), auth.Accept)
	i.Override(sso.Unavailable)
	elapse(time.Minute)
	expectError(t, a, i.TokenBy(sso.NewKey(t, "next"), nil), "HTTP status 503")
	expect(t, a, i.TokenBy(sso.NewKey(t, i.Key.KeyID), nil), auth.Reject)
}
