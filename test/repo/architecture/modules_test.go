package architecture

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// documentedModules returns what each module needs, from the table on the first screen of the architecture page.
func documentedModules(t *testing.T) map[string][]string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(root(t), "docs", "design", "architecture.md"))
	if err != nil {
		t.Fatal(err)
	}
	top, _, _ := strings.Cut(string(page), "```")
	modules := make(map[string][]string)
	for _, row := range regexp.MustCompile("(?m)^\\| `(\\w+)` \\|.*\\|(.*)\\|$").FindAllStringSubmatch(top, -1) {
		modules[row[1]] = regexp.MustCompile(`\w+`).FindAllString(row[2], -1)
	}
	if len(modules) == 0 {
		t.Fatal("docs/design/architecture.md lists no modules")
	}
	return modules
}

// sharedParts are the packages in the folders of modules that others may link without the module. They hold its
// requests, its reports or its stored formats.
var sharedParts = []string{
	"plugins/deployments/api", "plugins/deployments/client", "plugins/deployments/rollout",
	"plugins/jetstream/api",
	"plugins/migration/importstate", "plugins/migration/natsstore", "plugins/migration/stan",
	"plugins/migration/stanstore", "plugins/migration/transfer",
	"plugins/mqtt/streamname", "plugins/mqtt/topic",
	"plugins/streaming/importer", "plugins/streaming/internal/registry", "plugins/streaming/limits",
	"plugins/streaming/monitoring", "plugins/streaming/store",
	"plugins/streams/replication/report",
}

// linkedModules returns the modules of which a package links any part but the shared ones.
func (g importGraph) linkedModules(pkg string, modules map[string][]string) []string {
	linked := make(map[string]bool)
	for _, path := range g.linkedBy(pkg) {
		name, _ := pluginOf(path)
		shared := slices.ContainsFunc(sharedParts, func(part string) bool { return within(path, part) })
		if _, isModule := modules[name]; isModule && !shared {
			linked[name] = true
		}
	}
	return slices.Sorted(maps.Keys(linked))
}

func TestCoreLinksNoModule(t *testing.T) {
	t.Parallel()
	graph, modules := graphOf(packages(t)), documentedModules(t)
	foreign := []string{
		"plugins/deployments", "plugins/migration", "plugins/transforms/expression", "wasm/script", "storage-drivers",
	}
	for _, pkg := range []string{nodePackage, "plugins/monitor", "cmd/program", "cmd/trellis-core"} {
		if linked := graph.linkedModules(pkg, modules); len(linked) > 0 || graph[pkg] == nil {
			t.Errorf("%s is missing, or links the modules %q", pkg, linked)
		}
		for _, path := range graph.linkedBy(pkg) {
			if slices.ContainsFunc(foreign, func(folder string) bool { return within(path, folder) }) {
				t.Errorf("%s links %s", pkg, path)
			}
		}
	}
}

// The README's first command waits for everything that this example links to compile.
func TestPipelineExampleLinksOnlyWhatItUses(t *testing.T) {
	t.Parallel()
	const example = "examples/pipeline"
	graph := graphOf(packages(t))
	linked := graph.linkedModules(example, documentedModules(t))
	if want := []string{"jetstream", "streams"}; !slices.Equal(linked, want) {
		t.Errorf("it links the modules %q, want %q", linked, want)
	}
	unused := []string{
		"server/standard", "plugins/process", "wasm/script", "auth-drivers/ldap", "auth-drivers/oidc", "storage-drivers/tiered",
		"storage-drivers/sql/mysql", "storage-drivers/sql/postgres",
	}
	for _, path := range graph.linkedBy(example) {
		if slices.ContainsFunc(unused, func(folder string) bool { return within(path, folder) }) {
			t.Errorf("it links %s", path)
		}
	}
}

func TestModuleLinksOnlyThoseThatItNeeds(t *testing.T) {
	t.Parallel()
	graph, modules := graphOf(packages(t)), documentedModules(t)
	for name, needs := range modules {
		for _, linked := range graph.linkedModules("plugins/"+name, modules) {
			if linked != name && !slices.Contains(needs, linked) {
				t.Errorf("module %s links module %s", name, linked)
			}
		}
	}
}

// These modules prove that the public contract is enough for real features.
func TestModulesOnThePublicContractImportOnlyPromisedPackages(t *testing.T) {
	t.Parallel()
	graph := graphOf(packages(t))
	page, err := os.ReadFile(filepath.Join(root(t), "docs", "guides", "daemon", "embedding.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, promised, _ := strings.Cut(string(page), "## Compatibility")
	for _, pkg := range []string{"plugins/declare", "plugins/httpapi", "plugins/webhooks"} {
		if !slices.Contains(graph[pkg], "plugins/module") {
			t.Fatalf("%s imports %q", pkg, graph[pkg])
		}
		for _, imported := range graph[pkg] {
			if !within(imported, "sdk") && !strings.Contains(promised, "`"+imported+"`") {
				t.Errorf("%s imports %s", pkg, imported)
			}
		}
	}
}

func TestFullProgramListsTheDocumentedModules(t *testing.T) {
	t.Parallel()
	graph, want := graphOf(packages(t)), slices.Sorted(maps.Keys(documentedModules(t)))
	for _, pkg := range []string{"cmd/trellis", "server/standard"} {
		var listed []string
		for _, path := range graph[pkg] {
			if name, found := pluginOf(path); found && name != "module" && name != "host" {
				listed = append(listed, name)
			}
		}
		if !slices.Equal(listed, want) {
			t.Errorf("%s lists %q, and the architecture page %q", pkg, listed, want)
		}
	}
}
