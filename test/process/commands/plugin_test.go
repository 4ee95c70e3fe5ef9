//go:build integration

package commands

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/web"
)

// tenant is a module whose source lies beside it.
var tenant = filepath.Join("..", "..", "..", "examples", "guests", "tenant", "c", "tenant.wasm")

func TestPluginCommands(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"list"}, succeeds, "transform  mapping"},
		{[]string{"inspect", tenant}, succeeds, "tenant  string, required  Name of the tenant"},
		{[]string{"inspect", "--json", tenant}, succeeds, `"dependence": "subject"`},
		{[]string{"inspect", "nothing.wasm"}, fails, "nothing.wasm: no such file"},
		{[]string{"inspect"}, misused, "a program or module is required"},
		{[]string{"verify", tenant}, succeeds, "tenant.wasm: can be used"},
		{[]string{"verify", "--sum", strings.Repeat("1", 64), tenant}, fails, "checksum mismatch"},
		{[]string{"verify", "--sum", "", tenant}, fails, "is not a SHA-256 digest"},
		{[]string{"build", t.TempDir()}, misused, "it has no plugin.json"},
		{[]string{"new", "transform"}, misused, "a contract and a folder are required"},
		{[]string{"new", "module", "greeter"}, misused, "name a checkout with --source DIR"},
		{[]string{"new", "module", "--lang", "c", "greeter"}, misused, `a module is written in Go, not in "c"`},
		{[]string{"new", "auth", "--source", ".", "door"}, misused, "--source is only for a module"},
		{[]string{"explain"}, misused, "exactly one subject is required"},
	} {
		r := run(t, append([]string{"plugin"}, test.args...)...)
		if r.code != test.code || !strings.Contains(r.stdout+r.stderr, test.want) {
			t.Errorf("%v: %d, %s%s\nwant %d, %s", test.args, r.code, r.stdout, r.stderr, test.code, test.want)
		}
	}
}

// Cases tell a plugin that does what they say from one that does not.
func TestPluginCases(t *testing.T) {
	t.Parallel()
	cases := filepath.Join(t.TempDir(), "cases.json")
	for becomes, want := range map[string]int{"ACME.a": succeeds, "acme.a": fails} {
		text := `{"settings": {"tenant": "acme"}, "cases": [{"name": "any", "message": {"subject": "a"}, "becomes": [{"subject": "` + becomes + `"}]}]}`
		if err := os.WriteFile(cases, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if r := run(t, "plugin", "test", "--plugin", tenant, "--cases", cases); r.code != want {
			t.Errorf("%s: %d\n%s%s", becomes, r.code, r.stdout, r.stderr)
		}
	}
}

func TestPluginTestReportsAWrongCaseOnceWithThePluginsLog(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ script, cases, failure string }{
		"transform": {
			`export default function (msg, ctx) { ctx.log.debug("saw " + msg.subject); }`,
			`{"name": "right", "message": {"subject": "one"}},
			 {"name": "wrong", "message": {"subject": "two"}, "dropped": true}`,
			"want dropped",
		},
		"auth": {
			`export default function (a, ctx) { ctx.log.debug("saw " + a.user); if (a.user) return {user: a.user}; }`,
			`{"name": "right", "attempt": {"user": "one"}, "outcome": "accept"},
			 {"name": "nobody", "attempt": {}, "outcome": "not mine"},
			 {"name": "wrong", "attempt": {"user": "two"}, "outcome": "reject"}`,
			"want reject",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			args := []string{"plugin", "test", "--plugin", file(t, "mine.js", c.script),
				"--cases", file(t, "cases.json", `{"cases": [`+c.cases+`]}`)}
			expect := func(r result, counts map[string]int) {
				for text, want := range counts {
					if got := strings.Count(r.expect(t, fails).stdout, text); got != want {
						t.Errorf("%q appears %d times, want %d:\n%s", text, got, want, r.stdout)
					}
				}
			}
			expect(run(t, args...), map[string]int{c.failure: 1, "saw two": 1, "saw one": 0})
			expect(run(t, append(args, "-v")...), map[string]int{c.failure: 1, "saw two": 1, "saw one": 1})
		})
	}
}

func TestPluginTestReportsRefusedSettingsOnce(t *testing.T) {
	t.Parallel()
	cases := file(t, "cases.json", `{"settings": {"tenant": "a.b"}, "cases": [{"message": {"subject": "a"}}]}`)
	r := run(t, "plugin", "test", "--plugin", tenant, "--cases", cases).expect(t, fails)
	if strings.Count(r.stdout, "one token of a subject") != 1 {
		t.Error(r.stdout)
	}
}

func TestPluginExplain(t *testing.T) {
	t.Parallel()
	socket := filepath.ToSlash(filepath.Join(shortdir.New(t), "admin"))
	s := server.Start(t, server.Options{Args: web.AnyPort, File: "server.conf", Config: `
		admin_socket: "` + socket + `"
		accounts: { A: { users: [ { user: a, password: a } ] }, $SYS: { users: [ { user: s, password: s } ] } }
		transforms: [
			{ name: second, driver: mapping, on: publish, order: 2, subjects: b, emit: c, config: { mappings: { b: c } } }
			{ name: first, driver: mapping, on: [publish, deliver], subjects: a, emit: b, config: { mappings: { a: b } } }
		]`})
	want := []string{"ON", "publish", "first", "mapping", "a", "becomes b", "publish", "second", "mapping", "b", "becomes c", "deliver", "first"}
	for name, args := range map[string][]string{
		"NATS":          {"--server", s.URL(""), "--user", "s", "--password", "s"},
		"HTTP":          {"--monitor", web.Of(s, t).URL()},
		"configuration": {"-c", s.Path("server.conf")},
		"socket":        {"--socket", socket},
	} {
		r := run(t, append([]string{"plugin", "explain", "a", "--account", "A"}, args...)...)
		rest := r.stdout
		for _, word := range want {
			_, after, found := strings.Cut(rest, word)
			if !found {
				t.Fatalf("%s: no %q in its place: %s%s", name, word, r.stdout, r.stderr)
			}
			rest = after
		}
	}
	if r := run(t, "plugin", "explain", "x", "--monitor", web.Of(s, t).URL()); !strings.Contains(r.stdout, "no transform applies to x") {
		t.Errorf("%s%s", r.stdout, r.stderr)
	}
}
