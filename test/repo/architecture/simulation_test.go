package architecture

import (
	"go/ast"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/transform"
)

// The simulation needs a build tag and links a whole server, so this test reads its source.
const simulationFolder = "test/system/simulation"

const (
	needsWASM      = "only WASM modules and scripts have it, and compiling one at each start costs more than a run"
	needsOperator  = "it needs operator mode or account templates, and the simulation has configured accounts"
	needsStreaming = "NATS Streaming has its own stores and its own Raft group, for which the ledger has no rules"
	needsMember    = "it serves a member of a JetStream cluster that has no JetStream; test/system/mqtt has one"
	needsBrowser   = "the console shows what the monitoring endpoints answer, and carries no message of a client"
)

// notSimulated has the parts of the product that the simulation leaves out, each with the reason.
var notSimulated = map[string]string{
	"module console":   needsBrowser,
	"module migration": "it takes over from a nats-server, which cannot run on virtual time",
	"module streaming": needsStreaming,

	"grant clock":   needsWASM,
	"grant files":   needsWASM,
	"grant log":     needsWASM,
	"grant metrics": needsWASM,
	"grant random":  needsWASM,
	"grant state":   needsWASM,

	"kind KindGateway": "a run has one cluster, or a hub and a leaf cluster; test/system/mesh has gateways",
	"kind forBacklog":  "it needs a transform that a tenant has deployed",

	"source core/broker/broker.go":                            "it reports the latency of exported services",
	"source core/delivery/backlog_worker.go":                  "it needs a transform that a tenant has deployed",
	"source plugins/host/hostservice/cluster.go":              "only ratelimit uses it, and its messages may be lost",
	"source server/node/account_peers.go":                     needsOperator,
	"source plugins/host/streamlist/publisher.go":             needsMember,
	"source plugins/host/streamlist/subscriber.go":            needsMember,
	"source plugins/accounts/claims.go":                       needsOperator,
	"source plugins/console/host.go":                          needsBrowser,
	"source server/node/system.go":                            "it only reports the traces of a console",
	"source plugins/declare/purge.go":                         needsOperator,
	"source plugins/transforms/purge.go":                      needsWASM,
	"source plugins/jetstream/internal/schedule/foreign.go":   "no transform renames a scheduled message",
	"source plugins/streaming/internal/natsconn/inprocess.go": needsStreaming,
}

// A feature's own tests have only that feature's faults. In the simulation it meets all others.
func TestEveryPartIsSimulatedOrExcused(t *testing.T) {
	t.Parallel()
	parts := slices.Concat(
		named("module", builtInModules(t)),
		named("hook", transform.HookNames()),
		named("grant", grantNames(t)),
		named("kind", sourceKinds(t)),
		named("source", sourceFiles(t)),
	)
	covered := simulatedParts(t)
	for _, part := range parts {
		isCovered, isExcused := slices.Contains(covered, part), notSimulated[part] != ""
		switch {
		case isCovered && isExcused:
			t.Errorf("%q is simulated, so remove it from notSimulated", part)
		case !isCovered && !isExcused:
			t.Errorf("%q is not simulated. Give a feature in %s clients and checks for it, and list it in that "+
				"feature's covers. Or add it to notSimulated, with the reason.", part, simulationFolder)
		}
	}
	for _, part := range slices.Concat(covered, slices.Sorted(maps.Keys(notSimulated))) {
		if !slices.Contains(parts, part) {
			t.Errorf("%q is listed as simulated or excused, but the product has no such part", part)
		}
	}
}

func named(class string, names []string) (parts []string) {
	for _, name := range names {
		parts = append(parts, class+" "+name)
	}
	return parts
}

// nodesOf returns the nodes of one type in a tree.
func nodesOf[T ast.Node](tree ast.Node) (nodes []T) {
	for node := range ast.Preorder(tree) {
		if found, ok := node.(T); ok {
			nodes = append(nodes, found)
		}
	}
	return nodes
}

