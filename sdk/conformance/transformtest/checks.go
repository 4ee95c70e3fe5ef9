package transformtest

import (
	"context"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/internal/testreport"
	"github.com/trellismq/trellis/sdk/transform"
)

// waitTimeout is how long the kit waits for something that must happen eventually.
const waitTimeout = 30 * time.Second

var driverName = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

func (s *Suite) checkDescription(t *testing.T) {
	d := s.Driver.Describe()
	if err := d.Validate(); err != nil {
		t.Fatal(err)
	}
	if !driverName.MatchString(d.Name) {
		t.Errorf("name %q: want lower-case letters, digits and dashes", d.Name)
	}
	if d.Summary == "" || strings.Contains(d.Summary, "\n") {
		t.Errorf("summary %q: want one line", d.Summary)
	}
	for _, o := range d.Options.Options() {
		if o.Doc == "" {
			t.Errorf("option %q is not documented", o.Name)
		}
	}
	Open(t, s.Driver, s.Settings)
	if again := s.Driver.Describe(); !reflect.DeepEqual(d, again) {
		t.Errorf("describes itself as %+v first and as %+v when open", d, again)
	}
	if len(s.Cases) == 0 {
		t.Error("no cases")
	}
}

func (s *Suite) checkInvalidSettings(t *testing.T) {
	for name, settings := range s.Invalid {
		t.Run(name, func(t *testing.T) {
			h := new(conformance.Host)
			opened, err := open(t, s.Driver, settings, testreport.ShowLog(t, h, testreport.OnFailureOrVerbose))
			if err == nil {
				closeDriver(t, opened)
				t.Fatal("accepted")
			}
			s.checkNoLeaks(t, settings, err.Error(), h.Logged())
		})
	}
}

// checkNoLeaks fails if the driver's output contains a secret from the settings.
func (s *Suite) checkNoLeaks(t *testing.T, settings string, output ...string) {
	t.Helper()
	secrets := conformance.Secrets(s.Driver.Describe().Options, conformance.Value(t, settings))
	for _, leak := range conformance.Leaks(secrets, output...) {
		t.Errorf("a secret is leaked: %s", leak)
	}
}

// checkCase checks the result for one case, and that the driver neither modifies the batch nor leaks a secret.
func (s *Suite) checkCase(t *testing.T, c Case) {
	opened, h := openShowingLog(t, s.Driver, s.Settings, testreport.OnFailureOrVerbose)
	b, before := s.batch(c), s.batch(c)
	answer, err := s.runBatch(context.Background(), opened, b)
	for _, mismatch := range c.resultMismatches(answer, err) {
		s.failures.Add(c.Name)
		t.Errorf("%s: %s", c.Name, mismatch)
	}
	if !reflect.DeepEqual(b, before) {
		t.Error("the batch was changed")
	}
	output := []string{h.Logged()}
	if err != nil {
		output = append(output, err.Error())
	}
	s.checkNoLeaks(t, s.Settings, output...)
}

// checkResult checks the answer for a batch that holds only the case's message.
func (s *Suite) checkResult(t *testing.T, c Case, answer *transform.Answer, err error) {
	t.Helper()
	s.failures.Report(t, c.Name, c.resultMismatches(answer, err))
}

// resultMismatches lists the ways in which the result of a call with only the case's message differs from the case.
func (c *Case) resultMismatches(answer *transform.Answer, err error) []string {
	switch {
	case c.Fails && err == nil:
		return []string{"no error"}
	case c.Fails:
		return nil
	case err != nil:
		return []string{err.Error()}
	}
	return c.mismatches(answer, 0)
}

// batchableCases returns the cases that expect no error and can share one batch.
func (s *Suite) batchableCases() []Case {
	var cases []Case
	for _, c := range s.Cases {
		if !c.Fails && (len(cases) == 0 || c.canShareBatch(&cases[0])) {
			cases = append(cases, c)
		}
	}
	return cases
}

// canShareBatch reports whether the messages of two cases can be in one batch.
func (c *Case) canShareBatch(with *Case) bool {
	return c.Account == with.Account && c.Connection == with.Connection && c.Subscriber == with.Subscriber &&
		reflect.DeepEqual(c.Publisher, with.Publisher)
}

