package authtest

import (
	"context"
	"fmt"
	"reflect"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/internal/testreport"
)

// waitTimeout is how long the kit waits for something that must happen eventually.
const waitTimeout = 30 * time.Second

var driverName = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

func (s *Suite) checkDescription(t *testing.T) {
	d := s.Driver.Describe()
	if !driverName.MatchString(d.Name) {
		t.Errorf("name %q: want lower-case letters, digits and dashes", d.Name)
	}
	if d.Summary == "" || strings.Contains(d.Summary, "\n") {
		t.Errorf("summary %q: want one line", d.Summary)
	}
	if err := d.Validate(); err != nil {
		t.Error(err)
	}
	for _, o := range d.Options.Options() {
		if o.Doc == "" {
			t.Errorf("option %q is not documented", o.Name)
		}
	}
	s.openDriver(t)
	if again := s.Driver.Describe(); !reflect.DeepEqual(d, again) {
		t.Errorf("describes itself as %+v first and as %+v when open", d, again)
	}
}

func (s *Suite) checkInvalidSettings(t *testing.T) {
	for name, settings := range s.Invalid {
		t.Run(name, func(t *testing.T) {
			h := new(conformance.Host)
			a, err := open(t, s.Driver, settings, testreport.ShowLog(t, h, testreport.OnFailureOrVerbose))
			if err == nil {
				closeDriver(t, a)
				t.Fatal("accepted")
			}
			s.checkNoLeaks(t, settings, Case{}, err.Error(), h.Logged())
		})
	}
}

// checkCase checks the verdict for one case, and that the driver neither modifies the attempt nor leaks a secret.
func (s *Suite) checkCase(t *testing.T, c Case) {
	a, h := s.openShowingLog(t, testreport.OnFailureOrVerbose)
	given := c.Attempt.Only(s.Driver.Describe().Reads...)
	before := *given
	verdict, err := a.Authenticate(context.Background(), given)
	for _, mismatch := range c.mismatches(verdict, err) {
		if verdict.Detail != "" {
			mismatch += " (" + verdict.Detail + ")"
		}
		s.failures.Add(c.Name)
		t.Error(mismatch)
	}
	if !reflect.DeepEqual(before, *given) {
		t.Error("the attempt was changed")
	}
	s.checkNoLeaks(t, s.Settings, c, fmt.Sprintf("%+v %+v %v", verdict, verdict.Identity, err), h.Logged())
}

// checkNoLeaks fails if the driver's output contains a secret from the settings or the attempt.
func (s *Suite) checkNoLeaks(t *testing.T, settings string, c Case, output ...string) {
	t.Helper()
	secrets := conformance.Secrets(s.Driver.Describe().Options, conformance.Value(t, settings))
	for _, secret := range []string{c.Attempt.Password, c.Attempt.Token, c.Attempt.Signature, c.Attempt.JWT} {
		if conformance.Searchable(secret) {
			secrets = append(secrets, secret)
		}
	}
	for _, leak := range conformance.Leaks(secrets, output...) {
		t.Errorf("a secret is leaked: %s", leak)
	}
}

func (s *Suite) checkCoverage(t *testing.T) {
	seen := make(map[auth.Outcome]bool)
	for _, c := range s.Cases {
		seen[c.Outcome] = seen[c.Outcome] || !c.Fails
	}
	if !seen[auth.Accept] || !seen[auth.NotMine] && !seen[auth.Reject] {
		t.Error("want at least one attempt that is accepted and one that is rejected or is not the driver's")
	}
}

// checkReauthentication checks that each case gets the same verdict with Attempt.Before set, and that another user's
// identity there does not get a connection accepted.
func (s *Suite) checkReauthentication(t *testing.T) {
	a, _ := s.openDriver(t)
	for _, c := range s.Cases {
		again := c
		again.Attempt.Before = &auth.Identity{User: "somebody", Key: "somebody", Proof: "something"}
		if verdict, err := s.authenticate(a, c); err == nil && verdict.Outcome == auth.Accept {
			again.Attempt.Before = verdict.Identity
		}
		verdict, err := s.authenticate(a, again)
		s.failures.Report(t, c.Name, again.mismatches(verdict, err))
	}
}

