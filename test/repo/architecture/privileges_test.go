package architecture

import (
	"go/ast"
	"go/token"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	transformDrivers = "plugins/transforms"
	scriptDriver     = "wasm/script"
)

// driverKinds have a subfolder for each built-in driver, or family of drivers. Those get what an outside driver gets,
// through sdk.
var driverKinds = []string{"storage-drivers", "auth-drivers", transformDrivers}

// transformLibraries lie beside the transform drivers, but are none.
var transformLibraries = []string{transformDrivers + "/expression", transformDrivers + "/transformcheck"}

// driverLibraries are internal packages that an outside driver could copy: the server passes nothing through them.
var driverLibraries = []string{
	"internal/base/armor", "internal/base/fastpath", "internal/base/fsync", "internal/base/header",
	"internal/base/mistake", "internal/base/pattern", "internal/base/redact",
	"internal/base/varint",
	"internal/base/abspath",
	"internal/base/accounthash",
	"internal/base/accountname",
	"internal/base/algorithm",
	"internal/base/jwtread",
	"internal/base/nonce",
	"internal/base/issuetime",
	"internal/base/certnames",
	"internal/base/descriptors",
	"internal/base/diskspace",
	"internal/base/printable",
	"internal/base/rangeset",
	"internal/base/mysqldsn",
	"internal/base/pgdsn",
}

// driverPrivileges are the internal packages through which the server and a built-in driver share something, and why
// that is not in sdk. Add none: offer it in sdk instead.
var driverPrivileges = map[string]string{
	"internal/base/budget":    "compilers charge a tenant as they allocate, which needs much of the budget's API",
	"internal/base/hostnet":   "only tests replace the network",
	"internal/base/outage":    "the plugin protocol cannot carry a backend's request to pause",
	"internal/base/pagecache": "its eviction is tied to the engine's index; another driver sizes a cache by an option",
	"internal/base/password":  "all password hashes of the process share one queue",
	"internal/base/storedir":  "it names files and logs in the formats of the file and tiered drivers",
	"internal/base/wait":      "a library, but for the deadline of the queue of password hashes",
	"core/delivery/marker":    "rules and scripts declare every part, and report late whether they read the payload",
}

// driverNameChecks are the files outside the drivers that treat a built-in driver specially, and why.
var driverNameChecks = map[string]string{
	"plugins/migration/changeover.go":         "it reads the directory from the settings of the file and SQLite drivers",
	"plugins/streams/store/plan_streaming.go": "the options of NATS Streaming name SQL dialects",
	"plugins/streams/store/safeguards.go":     "plugins of earlier releases announce no features",
	"plugins/transforms/marker.go":            "see core/delivery/marker",
	"plugins/transforms/stage.go":             "a rule edits single header fields",
}

// driverFolderOf returns the subfolder of a kind of driver in which a package lies.
func driverFolderOf(pkg string) (folder string, found bool) {
	for _, kind := range driverKinds {
		if rest, below := strings.CutPrefix(pkg, kind+"/"); below {
			name, _, _ := strings.Cut(rest, "/")
			folder = kind + "/" + name
			return folder, !slices.Contains(transformLibraries, folder)
		}
	}
	return "", false
}

func isDriver(pkg string) bool {
	_, found := driverFolderOf(pkg)
	return found || within(pkg, scriptDriver)
}

func TestBuiltInDriversGetNoNewPrivilege(t *testing.T) {
	t.Parallel()
	unused := maps.Clone(driverPrivileges)
	for pkg, imports := range graphOf(packages(t)) {
		for _, imported := range imports {
			if !isDriver(pkg) || !within(imported, "internal") && !within(imported, "core") {
				continue
			}
			delete(unused, imported)
			if driverPrivileges[imported] == "" && !slices.Contains(driverLibraries, imported) {
				t.Errorf("%s imports %s: offer it in sdk, or list it in driverLibraries", pkg, imported)
			}
		}
	}
	for pkg := range unused {
		t.Errorf("no driver imports %s: remove it from driverPrivileges", pkg)
	}
}

func TestDriverLibrariesHaveNoContextKeys(t *testing.T) {
	t.Parallel()
	for _, p := range packages(t) {
		if !slices.Contains(driverLibraries, p.path()) {
			continue
		}
		for _, path := range p.written(t) {
			for node := range ast.Preorder(parse(t, path)) {
				if s, ok := node.(*ast.SelectorExpr); ok && s.Sel.Name == "WithValue" {
					t.Errorf("%s: passes a value in a context that an outside driver cannot read", path)
				}
			}
		}
	}
}

func TestServerChecksNoFurtherDriverNames(t *testing.T) {
	t.Parallel()
	for _, p := range packages(t) {
		pkg := p.path()
		if isDriver(pkg) || !within(pkg, "plugins") && !within(pkg, nodePackage) && !within(pkg, "core") {
			continue
		}
		if within(pkg, "core/config") || strings.HasPrefix(pkg, "plugins/migration/") {
			continue // they read the options and formats of nats-server and NATS Streaming
		}
		for _, path := range p.written(t) {
			file := pkg + "/" + strings.TrimLeft(strings.TrimPrefix(path, p.Dir), `/\`)
			for node := range ast.Preorder(parse(t, path)) {
				if name := comparedDriverName(node); name != "" && driverNameChecks[file] == "" {
					t.Errorf("%s: treats the driver %q specially; use a capability", file, name)
				}
			}
		}
	}
}

// comparedDriverName returns the literal in a comparison such as d.Describe().Name == "file", or "".
func comparedDriverName(node ast.Node) string {
	comparison, ok := node.(*ast.BinaryExpr)
	if !ok || comparison.Op != token.EQL && comparison.Op != token.NEQ {
		return ""
	}
	literal, ok := comparison.Y.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return ""
	}
	for part := range ast.Preorder(comparison.X) {
		id, ok := part.(*ast.Ident)
		if ok && slices.Contains([]string{"driver", "Driver", "Describe", "description"}, id.Name) {
			name, _ := strconv.Unquote(literal.Value) // the parser has checked it
			return name
		}
	}
	return ""
}