// checkBatches checks that each message gets the same result in a batch as alone, even if the Answer is reused.
func (s *Suite) checkBatches(t *testing.T) {
	cases := s.batchableCases()
	if len(cases) == 0 {
		t.Fatal("no case without an error")
	}
	s.skipStateful(t)
	cases = slices.DeleteFunc(cases, func(c Case) bool { return s.failures.Has(c.Name) }) // it could fail the batch
	if len(cases) == 0 {
		t.Skip("all cases have failed")
	}
	opened, _ := Open(t, s.Driver, s.Settings)
	answer := new(transform.Answer)
	for range 3 {
		slices.Reverse(cases)
		answer.Reset()
		if err := opened.Transform(context.Background(), s.batch(cases...), answer); err != nil {
			t.Fatal(err)
		}
		d := s.Driver.Describe()
		if err := d.Check(answer, len(cases)); err != nil {
			t.Fatal(err)
		}
		for i := range cases {
			s.failures.Report(t, cases[i].Name, cases[i].mismatches(answer, i))
		}
	}
}

func (s *Suite) skipStateful(t *testing.T) {
	if s.Driver.Describe().State != transform.Stateless {
		t.Skip("the driver is stateful")
	}
}

// checkDependence checks that a driver that declares a dependence on the subject uses nothing else, and returns the
// same result each time.
func (s *Suite) checkDependence(t *testing.T) {
	d := s.Driver.Describe()
	if d.Dependence == transform.OnMessage {
		return
	}
	opened, _ := Open(t, s.Driver, s.Settings)
	for _, c := range s.Cases {
		bare := c
		bare.Message = transform.Message{Subject: c.Message.Subject}
		bare.Want = slices.Clone(c.Want)
		for i, w := range bare.Want {
			bare.Want[i].Messages = onlySubjects(w.Messages)
		}
		for range 20 {
			answer, err := s.runBatch(context.Background(), opened, s.batch(bare))
			s.checkResult(t, bare, answer, err)
		}
	}
}

func onlySubjects(messages []transform.Message) []transform.Message {
	var only []transform.Message
	for _, m := range messages {
		only = append(only, m.Only(transform.Subject))
	}
	return only
}

// checkConcurrency checks that concurrent calls do not affect each other's results.
func (s *Suite) checkConcurrency(t *testing.T) {
	s.skipStateful(t)
	opened, _ := Open(t, s.Driver, s.Settings)
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() { s.runAllCases(t, opened) })
	}
	callers.Wait()
}

func (s *Suite) runAllCases(t *testing.T, opened transform.Transformer) {
	for _, c := range s.Cases {
		answer, err := s.runBatch(context.Background(), opened, s.batch(c))
		s.checkResult(t, c, answer, err)
	}
}

// checkGenerations checks that closing a transformer, as a reload does, does not affect the next one.
func (s *Suite) checkGenerations(t *testing.T) {
	next, _ := Open(t, s.Driver, s.Settings)
	old, err := open(t, s.Driver, s.Settings, new(conformance.Host))
	if err != nil {
		t.Fatalf("open while another generation is open: %v", err)
	}
	closeDriver(t, old)
	s.runAllCases(t, next)
}

// checkCancellation checks that a call returns if its context has ended. Any result is allowed, because a fast driver
// may ignore the context.
func (s *Suite) checkCancellation(t *testing.T) {
	opened, _ := Open(t, s.Driver, s.Settings)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		for _, c := range s.Cases {
			s.runBatch(ctx, opened, s.batch(c)) // only the time matters
		}
	}()
	select {
	case <-returned:
	case <-time.After(waitTimeout):
		t.Fatalf("still running %v after the context has ended", waitTimeout)
	}
}

// checkGoroutineLeaks checks that opening and closing leaves no goroutine behind, even if the settings are refused.
func (s *Suite) checkGoroutineLeaks(t *testing.T) {
	before := runtime.NumGoroutine()
	for range 3 {
		opened, err := open(t, s.Driver, s.Settings, new(conformance.Host))
		if err != nil {
			t.Fatal(err)
		}
		s.runAllCases(t, opened)
		closeDriver(t, opened)
		for _, settings := range s.Invalid {
			if opened, err := open(t, s.Driver, settings, new(conformance.Host)); err == nil {
				closeDriver(t, opened)
			}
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