// checkCacheKey checks that fields outside the cache key do not affect the verdict.
func (s *Suite) checkCacheKey(t *testing.T) {
	d := s.Driver.Describe()
	if len(d.CacheKey) == 0 {
		t.Skip("the driver has no cache key")
	}
	a, _ := s.openDriver(t)
	for _, c := range s.Cases {
		if s.failures.Has(c.Name) {
			continue
		}
		c.Attempt = *d.Deciding(&c.Attempt)
		verdict, err := s.authenticate(a, c)
		for _, mismatch := range c.mismatches(verdict, err) {
			t.Errorf("%s, with only what the cache key names: %s", c.Name, mismatch)
		}
	}
}

// checkTicks checks that Tick works concurrently with Authenticate, and returns when its context ends.
func (s *Suite) checkTicks(t *testing.T) {
	if s.Driver.Describe().Tick == 0 {
		t.Skip("the driver has no tick interval")
	}
	a, _ := s.openDriver(t)
	var callers sync.WaitGroup
	callers.Go(func() {
		for _, c := range s.Cases {
			verdict, err := s.authenticate(a, c)
			s.failures.Report(t, c.Name, c.mismatches(verdict, err))
		}
	})
	for range 3 {
		if err := a.Tick(t.Context()); err != nil {
			t.Errorf("tick: %v", err)
		}
	}
	callers.Wait()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		_ = a.Tick(ended) // either result is allowed
	}()
	select {
	case <-returned:
	case <-time.After(waitTimeout):
		t.Fatalf("a tick is still running %v after its context has ended", waitTimeout)
	}
}

// checkConcurrency checks that concurrent calls do not affect each other's verdicts.
func (s *Suite) checkConcurrency(t *testing.T) {
	a, _ := s.openDriver(t)
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			for _, c := range s.Cases {
				verdict, err := s.authenticate(a, c)
				s.failures.Report(t, c.Name, c.mismatches(verdict, err))
			}
		})
	}
	callers.Wait()
}

// checkGenerations checks that closing an authenticator, as a reload does, does not affect the next one.
func (s *Suite) checkGenerations(t *testing.T) {
	next, _ := s.openDriver(t)
	h := s.host()
	old, err := open(t, s.Driver, s.Settings, h)
	if err != nil {
		t.Fatalf("open while another generation is open: %v", err)
	}
	closeDriver(t, old)
	for _, c := range s.Cases {
		verdict, err := s.authenticate(next, c)
		s.failures.Report(t, c.Name, c.mismatches(verdict, err))
	}
}

// checkCancellation checks that a call returns if its context has ended. It need not fail, because a fast driver may
// ignore the context, but it must not accept a case that should not be accepted.
func (s *Suite) checkCancellation(t *testing.T) {
	a, _ := s.openDriver(t)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	for _, c := range s.Cases {
		returned := make(chan struct{})
		go func() {
			defer close(returned)
			verdict, err := a.Authenticate(ctx, c.Attempt.Only(s.Driver.Describe().Reads...))
			if err == nil && verdict.Outcome == auth.Accept && c.Outcome != auth.Accept {
				s.failures.Report(t, c.Name, []string{"accepted because the context has ended"})
			}
		}()
		select {
		case <-returned:
		case <-time.After(waitTimeout):
			t.Fatalf("%s: still running %v after the context has ended", c.Name, waitTimeout)
		}
	}
}

// checkGoroutineLeaks checks that opening and closing leaves no goroutine behind, even if the settings are refused.
func (s *Suite) checkGoroutineLeaks(t *testing.T) {
	before := runtime.NumGoroutine()
	for range 3 {
		a, err := open(t, s.Driver, s.Settings, s.host())
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range s.Cases {
			_, _ = s.authenticate(a, c) // checkCase checks the result
		}
		closeDriver(t, a)
	}
	for _, settings := range s.Invalid {
		if a, err := open(t, s.Driver, settings, new(conformance.Host)); err == nil {
			closeDriver(t, a)
		}
	}
	deadline := time.After(waitTimeout)
	for runtime.NumGoroutine() > before {
		select {
		case <-deadline:
			t.Fatalf("%d goroutines before, %d after", before, runtime.NumGoroutine())
		default:
			runtime.Gosched()
		}
	}
}
