//go:build integration

package commands

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

const neededGrants = "clock, log, metrics, random, state"

// moduleWithGrants returns a folder with m.wasm, which needs neededGrants, and cases.json, which gives it none. It is
// granted.wasm, whose file functions are taken from WASI instead. There they need no grant, and fail.
func moduleWithGrants(t *testing.T, manifest bool) (dir string) {
	module, err := os.ReadFile("../../../wasm/testdata/granted.wasm")
	if err != nil {
		t.Fatal(err)
	}
	changed := bytes.Clone(module[:8])
	for rest := module[8:]; len(rest) > 0; {
		size, n := binary.Uvarint(rest[1:])
		content := rest[1+n : 1+n+int(size)]
		if rest[0] == 2 {
			content = regexp.MustCompile(`(?s)\x07trellis(.file_)`).ReplaceAll(content, []byte("\x16wasi_snapshot_preview1$1"))
		}
		if manifest || !bytes.Contains(content, []byte("trellis.manifest")) {
			changed = append(binary.AppendUvarint(append(changed, rest[0]), uint64(len(content))), content...)
		}
		rest = rest[1+n+int(size):]
	}
	dir = filepath.Dir(file(t, "m.wasm", string(changed)))
	writeIn(t, dir, "cases.json", `{"cases": [{"name": "logs", "message": {"subject": "a", "payload": "ltea"}}]}`)
	return dir
}

