package architecture

import (
	"slices"
	"strings"
	"testing"
)

// An importRule says what the packages below a folder may import of ours. What is not listed they may not.
type importRule struct {
	folder string
	ours   []string
	// standard is set where, of what is not ours, only the standard library may be imported.
	standard bool
}

// nodePackage assembles a server.
const nodePackage = "server/node"

// moduleTestPackage runs whole servers for the tests of modules. Unlike the rest of plugins/, it is above cmd.
const moduleTestPackage = "plugins/module/moduletest"

// nodeUsers are the folders that may import it. No module does.
var nodeUsers = []string{"server", "cmd", "test"}

var transformDriverImports = []string{"sdk", "internal/base", "plugins/transforms/expression", "core/delivery/marker"}

// importRules go from the particular to the general: a package obeys the first rule whose folder contains it. A folder
// may always import itself. TestArrows checks the order within folders.
var importRules = []importRule{
	{folder: "sdk/plugin", ours: []string{"sdk"}},
	{folder: "sdk/proto", ours: []string{"sdk"}},
	{folder: "sdk/conformance", ours: []string{"sdk"}},
	{folder: "sdk/textfile"},
	{folder: "sdk", standard: true},
	{folder: "internal/base/machine", ours: []string{"internal/base"}},
	{folder: "internal/base/namedsignal"},
	{folder: "internal/base/algorithm"},
	{folder: "internal/base/jwtread"},
	{folder: "internal/base/nonce"},
	{folder: "internal/base/password", ours: []string{"internal/base"}},
	{folder: "internal/base/clientfiles", ours: []string{"sdk", "internal/base"}},
	{folder: "internal/base/certnames", ours: []string{"sdk"}, standard: true},
	{folder: "internal/base/mysqldsn"},
	{folder: "internal/base/pgdsn"},
	{folder: "internal/base/statelock"},
	{folder: "internal/base", standard: true},
	{folder: "wasm/fuel", standard: true},
	{folder: "wasm", ours: []string{"sdk", "internal/base"}},
	{folder: "storage-drivers", ours: []string{"sdk", "internal/base"}},
	{folder: "auth-drivers", ours: []string{"sdk", "internal/base"}},
	{folder: "core", ours: []string{"sdk", "internal/base"}},
	{folder: moduleTestPackage, ours: []string{"cmd/program", "core", "plugins/module"}},
	{folder: "plugins/console/internal/pages", standard: true},
	{folder: "plugins/deployments", ours: []string{"plugins", "core", "wasm/script/bundle", "sdk", "internal/base"}},
	{folder: "plugins", ours: []string{"core", "sdk", "internal/base"}},
	{folder: nodePackage, ours: []string{"plugins", "core", "auth-drivers/jwt", "sdk", "internal/base"}},
	{folder: "server", ours: []string{
		"plugins", "core", "auth-drivers", "storage-drivers", "wasm", "sdk", "internal/base",
	}},
	{folder: "cmd", ours: []string{""}},
	{folder: "examples", ours: []string{
		"cmd", "server", "core", "plugins", "sdk", "auth-drivers", "storage-drivers", "wasm",
	}},
	{folder: "deploy", ours: []string{"internal/base/buildinfo"}, standard: true},
	{folder: "test", ours: []string{""}},
}

// within reports whether path is folder or lies below it. Everything lies below the folder "".
func within(path, folder string) bool {
	return folder == "" || path == folder || strings.HasPrefix(path, folder+"/")
}

// ruleFor returns the rule for a package, and false for a folder that no rule knows.
func ruleFor(path string) (importRule, bool) {
	if folder, ok := driverFolderOf(path); ok && within(folder, transformDrivers) {
		return importRule{folder: folder, ours: transformDriverImports}, true
	}
	i := slices.IndexFunc(importRules, func(r importRule) bool { return within(path, r.folder) })
	if i < 0 {
		return importRule{}, false
	}
	return importRules[i], true
}

// violation says what is wrong with a package importing another, or "".
func violation(rule importRule, importing, imported string) string {
	if imported == "C" {
		return "uses cgo"
	}
	inner, ours := strings.CutPrefix(imported, module+"/")
	switch {
	case strings.Contains(imported, "nats-server"):
		return "imports nats-server"
	case !ours && rule.standard && strings.Contains(strings.SplitN(imported, "/", 2)[0], "."):
		return "imports " + imported + ", which is not of the standard library"
	case !ours:
		return ""
	case strings.HasPrefix(inner, "test/") && !within(importing, "test"):
		return "imports " + inner + " outside of a test"
	case inner == nodePackage && !slices.Contains(nodeUsers, rule.folder):
		return "imports " + inner
	case within(inner, rule.folder):
		return ""
	case !slices.ContainsFunc(rule.ours, func(folder string) bool { return within(inner, folder) }):
		return "imports " + inner
	}
	return ""
}

