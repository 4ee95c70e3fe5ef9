//go:build integration

package projects

import (
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/system/plugins/kitcheck"
)

// probeCases are cases for the probe in testdata, with the services that "plugin test" provides.
const probeCases = `{
	"services": {"kv": {"customers": {"c1": "gold"}}, "counters": true, "ask": {"svc.echo": "reply"}},
	"cases": [
		{"name": "publisher", "publisher": {"user": "ann", "account": "A", "address": "::1", "tags": ["x", "y"]},
		 "message": {"subject": "call.publisher"},
		 "becomes": [{"subject": "call.publisher", "payload": "ann A ::1 x y"}]},
		{"name": "unknown", "message": {"subject": "call.publisher"},
		 "becomes": [{"subject": "call.publisher", "payload": "unknown"}]},
		{"name": "lookup", "message": {"subject": "call.lookup", "payload": "c1"},
		 "becomes": [{"subject": "call.lookup", "payload": "gold"}]},
		{"name": "increment", "message": {"subject": "call.increment", "payload": "n"},
		 "becomes": [{"subject": "call.increment", "payload": "1"}]},
		{"name": "ask", "message": {"subject": "call.ask", "payload": "svc.echo"},
		 "becomes": [{"subject": "call.ask", "payload": "reply"}]}
	]}`

// checkProbe builds a project with the source of a probe, and checks its host services.
func checkProbe(t *testing.T, folder, file, source, place string) {
	write(t, folder, file, readText(t, source))
	write(t, folder, "cases.json", probeCases)
	trellis(t, folder, "plugin", "build")
	conforms(t, folder, "")
	kitcheck.Run(t, server.Start(t, server.Options{Dir: folder, Config: kitcheck.Config(t, place)}).URL(""))
}

func TestKitsHaveThePublisherAndAllServices(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	const limits = `, limits: { timeout: "1m" }`
	for language, kit := range map[string]struct{ file, source, module string }{
		"c":              {"mine.c", "../../../wasm/testdata/sources/services.c", "mine.wasm"},
		"rust":           {"src/lib.rs", "testdata/probe.rs", "target/wasm32-unknown-unknown/release/mine.wasm"},
		"assemblyscript": {"mine.ts", "testdata/probe.ts", "mine.wasm"},
	} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			need(t, language)
			checkProbe(t, newProject(t, "transform", language), kit.file, kit.source, `wasm: "`+kit.module+`"`+limits)
		})
	}
}

// checkAuthProbe is checkProbe for an authenticator.
func checkAuthProbe(t *testing.T, folder, file, source, place string) {
	write(t, folder, file, readText(t, source))
	trellis(t, folder, "plugin", "build")
	kitcheck.RunAuth(t, server.Start(t, server.Options{Dir: folder, Config: kitcheck.AuthConfig(t, place)}).URL(""))
	kitcheck.RunTwins(t, kitcheck.Twins{Entry: place + kitcheck.BucketGrant, Dir: folder, Servers: 1})
}

func TestAuthenticatorsInRustHaveAllServices(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	need(t, "rust")
	const place = `wasm: "target/wasm32-unknown-unknown/release/mine.wasm", limits: { timeout: "1m" }`
	checkAuthProbe(t, newProject(t, "auth", "rust"), "src/lib.rs", "testdata/auth_probe.rs", place)
}
