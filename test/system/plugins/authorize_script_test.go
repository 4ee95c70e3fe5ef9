//go:build integration

package plugins

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/runtimes"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestPluginTestShowsThatOnlyTrueIsAScriptsYes(t *testing.T) {
	runtimes.LargeGuest(t)
	t.Parallel()
	const script = `export async function authorize(request, ctx) {
		if (request.subject === "throws") throw new Error("a bug");
		if (request.subject === "rejects") ctx.reject("banned");
		if (request.subject === "announces") ctx.announce();
		return { yes: true, no: false, text: "allow", one: 1, null: null, rejects: true }[request.subject];
	}`
	var cases []string
	for outcome, subjects := range map[string]string{
		"accept": "yes", "not mine": "other", "reject": "no text one null throws rejects announces",
	} {
		for subject := range strings.FieldsSeq(subjects) {
			const form = `{"name": %q, "request": {"action": "publish", "subject": %[1]q}, "outcome": %q}`
			cases = append(cases, fmt.Sprintf(form, subject, outcome))
		}
	}
	right := `{"runtime": {"limits": {"timeout": "1m"}}, "cases": [` + strings.Join(cases, ",") + "]}"
	for text, passes := range map[string]bool{right: true, strings.Replace(right, "not mine", "accept", 1): false} {
		test := server.Command(t, server.Binary(t), "plugin", "test", "--cases", "cases.json", "policy.js")
		test.Dir = t.TempDir()
		must(t, os.WriteFile(filepath.Join(test.Dir, "policy.js"), []byte(script), 0o600))
		must(t, os.WriteFile(filepath.Join(test.Dir, "cases.json"), []byte(text), 0o600))
		if out, err := test.CombinedOutput(); (err == nil) != passes {
			t.Errorf("%v:\n%s", err, out)
		}
	}
}

func TestAuthTestDecidesTheMappedSubject(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "server.conf")
	script := scriptPlace(t, `export const authorize = (request) => request.subject === "room.1"`)
	must(t, os.WriteFile(file, []byte(`mappings { free: room.2, old: room.1 }
		authorization { timeout: 60, users: [
			{user: ann, password: pw, permissions { publish { allow: free, authorize: "room.*" } }}] }
		auth: [{driver: userpass}, {`+script+`}]`), 0o600))
	for subject, want := range map[string]string{"free": "room.2  denied by the entry", "old": "room.1  allowed by"} {
		out, err := server.Command(t, server.Binary(t),
			"auth", "test", "-c", file, "--user", "ann", "--password", "pw", "--publish", subject).CombinedOutput()
		if !strings.Contains(string(out), want) || (err == nil) != (subject == "old") {
			t.Errorf("%s: %v\n%s", subject, err, out)
		}
	}
}

func TestOptionsForLoginsAreRefusedOnAnEntryThatOnlyAuthorizes(t *testing.T) {
	t.Parallel()
	const authorize = "export const authorize = () => true;"
	const web = `driver: http, config { authorize_url: "http://127.0.0.1:1/"`
	database := fmt.Sprintf(`driver: sql, config { database: sqlite, dsn: %q, authorize_query: "SELECT :wildcard"`,
		emptyDatabase(t))
	for entry, authenticates := range map[string]bool{
		scriptPlace(t, authorize):                           false,
		scriptPlace(t, authorize+"export default () => {}"): true,

		web + " }":                              false,
		web + `, url: "http://127.0.0.1:1/" }`:  true,
		`address: "unix:x.sock"`:                true, // it has no manifest that could tell
		database + " }":                         false,
		database + `, query: "SELECT :token" }`: true,
	} {
		for _, option := range []string{`users: "staff-*"`, `cache: "1m"`} {
			file := filepath.Join(t.TempDir(), "server.conf")
			must(t, os.WriteFile(file, fmt.Appendf(nil, "auth: [{%s, %s}]", option, entry), 0o600))
			out, err := server.Command(t, server.Binary(t), "config", "check", file).CombinedOutput()
			if (err == nil) != authenticates || strings.Contains(string(out), "only authorizes") == authenticates {
				t.Errorf("%s, %s: %v\n%s", option, entry, err, out)
			}
		}
	}
}
