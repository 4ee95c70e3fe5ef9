//go:build integration

package commands

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/test/kit/installed"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// projectFolder is a folder that "plugin new" has made.
type projectFolder struct {
	t    *testing.T
	path string
}

func newProjectFolder(t *testing.T, language string) projectFolder {
	t.Helper()
	p := projectFolder{t, filepath.Join(t.TempDir(), "geo")}
	run(t, "plugin", "new", "transform", "--lang", language, p.path).expect(t, succeeds)
	return p
}

func (p projectFolder) read(name string) string {
	p.t.Helper()
	text, err := os.ReadFile(filepath.Join(p.path, name))
	if err != nil {
		p.t.Fatal(err)
	}
	return string(text)
}

func (p projectFolder) write(name, text string) {
	p.t.Helper()
	if err := os.WriteFile(filepath.Join(p.path, name), []byte(text), 0o600); err != nil {
		p.t.Fatal(err)
	}
}

func TestDeployBuildsAProjectsFolder(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: `jetstream { store_dir: state }
		accounts { APP { users: [{ user: ci, password: pw }] } }
		deployments { accounts: [APP], max_grants { log: true } }`}) // the C project's file has that grant
	deploy := func(folder string) result {
		return run(t, "plugin", "deploy", "--server", s.URL("ci:pw"), "--json", "--on", "publish",
			"--subjects", "orders.>", "--emit", "*.orders.>", "--config", `{"tenant":"acme"}`, "geo", folder)
	}
	nc := natsgo.Connect(t, s.URL("ci:pw"))
	sub := natsgo.Subscribe(t, nc, "*.orders.>")
	expectSubject := func(subject string) {
		t.Helper()
		natsgo.Publish(t, nc, "orders.new", "x")
		natsgo.Expect(t, sub, subject, "x")
	}

	deploy(t.TempDir()).expect(t, misused, "it has no plugin.json")
	deploy(newProjectFolder(t, "python").path).expect(t, misused, "builds a process")
	deploy(newProjectFolder(t, "typescript").path).expect(t, succeeds)
	expectSubject("ACME.orders.new")

	installed.Need(t, "clang")
	installed.Need(t, "wasm-ld")
	c := newProjectFolder(t, "c")
	c.write("geo.c", strings.Replace(c.read("geo.c"), "c - 32", "c", 1))
	if r := deploy(c.path).expect(t, succeeds); !strings.HasPrefix(r.stdout, "{") {
		t.Errorf("the output is not JSON:\n%s", r.stdout)
	}
	expectSubject("acme.orders.new")
	c.write("geo.c", "no C")
	deploy(c.path).expect(t, fails, "nothing was deployed")
}

