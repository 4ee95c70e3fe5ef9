package plugintest

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/textfile"
)

// Suite is the content of a file of test cases.
type Suite struct {
	// Runtime holds the runtime's settings, as they are written next to the artefact in a configuration.
	Runtime json.RawMessage `json:"runtime"`
	// Settings are valid driver settings. In their strings, ${FOLDER} is replaced by a folder that is empty at the
	// start of each test.
	Settings json.RawMessage `json:"settings"`
	// Invalid maps a description of an error to settings that the driver must refuse.
	Invalid map[string]json.RawMessage `json:"invalid"`
	// Now is the broker's time. If it is absent, the system clock is used.
	Now time.Time `json:"now"`
	// Services are the host services of a transform or an authenticator; nil for none.
	Services *Services `json:"services"`
	// Cases are the test cases of a transform or an authenticator.
	Cases []json.RawMessage `json:"cases"`
	// Class is a store's expected durability class: none, process or power.
	Class string `json:"class"`
	// Histories is the number of random operation sequences to run on a store.
	Histories int `json:"histories"`
	// NotTested, unless nil, is told what could not be tested of a store.
	NotTested func(check, reason string) `json:"-"`

	file source // empty unless Read made the suite
}

// Read reads a file of cases.
func Read(path string) (*Suite, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	s := &Suite{file: source{path: path, line: 1, text: text}}
	err = s.file.decode(s)
	if err != nil {
		return nil, err
	}
	if len(s.Settings) == 0 {
		s.Settings = json.RawMessage("{}")
	}
	return s, nil
}

// folder is the placeholder in settings for a test's temporary folder.
const folder = "${FOLDER}"

// settings returns the settings for one test, with the placeholder replaced.
func (s *Suite) settings(t testing.TB) string {
	text := string(s.Settings)
	if strings.Contains(text, folder) {
		text = strings.ReplaceAll(text, folder, filepath.ToSlash(t.TempDir()))
	}
	return text
}

func (s *Suite) invalid() map[string]string {
	texts := make(map[string]string, len(s.Invalid))
	for name, settings := range s.Invalid {
		texts[name] = string(settings)
	}
	return texts
}

// Run runs the kit of each contract that the plugin serves.
func (s *Suite) Run(t *testing.T, p *artefact.Plugin) {
	if p.Transform != nil {
		t.Run("transform", func(t *testing.T) { s.transform(t, p) })
	}
	if p.Auth != nil {
		t.Run("auth", func(t *testing.T) { s.auth(t, p) })
	}
	if p.Storage != nil {
		t.Run("storage", func(t *testing.T) { s.storage(t, p) })
	}
}

func (s *Suite) transform(t *testing.T, p *artefact.Plugin) {
	suite := transformtest.Suite{Settings: s.settings(t), Invalid: s.invalid()}
	suite.Driver = servedDriver{p.Transform, s.Services}
	for _, written := range s.caseSources() {
		var c transformCase
		err := written.decode(&c)
		if err != nil {
			t.Fatal(err)
		}
		c.Name = written.label(c.Name)
		suite.Cases = append(suite.Cases, c.toCase())
	}
	transformtest.Run(t, suite)
}

// authCase is a test case of an authenticator. The attempt and the identity use the field names of sdk/auth.
type authCase struct {
	Name     string         `json:"name"`
	Attempt  auth.Attempt   `json:"attempt"`
	Outcome  string         `json:"outcome"` // accept, reject, not mine or error
	Identity *auth.Identity `json:"identity"`
	Reason   string         `json:"reason"` // of a rejection, as in the log; default: bad credentials
	// Request, in place of Attempt, makes it a case of Authorize.
	Request *auth.Request `json:"request"`
}

func (c *authCase) reason() (auth.Reason, error) {
	var known []string
	for r := auth.BadCredentials; r <= auth.TermsChanged; r++ {
		if c.Reason == "" || c.Reason == r.String() {
			return r, nil
		}
		known = append(known, r.String())
	}
	return 0, fmt.Errorf("reason %q, want one of: %s", c.Reason, strings.Join(known, ", "))
}

// checkRequest refuses a request that no server would send.
func (c *authCase) checkRequest() error {
	tokens := strings.Split(c.Request.Subject, ".")
	switch {
	case !reflect.ValueOf(c.Attempt).IsZero() || c.Identity != nil || c.Reason != "":
		return errors.New("a case with a request has no attempt, identity or reason")
	case c.Request.Action != auth.Publish && c.Request.Action != auth.Subscribe:
		return fmt.Errorf("action %q, want publish or subscribe", c.Request.Action)
	case c.Request.Wildcard != (slices.Contains(tokens, "*") || slices.Contains(tokens, ">")):
		return fmt.Errorf(`the subject %q needs "wildcard": %t`, c.Request.Subject, !c.Request.Wildcard)
	}
	return auth.ValidatePublish(c.Request.Subject)
}

var outcomes = map[string]auth.Outcome{"accept": auth.Accept, "reject": auth.Reject, "not mine": auth.NotMine}

func (s *Suite) auth(t *testing.T, p *artefact.Plugin) {
	suite := authtest.Suite{Driver: p.Auth, Settings: s.settings(t), Invalid: s.invalid(), Now: s.Now}
	if s.Services != nil {
		suite.Driver = servedAuthDriver{p.Auth, s.Services}
	}
	for _, written := range s.caseSources() {
		var c authCase
		err := written.decode(&c)
		if err != nil {
			t.Fatal(err)
		}
		outcome, known := outcomes[c.Outcome]
		if !known && c.Outcome != "error" {
			t.Fatal(written.atKey(`"outcome"`).errorf("outcome %q, want accept, reject, not mine or error", c.Outcome))
		}
		reason, err := c.reason()
		if err != nil {
			t.Fatal(written.atKey(`"reason"`).errorf("%w", err))
		}
		c.Name = written.label(c.Name)
		if c.Request != nil {
			if err := c.checkRequest(); err != nil {
				t.Fatal(written.atKey(`"request"`).errorf("%w", err))
			}
			suite.Requests = append(suite.Requests,
				authtest.RequestCase{Name: c.Name, Request: *c.Request, Outcome: outcome, Fails: !known})
			continue
		}
		suite.Cases = append(suite.Cases, authtest.Case{
			Name: c.Name, Attempt: c.Attempt, Outcome: outcome, Identity: c.Identity, Reason: reason, Fails: !known,
		})
	}
	authtest.Run(t, suite)
}

// killable is a storage driver whose runtime may be able to kill it.
type killable interface {
	// KillHook returns [storagetest.Suite.Kill], which may be nil.
	KillHook() func()
}

func (s *Suite) storage(t *testing.T, p *artefact.Plugin) {
	suite := storagetest.Suite{Driver: p.Storage, Settings: s.settings, Invalid: s.invalid(), Histories: s.Histories}
	suite.NotTested = s.NotTested
	if driver, ok := p.Storage.(killable); ok {
		suite.Kill = driver.KillHook()
	}
	if s.NotTested != nil && s.Class == storage.SurvivesPower.String() {
		s.NotTested(t.Name()+"/survives_a_power_loss", "a kill does not show whether writes are synced")
	}
	for _, class := range []storage.Class{storage.SurvivesNothing, storage.SurvivesProcess, storage.SurvivesPower} {
		if class.String() == s.Class {
			suite.Class = class
			storagetest.Run(t, suite)
			return
		}
	}
	t.Fatalf("class %q, want none, process or power", s.Class)
}