func TestImports(t *testing.T) {
	for _, p := range packages(t) {
		rule, known := ruleFor(p.path())
		if !known {
			t.Errorf("%s: no import rule knows this folder", p.path())
			continue
		}
		for _, imported := range p.Imports {
			if fault := violation(rule, p.path(), imported); fault != "" {
				t.Errorf("%s %s", p.path(), fault)
			}
		}
		for _, imported := range append(p.TestImports, p.XTestImports...) {
			if strings.Contains(imported, "nats-server") {
				t.Errorf("the tests of %s import nats-server", p.path())
			}
		}
	}
}

// A program that passes its own driver list to daemon.Main must not pay for the built-in stores and runtimes.
func TestDaemonLinksNoStoreOrRuntime(t *testing.T) {
	linked := graphOf(packages(t)).linkedBy("cmd/daemon")
	for _, pkg := range linked {
		if within(pkg, "storage-drivers") || isRuntime(pkg) {
			t.Errorf("cmd/daemon depends on %s", pkg)
		}
	}
	if !slices.Contains(linked, nodePackage) {
		t.Errorf("the search missed %s", nodePackage)
	}
}

// isRuntime reports whether a package runs plugins. The bundle of a script is only a format.
func isRuntime(pkg string) bool {
	return within(pkg, "plugins/process") || within(pkg, "wasm") && pkg != "wasm/script/bundle"
}

// pluginOf returns the name of the plugin whose folder a package lies in.
func pluginOf(path string) (string, bool) {
	parts := strings.SplitN(path, "/", 3)
	if len(parts) < 2 || parts[0] != "plugins" {
		return "", false
	}
	return parts[1], true
}

// The rules themselves: each kind of import that must be noticed is.
func TestViolation(t *testing.T) {
	for _, test := range []struct {
		importing, imported string
		allowed             bool
	}{
		{"core/broker", module + "/sdk/auth", true},
		{"core/broker", module + "/core/subject", true},
		{"core/broker", module + "/auth-drivers/nkey", false},
		{"core/broker", module + "/plugins/host", false},
		{"core/broker", module + "/test/kit/server", false},
		{"core/broker", "golang.org/x/sys/unix", true},
		{"sdk/auth", "context", true},
		{"sdk/auth", "golang.org/x/crypto/bcrypt", false},
		{"sdk/auth", module + "/sdk/option", true},
		{"sdk/auth", module + "/core/subject", false},
		{"sdk/conformance", "pgregory.net/rapid", true},
		{"sdk/conformance", module + "/sdk/auth", true},
		{"auth-drivers/nkey", module + "/sdk/auth", true},
		{"auth-drivers/nkey", module + "/core/broker", false},
		{"plugins/transforms/new", module + "/sdk/transform", true},
		{"plugins/transforms/new", module + "/plugins/transforms/new/internal/part", true},
		{"plugins/transforms/new", module + "/plugins/transforms/rule", false},
		{"plugins/transforms/new/internal/part", module + "/core/broker", false},
		{"wasm/fuel", "bytes", true},
		{"wasm/fuel", "github.com/tetratelabs/wazero", false},
		{"wasm/fuel", module + "/sdk/transform", false},
		{"wasm", "github.com/tetratelabs/wazero", true},
		{"wasm", module + "/plugins/host", false},
		{"plugins/host", module + "/core/broker", true},
		{"plugins/host", module + "/auth-drivers/nkey", false},
		{"cmd/trellis", module + "/auth-drivers/nkey", true},
		{"cmd/trellis", "github.com/nats-io/nats-server/v2/server", false},
		{"test/compat/interop", module + "/test/kit/server", true},
		{"core/broker", "C", false},
		{"server", module + "/server/node", true},
		{"storage-drivers/file", module + "/server/node", false},
		{"server/node", module + "/storage-drivers/file", false},
		{"storage-drivers/file", module + "/internal/base/fsync", true},
		{"storage-drivers/file", module + "/core/netio/buffer", false},
		{"core/session", module + "/plugins/host/observe", false},
		{"plugins/mqtt", module + "/server/node", false},
		{"internal/base/header", module + "/core/subject", false},
	} {
		rule, known := ruleFor(test.importing)
		if !known {
			t.Errorf("%s: no rule", test.importing)
			continue
		}
		if fault := violation(rule, test.importing, test.imported); (fault == "") != test.allowed {
			t.Errorf("%s imports %s: allowed %v, want %v (%s)", test.importing, test.imported, fault == "", test.allowed, fault)
		}
	}
}
