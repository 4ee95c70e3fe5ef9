//go:build integration

package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/installed"
)

func TestOneMessageRunsThroughATransformWithoutAServer(t *testing.T) {
	t.Parallel()
	script := file(t, "mask.ts", `export default function (msg, ctx) {
		console.log("got", msg.subject);
		if (msg.json().total < 0) return ctx.reject("negative total");
		return { json: { ...msg.json(), card: "***" } };
	}`)
	try := func(message string, args ...string) result {
		return run(t, append([]string{"plugin", "test", "--message", message}, args...)...)
	}
	try(`orders.new {"card": "4111"}`, script).expect(t, succeeds, `out  orders.new {"card":"***"}`, "got orders.new")
	try(`a {"long":"`+strings.Repeat("x", 5000)+`"}`, script).expect(t, succeeds, `x","card":"***"}`)
	try(`a {"total":-1}`, "--json", script).expect(t, succeeds, `"negative total"`)
	try(`a no JSON`, script).expect(t, fails, "mask.ts:3")
	try("a", "--subjects", "b", script).expect(t, fails, `does not select "a"`)
	try("a", "--replay", "S", script).expect(t, misused, "--replay cannot be used")
	for _, message := range []string{"", "a.* x", `{"card":"4111"}`} {
		try(message, script).expect(t, misused, "needs a subject")
	}
	try("a", "--config", `{"tenant":"acme"}`, "../../../examples/guests/tenant/c/tenant.wasm").
		expect(t, succeeds, "out  ACME.a (empty)")
}

func TestGuestInCLogsAndSurvivesAFailedBuild(t *testing.T) {
	t.Parallel()
	installed.Need(t, "clang")
	installed.Need(t, "wasm-ld")
	folder := filepath.Join(t.TempDir(), "geo")
	run(t, "plugin", "new", "transform", "--lang", "c", folder).expect(t, succeeds)
	write := func(manifest string) {
		source := "#include \"trellis.h\"\nTRELLIS_MANIFEST(" + manifest + `)
			void trellis_message(const trellis_message_t *m) {
				trellis_log(TRELLIS_LOG_WARN, m->payload);
				trellis_drop();
			}`
		if err := os.WriteFile(filepath.Join(folder, "geo.c"), []byte(source), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(`{"transform": {"name": "geo", "hooks": ["publish"], "reads": ["payload"]}}`)
	run(t, "plugin", "build", folder).expect(t, succeeds)
	write(`{"transform": 1}`)
	run(t, "plugin", "build", folder).expect(t, fails)
	run(t, "plugin", "test", "--message", "a tea", "--grants", "log", filepath.Join(folder, "geo.wasm")).
		expect(t, succeeds, "level=WARN msg=tea", "dropped")
}

func TestNewProjectInTOMLHasTheSameConfiguration(t *testing.T) {
	t.Parallel()
	for _, contract := range []string{"auth", "transform"} {
		var digests []string
		for _, name := range []string{"geo.conf", "geo.toml"} {
			folder := filepath.Join(t.TempDir(), "geo")
			toml := fmt.Sprint("--toml=", name == "geo.toml")
			run(t, "plugin", "new", contract, "--lang", "typescript", toml, folder).expect(t, succeeds)
			checked := command{args: []string{"config", "check", name}, dir: folder}.run(t).expect(t, succeeds)
			digests = append(digests, strings.TrimPrefix(checked.stdout, name))
			readme, err := os.ReadFile(filepath.Join(folder, "README.md"))
			if err != nil || !strings.Contains(string(readme), "-c "+name) {
				t.Errorf("the README does not use %s: %v", name, err)
			}
		}
		if digests[0] != digests[1] {
			t.Errorf("%s: %q", contract, digests)
		}
	}
}
