package authtest

import (
	"context"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/internal/testreport"
)

// Suite describes a driver and its expected verdicts.
type Suite struct {
	Driver auth.Driver
	// Settings are valid settings, as a JSON object. Passwords and other secrets in them should have at least eight
	// characters, so that the kit can detect leaks.
	Settings string
	// Invalid maps a description of an error to settings that the driver must refuse.
	Invalid map[string]string
	// Now is the broker's time. If it is zero, the system clock is used.
	Now time.Time
	// Answer simulates the service that the driver calls. If it is nil, the driver is not granted host.Speaker.
	Answer conformance.Answer
	// Cases should hold at least one attempt for each outcome that the driver
	// can have.
	Cases []Case
	// Requests are for a driver that authorizes. They should hold one that is permitted and one that is not.
	Requests []RequestCase

	failures *testreport.Failures // set by Run
}

// Case is an attempt and its expected verdict.
type Case struct {
	Name    string
	Attempt auth.Attempt
	Outcome auth.Outcome
	// Reason is the expected reason, with Reject.
	Reason auth.Reason
	// Identity, if set, is the expected identity, with Accept. Its Proof is not compared.
	Identity *auth.Identity
	// Fails is set when the driver should return an error.
	Fails bool
}

// Run runs the kit. A wrong case is reported by the first check that finds it, with the driver's log.
func Run(t *testing.T, s Suite) {
	s.failures = new(testreport.Failures)
	if !t.Run("describes itself", s.checkDescription) && !s.opens(t) {
		return // every other check would report the same error
	}
	t.Run("refuses wrong settings", s.checkInvalidSettings)
	for _, c := range s.Cases {
		t.Run(c.Name, func(t *testing.T) { s.checkCase(t, c) })
	}
	s.runRequests(t)
	if onlyAuthorizes := len(s.Cases) == 0 && len(s.Requests) > 0; !onlyAuthorizes {
		t.Run("has cases", s.checkCoverage)
	}
	t.Run("judges again", s.checkReauthentication)
	t.Run("keeps to its cache key", s.checkCacheKey)
	t.Run("ticks", s.checkTicks)
	t.Run("is asked by many", s.checkConcurrency)
	t.Run("lives beside its next generation", s.checkGenerations)
	t.Run("returns when the context ends", s.checkCancellation)
	t.Run("leaves nothing behind", s.checkGoroutineLeaks)
}

// opens reports whether the driver accepts the suite's settings.
func (s *Suite) opens(t *testing.T) bool {
	a, err := open(t, s.Driver, s.Settings, s.host())
	if err == nil {
		closeDriver(t, a)
	}
	return err == nil
}

// Open opens an authenticator for a test, to be closed when the test ends. If the test fails, it shows the log.
func Open(t testing.TB, driver auth.Driver, settings string) (auth.Authenticator, *conformance.Host) {
	t.Helper()
	h := new(conformance.Host)
	a, err := open(t, driver, settings, testreport.ShowLog(t, h, testreport.OnFailure))
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	t.Cleanup(func() { closeDriver(t, a) })
	return a, h
}

func open(t testing.TB, driver auth.Driver, text string, h host.Host) (auth.Authenticator, error) {
	t.Helper()
	settings, err := conformance.Settings(t, driver.Describe().Options, text)
	if err != nil {
		return nil, err
	}
	opened, err := driver.Open(context.Background(), settings, h)
	if err == nil && opened == nil {
		t.Fatal("the driver's Open returned neither an Authenticator nor an error")
	}
	return opened, err
}

func closeDriver(t testing.TB, a auth.Authenticator) {
	t.Helper()
	if err := a.Close(context.Background()); err != nil {
		t.Errorf("close: %v", err)
	}
}

// host returns a new test host for the suite.
func (s *Suite) host() *conformance.Host {
	h := new(conformance.Host)
	if !s.Now.IsZero() {
		h.SetNow(s.Now)
	}
	if s.Answer != nil {
		h.AnswerWith(s.Answer)
	}
	return h
}

// openDriver opens the suite's driver, and closes it when the test ends.
func (s *Suite) openDriver(t *testing.T) (auth.Authenticator, *conformance.Host) {
	t.Helper()
	return s.openShowingLog(t, testreport.OnFailure)
}

func (s *Suite) openShowingLog(t *testing.T, when testreport.When) (auth.Authenticator, *conformance.Host) {
	t.Helper()
	h := s.host()
	a, err := open(t, s.Driver, s.Settings, testreport.ShowLog(t, h, when))
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	t.Cleanup(func() { closeDriver(t, a) })
	return a, h
}

// authenticate passes the case's attempt to the driver as the broker would.
func (s *Suite) authenticate(a auth.Authenticator, c Case) (auth.Verdict, error) {
	return a.Authenticate(context.Background(), c.Attempt.Only(s.Driver.Describe().Reads...))
}

// mismatches lists the ways in which a result differs from the case or violates the contract.
func (c *Case) mismatches(verdict auth.Verdict, err error) []string {
	var mismatches []string
	mismatch := func(wrong bool, text string) {
		if wrong {
			mismatches = append(mismatches, text)
		}
	}
	if c.Fails {
		mismatch(err == nil, "no error")
		return mismatches
	}
	if err != nil {
		return []string{"error: " + err.Error()}
	}
	mismatch(verdict.Outcome != c.Outcome, verdict.Outcome.String()+", want "+c.Outcome.String())
	if verdict.Outcome == auth.Reject && c.Outcome == auth.Reject {
		mismatch(verdict.Reason != c.Reason, verdict.Reason.String()+", want "+c.Reason.String())
	}
	id := verdict.Identity
	mismatch((id != nil) != (verdict.Outcome == auth.Accept),
		"an identity must be set exactly when the outcome is Accept")
	if id == nil {
		return mismatches
	}
	mismatch(id.User == "", "the identity has no user")
	mismatch(id.Key == "", "the identity has no key")
	mismatch(strings.ContainsFunc(id.Name, unicode.IsControl), "the user's name is not a line of text")
	mismatch(id.Bearer && id.Delegated, "a delegated identity cannot be a bearer identity")
	mismatch(id.Generation != 0 || id.Driver != "", "only the host may set Generation and Driver")
	mismatch(id.Permissions.Validate() != nil, "the identity's permissions are not valid")
	if c.Identity != nil {
		wanted := *c.Identity
		wanted.Proof = id.Proof
		if wanted.Expires.Equal(id.Expires) { // ignore the time zone
			wanted.Expires = id.Expires
		}
		got := *id
		got.Permissions = withAllowLists(got.Permissions)
		wanted.Permissions = withAllowLists(wanted.Permissions)
		mismatches = append(mismatches, differences("identity", reflect.ValueOf(got), reflect.ValueOf(wanted))...)
	}
	return mismatches
}