func writeIn(t *testing.T, dir, name, text string) {
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// quoted returns the texts between backticks in a message that begin with a prefix.
func quoted(t *testing.T, message, prefix string) (texts []string) {
	t.Helper()
	for _, match := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(message, -1) {
		if strings.HasPrefix(match[1], prefix) {
			texts = append(texts, match[1])
		}
	}
	if texts == nil {
		t.Fatalf("no `%s...` in: %s", prefix, message)
	}
	return texts
}

func TestCommandsPrintTheFlagForAllMissingGrants(t *testing.T) {
	t.Parallel()
	dir := moduleWithGrants(t, true)
	for _, args := range [][]string{
		{"plugin", "test", "--plugin", "m.wasm", "--cases", "cases.json", "--run", "transform/logs"},
		{"plugin", "test", "--message", "a ltea", "m.wasm"},
		{"plugin", "test", "--message", "a ltea", "--grants", "log", "m.wasm"},
		{"plugin", "verify", "m.wasm"},
	} {
		refusal := command{dir: dir, args: args}.run(t).expect(t, fails, "missing grants: clock, ")
		flag := strings.Fields(quoted(t, refusal.stderr, "--grants")[0])
		command{dir: dir, args: append(args, flag...)}.run(t).expect(t, succeeds)
	}
}

func TestGrantsOfTheCasesAndOfTheFlagAddUp(t *testing.T) {
	t.Parallel()
	dir := moduleWithGrants(t, true)
	try := func(more ...string) result {
		args := []string{"plugin", "test", "--plugin", "m.wasm", "--cases", "cases.json", "--message", "a ltea"}
		return command{dir: dir, args: append(args, more...)}.run(t)
	}
	writeIn(t, dir, "cases.json", "{"+quoted(t, try().expect(t, fails).stderr, `"runtime"`)[0]+"}")
	try().expect(t, succeeds, "msg=tea")
	try("--grants", "clock").expect(t, succeeds, "msg=tea")
	try("--grants", "log=false").expect(t, fails, "missing grants: log.")
}

func TestInspectShowsTheGrantsThatAModuleNeeds(t *testing.T) {
	t.Parallel()
	module := filepath.Join(moduleWithGrants(t, true), "m.wasm")
	run(t, "plugin", "inspect", module).expect(t, succeeds, "needs the grants: "+neededGrants, "--grants clock,log,")
	var document struct {
		Transform struct{ Name string }
		Grants    []string `json:"required_grants"`
	}
	err := json.Unmarshal([]byte(run(t, "plugin", "inspect", "--json", module).expect(t, succeeds).stdout), &document)
	if err != nil || document.Transform.Name != "granted" || strings.Join(document.Grants, ", ") != neededGrants {
		t.Errorf("got %+v, %v", document, err)
	}
	// Without a manifest it is run, which must not depend on grants either.
	run(t, "plugin", "inspect", filepath.Join(moduleWithGrants(t, false), "m.wasm")).expect(t, fails, "no manifest")
}

func TestConfigurationGetsTheLineForAllMissingGrants(t *testing.T) {
	t.Parallel()
	dir := moduleWithGrants(t, true)
	const nats = `transforms: [{ name: t, on: publish, subjects: a, wasm: m.wasm, %s }]`
	const toml = "[[transforms]]\nname = 't'\non = 'publish'\nsubjects = 'a'\nwasm = 'm.wasm'\n%s\n"
	for _, c := range []struct{ name, template, empty, prefix string }{
		{"c.conf", nats, "", "grants {"},
		{"c.toml", toml, "", "grants ="},
		{"c.conf", fmt.Sprintf(nats, "grants { counters: true, %s }"), "", ""},
		{"c.toml", fmt.Sprintf(toml, "grants = { %s }"), "counters = true", ""},
	} {
		writeIn(t, dir, c.name, fmt.Sprintf(c.template, c.empty))
		checked := command{dir: dir, args: []string{"config", "check", c.name}}.run(t).expect(t, fails, neededGrants)
		_, remedy, _ := strings.Cut(strings.TrimSpace(checked.stdout), " Add ")
		command{dir: dir, args: []string{"-t", "-c", c.name}}.run(t).expect(t, fails, remedy)
		command{dir: dir, args: []string{"-c", c.name}}.run(t).expect(t, fails, remedy)
		lines, _, _ := strings.Cut(remedy, " to ")
		writeIn(t, dir, c.name, fmt.Sprintf(c.template, strings.Join(quoted(t, lines, c.prefix), ", ")))
		command{dir: dir, args: []string{"config", "check", c.name}}.run(t).expect(t, succeeds)
	}
}

func TestOneRefusalHasAllThatADeploymentNeeds(t *testing.T) {
	t.Parallel()
	const config = `jetstream { store_dir: js }, accounts { APP { users: [{ user: app, password: app }] } }
		deployments { accounts: [APP], %s }`
	module := filepath.Join(moduleWithGrants(t, true), "m.wasm")
	for i, c := range []struct {
		bounds string
		flags  []string
	}{
		{"%s", nil},
		{"%s", []string{"--grants", "log,counters"}},
		{"max_grants { clock: true, state: 1KB, %s }", nil},
	} {
		configWith := func(more string) string { return fmt.Sprintf(config, fmt.Sprintf(c.bounds, more)) }
		s := server.Start(t, server.Options{Config: configWith("")})
		args := append([]string{"plugin", "deploy", "-s", s.URL("app:app"), "--on", "publish", "--subjects", "a",
			fmt.Sprint("t", i), module}, c.flags...)
		refusal := run(t, args...).expect(t, fails, "missing grants: clock, ").stderr
		additions := regexp.MustCompile("Add (`[^-].*) to .*on every server").FindStringSubmatch(refusal)
		if additions == nil {
			t.Fatalf("no remedy for max_grants: %s", refusal)
		}
		s.Reload(configWith(strings.Join(quoted(t, additions[1], ""), ", ")))
		run(t, append(args, strings.Fields(quoted(t, refusal, "--grants")[0])...)...).expect(t, succeeds, "Deployed")
	}
}

func TestNewModuleProjectsMayLog(t *testing.T) {
	t.Parallel()
	for _, kind := range [][2]string{{"transform", "rust"}, {"auth", "c"}, {"storage", "c"}, {"transform", "assemblyscript"}} {
		folder := filepath.Join(t.TempDir(), "geo")
		run(t, "plugin", "new", kind[0], "--lang", kind[1], folder).expect(t, succeeds)
		configuration, _ := os.ReadFile(filepath.Join(folder, "geo.conf"))
		text, _ := os.ReadFile(filepath.Join(folder, "cases.json"))
		var cases struct {
			Runtime struct{ Grants map[string]bool }
		}
		err := json.Unmarshal(text, &cases)
		if err != nil || fmt.Sprint(cases.Runtime.Grants) != "map[log:true]" ||
			!bytes.Contains(configuration, []byte("grants: { log: true }")) {
			t.Errorf("%v: %v\n%s\n%s", kind, err, text, configuration)
		}
	}
}
