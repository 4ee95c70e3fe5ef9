//go:build integration

package slips

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/poll"
)

// answer is what a backend says of ann, as JSON by member.
type answer map[string]string

func (a answer) String() string {
	members := make(map[string]json.RawMessage)
	for name, value := range a {
		members[name] = json.RawMessage(value)
	}
	text, _ := json.Marshal(members) // the values are valid
	return string(text)
}

// backends return an entry of auth that gives an answer to each login.
var backends = map[string]func(*site, answer) string{
	"http": func(s *site, a answer) string {
		service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, a)
		}))
		s.t.Cleanup(service.Close)
		return fmt.Sprintf("{ driver: http, config { url: %q } }", service.URL)
	},
	"script": func(s *site, a answer) string {
		s.write("door.js", fmt.Sprintf("export default () => (%s)", a))
		return `{ script: "@dir/door.js" }`
	},
	"sql": func(s *site, a answer) string {
		db, err := sql.Open("sqlite", filepath.Join(s.dir, "users.db"))
		must(s.t, err)
		_, err = db.Exec("CREATE TABLE IF NOT EXISTS unused (n INT)")
		must(s.t, err)
		must(s.t, db.Close())
		columns := []string{"NULL AS expires"}
		for name, value := range a {
			if name == "user" {
				value = strings.Trim(value, `"`)
			}
			columns = append(columns, fmt.Sprintf("NULLIF('%s', 'null') AS %s", value, name))
		}
		return fmt.Sprintf(`{ driver: sql, config { database: sqlite, dsn: "@dir/users.db", query: %q } }`,
			"SELECT "+strings.Join(columns, ", ")+" WHERE :token != ''")
	},
}

// annsAnswer is right. The account's defaults deny the same subjects.
var annsAnswer = answer{"user": `"ann"`, "publish": `{"deny":["admin.>"]}`, "subscribe": `{"deny":["admin.>"]}`}

// slippedAnswers has annsAnswer with each slip in each member, by name.
func slippedAnswers() map[string]answer {
	all := map[string]answer{"right": annsAnswer, "empty": {}}
	for member := range annsAnswer {
		for _, value := range []string{
			"", "null", `""`, "{}", "[]", `{"deny":null}`, `{"deny":"admin/#"}`, `{"denied":"a"}`,
		} {
			a := maps.Clone(annsAnswer)
			a[member] = value
			if value == "" {
				delete(a, member)
			}
			all[member+"="+value] = a
		}
	}
	return all
}

func TestSlipInABackendsAnswerLiftsNoRestriction(t *testing.T) {
	t.Parallel()
	for kind, entryFor := range backends {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, "debug: false")
			for name, a := range slippedAnswers() {
				s.writeMain(fmt.Sprintf(`auth: [%s], authorization { timeout: 30
					default_permissions { publish { deny: "admin.>" }, subscribe { deny: "admin.>" } } }`,
					entryFor(s, a)))
				must(t, s.server.Reload())
				caller := login{"", secret}
				if kind == "http" {
					caller = ann // without a name, the answer must have one
				}
				isAdmitted := s.admits("client", caller)
				switch {
				case a["user"] == "" && isAdmitted:
					t.Errorf("%s: an answer without a user admits the caller", name)
				case slices.Contains([]string{"right", "publish=", "subscribe="}, name) && !isAdmitted:
					t.Errorf("%s: the caller is refused", name)
				case s.permits(caller, publishDenied), s.permits(caller, subscribeDenied):
					t.Errorf("%s: the caller may use a denied subject", name)
				}
			}
		})
	}
}

func TestRevokedTokenStopsWorkingForABusyHTTPCaller(t *testing.T) {
	t.Parallel()
	var verdict atomic.Value
	verdict.Store(`{"result":"allow","user":"ann"}`)
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, verdict.Load())
	}))
	defer service.Close()
	s, clock := newSite(t, natsSyntax), clocktest.New()
	s.clock = clock
	s.writeMain(fmt.Sprintf(`auth: [{ driver: http, config { url: %q } }], authorization { timeout: 50 }
		modules { httpapi { listen: "@http" } }`, service.URL))
	must(t, s.start())
	expectStatus := func(want int) error {
		request, err := http.NewRequest(http.MethodPost, "http://"+s.ports["http"]+"/v1/publish/a", nil)
		must(t, err)
		request.Header.Set("Authorization", "Bearer token")
		response, err := http.DefaultClient.Do(request)
		must(t, err)
		must(t, response.Body.Close())
		if response.StatusCode != want {
			return fmt.Errorf("got the status %d, want %d", response.StatusCode, want)
		}
		return nil
	}
	must(t, expectStatus(http.StatusAccepted))
	verdict.Store(`{"result":"deny"}`)
	clock.Elapse(50 * time.Second)
	poll.Until(t, func() error { return expectStatus(http.StatusUnauthorized) })
}
