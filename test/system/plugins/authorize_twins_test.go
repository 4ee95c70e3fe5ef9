//go:build integration

package plugins

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/kit/installed"
	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/system/plugins/kitcheck"
	"github.com/trellismq/trellis/test/system/plugins/probe"
)

func webTwins(t *testing.T) kitcheck.Twins {
	var stored sync.Map
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request auth.Request
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			return
		}
		answer, _ := stored.Load(probe.AnswerKey(&request))
		fmt.Fprintf(w, `{"result": %q}`, cmp.Or(answer, "ignore"))
	}))
	t.Cleanup(service.Close)
	return kitcheck.Twins{
		Entry: fmt.Sprintf("driver: http, config { authorize_url: %q }", service.URL),
		Store: func(answers map[string]string) {
			for key, answer := range answers {
				stored.Store(key, answer)
			}
		},
	}
}

func sqlTwins(t *testing.T) kitcheck.Twins {
	installed.Need(t, "sqlite3")
	const query = `SELECT answer FROM answers WHERE name = ` +
		`:action || '.' || :user || '.' || replace(replace(:subject, '*', '_'), '>', '=')`
	file := emptyDatabase(t)
	return kitcheck.Twins{
		Entry: fmt.Sprintf("driver: sql, config { database: sqlite, dsn: %q, authorize_query: %q }", file, query),
		Store: func(answers map[string]string) {
			script := ".timeout 60000\nBEGIN; CREATE TABLE IF NOT EXISTS answers (name TEXT PRIMARY KEY, answer TEXT);"
			for key, answer := range answers {
				script += fmt.Sprintf("REPLACE INTO answers VALUES ('%s', '%s');", key, answer)
			}
			sqlite := installed.Command(t, "sqlite3", file)
			sqlite.Stdin = strings.NewReader(script + "COMMIT;")
			must(t, sqlite.Run())
		},
	}
}

func TestDecisionsActLikeStaticPermissions(t *testing.T) {
	t.Parallel()
	probeAt := func(place string) kitcheck.Twins { return kitcheck.Twins{Entry: place + kitcheck.BucketGrant} }
	for name, backend := range map[string]func(*testing.T) kitcheck.Twins{
		"http":    webTwins,
		"sql":     sqlTwins,
		"process": func(t *testing.T) kitcheck.Twins { return probeAt(goProcess(t)) },
		"script":  func(t *testing.T) kitcheck.Twins { return probeAt(placeOf(t, "script", "testdata/auth_probe.js")) },
		"C": func(t *testing.T) kitcheck.Twins {
			return probeAt(placeOf(t, "wasm", "../../../wasm/testdata/login.wasm"))
		},
		"Go in WASM": func(t *testing.T) kitcheck.Twins {
			testsize.FullOnly(t)
			guest := runtimes.Guest{
				Package: "github.com/trellismq/trellis/test/system/plugins/probe", Contract: "Auth",
				Driver: "driver.AuthDriver{}",
			}
			return probeAt(placeOf(t, "wasm", guest.Build(t, t.TempDir())))
		},
	} {
		for _, servers := range []int{1, 3} {
			t.Run(fmt.Sprint(name, " on ", servers), func(t *testing.T) {
				if servers > 1 {
					testsize.ExtendedOnly(t)
				}
				t.Parallel()
				twins := backend(t)
				twins.Servers = servers
				kitcheck.RunTwins(t, twins)
			})
		}
	}
}