func TestDeploymentTakesTheOptionsThatHaveChangedInTheProject(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: `jetstream { store_dir: state }
		accounts { APP { users: [{ user: ci, password: pw }] } }, deployments { accounts: [APP] }`})
	p := newProjectFolder(t, "typescript")
	original := p.read("geo.conf")
	plugin := func(verb string, args ...string) result {
		return run(t, append([]string{"plugin", verb, "--server", s.URL("ci:pw")}, args...)...)
	}
	nc := natsgo.Connect(t, s.URL("ci:pw"))
	sub := natsgo.Subscribe(t, nc, "*.orders.>")
	expectSubject := func(subject string) {
		t.Helper()
		natsgo.Publish(t, nc, "orders.new", "x")
		natsgo.Expect(t, sub, subject, "x")
	}

	p.write("geo.conf", strings.Replace(original, "on: publish", "on: publish, grants: { kv: prices }", 1))
	plugin("deploy", "geo", p.path).expect(t, fails, "max_grants")
	p.write("geo.conf", "transforms: [")
	plugin("deploy", "geo", p.path).expect(t, fails, "geo.conf", "instead of the folder")

	p.write("geo.conf", original)
	plugin("deploy", "geo", p.path).expect(t, succeeds, `subjects "orders.>"`)
	expectSubject("ACME.orders.new")

	plugin("remove", "geo").expect(t, succeeds)
	plugin("deploy", "--emit", "*.orders.>", "--config", `{"tenant":"live"}`, "geo", p.path).expect(t, succeeds)
	expectSubject("LIVE.orders.new")
	plugin("deploy", "geo", p.path).expect(t, succeeds, "Unchanged", "config.tenant stays")
	expectSubject("LIVE.orders.new")

	wider := strings.Replace(original, `subjects: "orders.>"`, `subjects: ["orders.>", "more.>"]`, 1)
	p.write("geo.conf", wider)
	const applied = `geo.conf: subjects ["orders.>","more.>"]`
	plugin("deploy", "--dry-run", "geo", p.path).expect(t, succeeds, "Dry run", applied)
	plugin("deploy", "geo", p.path).expect(t, succeeds, "Deployed", applied)
	expectSubject("LIVE.orders.new")
	plugin("rollback", "geo").expect(t, succeeds)
	plugin("deploy", "geo", p.path).expect(t, succeeds, "Deployed", applied)
	if r := plugin("history", "--json", "geo").expect(t, succeeds); strings.Contains(r.stdout, "digests") {
		t.Errorf("the history shows the digests of settings:\n%s", r.stdout)
	}

	p.write("geo.conf", original)
	plugin("deploy", "--subjects", "orders.*", "geo", p.path).expect(t, succeeds, "Deployed")
	plugin("deploy", "geo", p.path).expect(t, succeeds, "Unchanged", `subjects ["orders.*"] stays`)
	variable := regexp.MustCompile(`tenant: *"?\w+"?`).ReplaceAllLiteralString(original, "tenant: $STAGE")
	deployAt := func(stage string, want ...string) {
		t.Helper()
		args := []string{"plugin", "deploy", "--server", s.URL("ci:pw"), "geo", p.path}
		command{args: args}.withEnv("STAGE="+stage).run(t).expect(t, succeeds, want...)
	}
	p.write("geo.conf", variable)
	deployAt("mo", "Deployed", "geo.conf: config.tenant")
	deployAt("other", "Unchanged", "config.tenant stays")
	p.write("geo.conf", strings.Replace(variable, `subjects: "orders.>"`, `subjects: ["orders.>", "more.>"]`, 1))
	deployAt("more", "Deployed", applied, "config.tenant stays")
	expectSubject("MO.orders.new")
	p.write("geo.conf", "transforms: [")
	plugin("deploy", "geo", p.path).expect(t, fails, "instead of the folder")
}

func TestSecondValueOfAFlagOverridesTheFirstWithAWarning(t *testing.T) {
	t.Parallel()
	for flag, value := range map[string]string{"config": "{}", "shadow": "1s", "timeout": "1s"} {
		run(t, "plugin", "deploy", "--"+flag, value, "--"+flag, value, "geo", "missing.ts").
			expect(t, fails, `the flag "`+flag+`" is given 2 times`, "missing.ts")
	}
	// A check must not be skipped.
	run(t, "plugin", "deploy", "--sha256", "0", "--sha256", "1", "geo", "geo.ts").expect(t, misused, "duplicate")
}

func TestBuildSaysHowToRenewAnOldKit(t *testing.T) {
	t.Parallel()
	const hint = "trellis plugin build --renew-kit"
	p := newProjectFolder(t, "typescript")
	build := func(flags ...string) result {
		return run(t, append(append([]string{"plugin", "build"}, flags...), p.path)...)
	}
	expectNoHint := func() {
		t.Helper()
		if r := build().expect(t, succeeds); strings.Contains(r.stderr, hint) {
			t.Errorf("with the release %q: %s", p.read("kit.version"), r.stderr)
		}
	}
	if got := p.read("kit.version"); got != buildinfo.ComingVersion+"\n" {
		t.Errorf("the project records %q", got)
	}
	expectNoHint()

	p.write("kit.version", "\ufeff100.0.0\r\n")
	expectNoHint()
	build("--renew-kit").expect(t, fails, "100.0.0", "newer")
	p.write("kit.version", "soon")
	build().expect(t, fails, `kit.version: "soon" is not a release`)
	p.write("kit.version", "0.9.0\n")
	build().expect(t, succeeds, "from release 0.9.0", hint)
	if err := os.Remove(filepath.Join(p.path, "kit.version")); err != nil {
		t.Fatal(err)
	}
	build().expect(t, succeeds, "from release 0.11 or earlier", hint)

	types := p.read("trellis.d.ts")
	p.write("trellis.d.ts", "// old")
	build("--renew-kit").expect(t, succeeds)
	if p.read("trellis.d.ts") != types {
		t.Error("trellis.d.ts is still the old one")
	}
	expectNoHint()
}