// qualifiedName returns both names of an expression such as option.Switch, and only the second for a plain name.
func qualifiedName(e ast.Expr) (qualifier, name string) {
	switch e := e.(type) {
	case *ast.Ident:
		return "", e.Name
	case *ast.SelectorExpr:
		_, qualifier = qualifiedName(e.X)
		return qualifier, e.Sel.Name
	}
	return "", ""
}

func stringsIn(tree ast.Node) (texts []string) {
	for _, literal := range nodesOf[*ast.BasicLit](tree) {
		if text, err := strconv.Unquote(literal.Value); err == nil {
			texts = append(texts, text)
		}
	}
	return texts
}

func treesIn(t *testing.T, pattern string) (trees []*ast.File) {
	paths, err := filepath.Glob(filepath.Join(root(t), pattern))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	for _, path := range paths {
		trees = append(trees, parse(t, path))
	}
	return trees
}

// simulatedParts returns the entries of all fields named covers in the simulation's variables. Those register its
// features and its kinds of run.
func simulatedParts(t *testing.T) (parts []string) {
	for _, file := range treesIn(t, simulationFolder+"/*_test.go") {
		for _, declaration := range file.Decls {
			if variables, ok := declaration.(*ast.GenDecl); ok && variables.Tok == token.VAR {
				parts = append(parts, coveredIn(variables)...)
			}
		}
	}
	return parts
}

func coveredIn(tree ast.Node) (parts []string) {
	for _, field := range nodesOf[*ast.KeyValueExpr](tree) {
		if _, name := qualifiedName(field.Key); name == "covers" {
			parts = append(parts, stringsIn(field.Value)...)
		}
	}
	return parts
}

// builtInModules returns the packages whose function Module the program's list calls.
func builtInModules(t *testing.T) (names []string) {
	for _, file := range treesIn(t, "server/standard/*.go") {
		for _, call := range nodesOf[*ast.CallExpr](file) {
			if pkg, function := qualifiedName(call.Fun); function == "Module" {
				names = append(names, pkg)
			}
		}
	}
	return names
}

// grantNames returns the options of the block grants: the host services, and the further grants of the WASM runtime.
func grantNames(t *testing.T) (names []string) {
	for _, file := range slices.Concat(treesIn(t, "core/config/grants.go"), treesIn(t, "wasm/grants.go")) {
		for _, call := range nodesOf[*ast.CallExpr](file) {
			if pkg, _ := qualifiedName(call.Fun); pkg != "option" || len(call.Args) == 0 {
				continue
			}
			if literal, ok := call.Args[0].(*ast.BasicLit); ok {
				names = append(names, stringsIn(literal)...)
			}
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "grants" })
}

// sourceKinds returns the constants by which package delivery tells its sources apart.
func sourceKinds(t *testing.T) (names []string) {
	for _, file := range treesIn(t, "core/delivery/*.go") {
		for _, block := range nodesOf[*ast.GenDecl](file) {
			if block.Tok != token.CONST {
				continue
			}
			constants := nodesOf[*ast.ValueSpec](block)
			if _, kind := qualifiedName(constants[0].Type); kind != "Kind" && kind != "sendsFor" {
				continue
			}
			for _, constant := range constants {
				names = append(names, constant.Names[0].Name)
			}
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "NumKinds" })
}

// sourceFiles returns the files that describe a source, or a service, which has one. Two services may differ as much as
// two kinds: in what they wait for, and in where they send.
func sourceFiles(t *testing.T) (paths []string) {
	describesSource := func(literal *ast.CompositeLit) bool {
		_, name := qualifiedName(literal.Type)
		return name == "SourceConfig" || name == "ServiceOptions"
	}
	for _, p := range packages(t) {
		if top, _, _ := strings.Cut(p.path(), "/"); top == "test" || top == "examples" || top == "bench" {
			continue
		}
		for _, path := range p.files() {
			if slices.ContainsFunc(nodesOf[*ast.CompositeLit](parse(t, path)), describesSource) {
				paths = append(paths, p.path()+"/"+filepath.Base(path))
			}
		}
	}
	return paths
}
