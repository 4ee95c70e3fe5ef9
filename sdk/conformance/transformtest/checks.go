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
	"github.com/trellismq/trellis/sdk/transform"
)

// patience is how long the kit waits for what must happen but may take a while.
const patience = 30 * time.Second

var driverName = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

func (s *Suite) describes(t *testing.T) {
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

func (s *Suite) refusesSettings(t *testing.T) {
	for name, settings := range s.Invalid {
		t.Run(name, func(t *testing.T) {
			h := new(conformance.Host)
			opened, err := open(t, s.Driver, settings, h)
			if err == nil {
				closeIt(t, opened)
				t.Fatal("accepted")
			}
			s.keepsSecrets(t, settings, err.Error(), h.Logged())
		})
	}
}

// keepsSecrets looks for the secrets of settings in what was said.
func (s *Suite) keepsSecrets(t *testing.T, settings string, said ...string) {
	t.Helper()
	secrets := conformance.Secrets(s.Driver.Describe().Options, conformance.Value(t, settings))
	for _, leak := range conformance.Leaks(secrets, said...) {
		t.Errorf("a secret is leaked: %s", leak)
	}
}

// answers checks one case, that the batch is not touched, and that no secret is told.
func (s *Suite) answers(t *testing.T, c Case) {
	opened, h := Open(t, s.Driver, s.Settings)
	b, before := s.batch(c), s.batch(c)
	answer, err := s.ask(context.Background(), opened, b)
	s.judge(t, c, answer, err)
	if !reflect.DeepEqual(b, before) {
		t.Error("the batch was changed")
	}
	said := []string{h.Logged()}
	if err != nil {
		said = append(said, err.Error())
	}
	s.keepsSecrets(t, s.Settings, said...)
}

// judge checks what was answered to a batch of the case alone.
func (s *Suite) judge(t *testing.T, c Case, answer *transform.Answer, err error) {
	t.Helper()
	switch {
	case c.Fails && err == nil:
		t.Errorf("%s: no error", c.Name)
	case c.Fails:
	case err != nil:
		t.Errorf("%s: %v", c.Name, err)
	default:
		for _, fault := range c.faults(answer, 0) {
			t.Errorf("%s: %s", c.Name, fault)
		}
	}
}

// sound are the cases without an error that may stand in one batch.
func (s *Suite) sound() []Case {
	var sound []Case
	for _, c := range s.Cases {
		if !c.Fails && (len(sound) == 0 || c.sharesPlace(&sound[0])) {
			sound = append(sound, c)
		}
	}
	return sound
}

// sharesPlace reports whether the messages of two cases can stand in one batch.
func (c *Case) sharesPlace(with *Case) bool {
	return c.Account == with.Account && c.Connection == with.Connection && c.Subscriber == with.Subscriber
}

// answersBatches checks that each message of a batch gets the answer it gets alone,
// also when the answer is used again.
func (s *Suite) answersBatches(t *testing.T) {
	sound := s.sound()
	if len(sound) == 0 {
		t.Fatal("no case without an error")
	}
	s.skipStateful(t)
	opened, _ := Open(t, s.Driver, s.Settings)
	answer := new(transform.Answer)
	for range 3 {
		slices.Reverse(sound)
		answer.Reset()
		if err := opened.Transform(context.Background(), s.batch(sound...), answer); err != nil {
			t.Fatal(err)
		}
		d := s.Driver.Describe()
		if err := d.Check(answer, len(sound)); err != nil {
			t.Fatal(err)
		}
		for i := range sound {
			for _, fault := range sound[i].faults(answer, i) {
				t.Errorf("%s: %s", sound[i].Name, fault)
			}
		}
	}
}

func (s *Suite) skipStateful(t *testing.T) {
	if s.Driver.Describe().State != transform.Stateless {
		t.Skip("answers depend on what came before")
	}
}

// depends checks that a driver whose answers depend on the subject looks at nothing
// else, and gives the same answer each time.
func (s *Suite) depends(t *testing.T) {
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
			answer, err := s.ask(context.Background(), opened, s.batch(bare))
			s.judge(t, bare, answer, err)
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

// isAskedByMany checks that answers do not depend on who else is asking.
func (s *Suite) isAskedByMany(t *testing.T) {
	s.skipStateful(t)
	opened, _ := Open(t, s.Driver, s.Settings)
	var asking sync.WaitGroup
	for range 8 {
		asking.Go(func() { s.askAll(t, opened) })
	}
	asking.Wait()
}

func (s *Suite) askAll(t *testing.T, opened transform.Transformer) {
	for _, c := range s.Cases {
		answer, err := s.ask(context.Background(), opened, s.batch(c))
		s.judge(t, c, answer, err)
	}
}

// generations checks that closing one transformer leaves the next one alone, as a
// reload does.
func (s *Suite) generations(t *testing.T) {
	next, _ := Open(t, s.Driver, s.Settings)
	old, err := open(t, s.Driver, s.Settings, new(conformance.Host))
	if err != nil {
		t.Fatalf("open beside another generation: %v", err)
	}
	closeIt(t, old)
	s.askAll(t, next)
}

// returns checks that a call whose context has ended does not last. What it answers
// is left open: a driver that is quick needs no context.
func (s *Suite) returns(t *testing.T) {
	opened, _ := Open(t, s.Driver, s.Settings)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		for _, c := range s.Cases {
			s.ask(ctx, opened, s.batch(c)) // only the time matters
		}
	}()
	select {
	case <-returned:
	case <-time.After(patience):
		t.Fatalf("still running %v after the context has ended", patience)
	}
}

// leavesNothing checks that opening and closing leaves no goroutine behind, also when
// the settings are refused.
func (s *Suite) leavesNothing(t *testing.T) {
	before := runtime.NumGoroutine()
	for range 3 {
		opened, err := open(t, s.Driver, s.Settings, new(conformance.Host))
		if err != nil {
			t.Fatal(err)
		}
		s.askAll(t, opened)
		closeIt(t, opened)
		for _, settings := range s.Invalid {
			if opened, err := open(t, s.Driver, settings, new(conformance.Host)); err == nil {
				closeIt(t, opened)
			}
		}
	}
	deadline := time.After(patience)
	for runtime.NumGoroutine() > before {
		select {
		case <-deadline:
			t.Fatalf("%d goroutines before, %d after", before, runtime.NumGoroutine())
		default:
			runtime.Gosched()
		}
	}
}
