package architecture

import (
	"go/ast"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A safeguard says how an optional part of the storage contract reaches a plugin, or what the server says instead.
// Each of its files must use the given name.
type safeguard map[string]string

// crosses is a part that both runtimes and the plugin's side carry under a name.
func crosses(name string) safeguard {
	return safeguard{"plugins/process/*.go": name, "wasm/*.go": name, "sdk/internal/pluginstore/*.go": name}
}

// told is a part whose lack the server logs.
func told(lack string) safeguard {
	return safeguard{"plugins/streams/store/safeguards.go": "append(all, " + lack}
}

// inRuntimes is a part that both runtimes provide themselves.
func inRuntimes(name string) safeguard {
	return safeguard{"plugins/process/*.go": name, "wasm/*.go": name}
}

var safeguards = map[string]safeguard{
	// Fields of the contract that frames do not encode.
	"Opening.Gauge":      crosses("frame.Gauge"),
	"Opening.BatchBytes": crosses("BatchBytes"),
	"Opening.Remote":     told("lacksRemote"),
	"Space.Limit":        crosses("Limit"),
	"Space.Backlog":      crosses("Backlog"),
	"Space.MaxWaste":     crosses("MaxWaste"),
	"Batch.Lend":         {}, // it only saves a wake-up
	"Query.TimesOnly":    {}, // it only saves reading checksums
	"Opening.ReadAhead":  {}, // it only saves time, and a process always gets it

	// Values in contexts.
	"sdk/storage/readonly.contextKey": crosses("readonly.Request"),
	"sdk/storage/readonly.probeKey":   {}, // it only saves time
	"sdk/storage/claim.contextKey":    crosses("Claim"),
	"sdk/storage/flush.contextKey":    told("lacksFlush"),
	"sdk/storage.spaceKey":            crosses("StoreContext"),
	"sdk/storage.existingKey":         crosses("Existing"),
	"sdk/storage.uncachedKey":         inRuntimes("frame.ReadContext"),
	"sdk/storage.downloadHookKey":     told("lacksRemote"),

	// Interfaces that are detected by assertion.
	"plugins/streams/store.credentialReloader":   crosses("frame.PrepareCredentials"),
	"plugins/streams/store.shutdownAnnouncer":    crosses("frame.AnnounceShutdown"),
	"plugins/streams/store.backgroundWriter":     told("lacksRemote"), // without it, the next write finds out
	"plugins/streams/store.silenceReporter":      {"plugins/streams/store/reach.go": "func (p *prober) Silence("},
	"plugins/streams/store.storeAdopter":         inRuntimes(") Adopt("),
	"plugins/streams/store.pluginStore":          inRuntimes(") Features("),
	"plugins/streams/store.supervised":           {"plugins/process/*.go": ") AwaitHealthy("}, // a module is never down
	"plugins/streams/store.wrapped":              told("lacksSetAside"),
	"cmd/commands/internal/stopped.wrapper":      told("lacksSetAside"),
	"plugins/streams/engine.logUploads":          told("lacksRemote"),
	"plugins/streams/engine.copyingFrontend":     {}, // not of a store
	"plugins/streams/engine.downloadingFrontend": {}, // not of a store
	"plugins/streams/engine.durableFrontend":     {}, // not of a store
	"plugins/streams/engine.contestedFrontend":   {}, // not of a store
	"plugins/streams/engine.updatedFrontend":     {}, // not of a store
	"plugins/streams/engine.movingFrontend":      {}, // not of a store
	"plugins/streams/engine.reserveFrontend":     {}, // not of a store
	"plugins/streams/engine.replicatedFrontend":  {}, // not of a store
	"plugins/streams/engine.sealingStores":       {}, // of the store layer, which is above every runtime
	"plugins/streams/engine.reopeningStore":      {}, // of the store layer, which is above every runtime
	"plugins/streams/engine.outageHandler":       {}, // not of a store

	// Checks of a driver's name. The manifest carries it, so they hold for that driver in any runtime. The entry says
	// what other drivers get.
	"plugins/streams/store/missing.go":          told("lacksSetAside"),
	"plugins/streams/store/rebuild.go":          told("lacksSetAside"),
	"plugins/streams/store/safeguards.go":       told("lacksReserve"),
	"cmd/commands/internal/stopped/files.go":    told("lacksSetAside"),
	"plugins/migration/changeover.go":           told("lacksReserve"), // only the gauge stops an import that is too large
	"plugins/streams/store/advice_relocate.go":  {},                   // the advice asks for another location, and suggests none
	"plugins/streams/store/misplaced.go":        {},                   // other drivers resolve their own paths
	"plugins/streams/store/implicit.go":         {},                   // the implicit store is always a file store
	"cmd/commands/internal/stopped/metadata.go": {},                   // as is the store of the cluster's metadata
}

var (
	// storeUsers are the packages that can hold a driver's store.
	storeUsers = regexp.MustCompile(
		`^(plugins/(streams(/store|/engine)?|migration)|cmd/commands/internal/(stopped|doctor))$`)
	nameCheck = regexp.MustCompile(`(Name|driver) [=!]= ("(file|sqlite|postgres|mysql|tiered)"|(file|sqlite)Driver)` +
		`|pathOptions\[`)
)

func TestOptionalPartsOfStoresCrossThePluginBoundaryOrAreReported(t *testing.T) {
	var found []string
	for _, p := range packages(t) {
		switch {
		case within(p.path(), "sdk/storage"):
			found = append(found, unencodedParts(t, p)...)
		case storeUsers.MatchString(p.path()):
			found = append(found, assertedInterfaces(t, p)...)
			for _, name := range p.GoFiles {
				if path := p.path() + "/" + name; nameCheck.MatchString(sourcesOf(t, path)) {
					found = append(found, path)
				}
			}
		}
	}
	for _, part := range found {
		if safeguards[part] == nil {
			t.Errorf("%s: carry it to processes and WASM modules, or report its lack; then list it here", part)
		}
	}
	for part, files := range safeguards {
		if !slices.Contains(found, part) {
			t.Errorf("%s is listed, but does not exist", part)
		}
		for pattern, name := range files {
			if !strings.Contains(sourcesOf(t, pattern), name) {
				t.Errorf("%s: %s does not use %s", part, pattern, name)
			}
		}
	}
}

// sourcesOf returns the text of the files that match a pattern, tests aside.
func sourcesOf(t *testing.T, pattern string) string {
	paths, _ := filepath.Glob(filepath.Join(root(t), pattern))
	var all strings.Builder
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(path, "_test.go") {
			all.Write(text)
		}
	}
	return all.String()
}

func eachNode[N ast.Node](t *testing.T, p listedPackage, visit func(N)) {
	for _, path := range p.written(t) {
		for node := range ast.Preorder(parse(t, path)) {
			if n, ok := node.(N); ok {
				visit(n)
			}
		}
	}
}

// unencodedParts lists the context keys of the contract, and the fields that its frames leave out.
func unencodedParts(t *testing.T, p listedPackage) (parts []string) {
	eachNode(t, p, func(call *ast.CallExpr) {
		if types.ExprString(call.Fun) == "context.WithValue" {
			key, _, _ := strings.Cut(types.ExprString(call.Args[1]), "{")
			parts = append(parts, p.path()+"."+key)
		}
	})
	codec := sourcesOf(t, "sdk/proto/frame/store.go")
	eachNode(t, p, func(spec *ast.TypeSpec) {
		name := spec.Name.Name
		if !slices.Contains([]string{"Opening", "Space", "Batch", "Op", "Query", "Damage", "CheckSlice"}, name) {
			return
		}
		_, encoder, _ := strings.Cut(codec, "*storage."+name+") {")
		encoder, _, _ = strings.Cut(encoder, "\n}")
		for _, field := range spec.Type.(*ast.StructType).Fields.List {
			for _, member := range field.Names {
				if !strings.Contains(encoder, "."+member.Name) {
					parts = append(parts, name+"."+member.Name)
				}
			}
		}
	})
	return parts
}

// assertedInterfaces lists the package's own interfaces that it detects by assertion or in a type switch.
func assertedInterfaces(t *testing.T, p listedPackage) (parts []string) {
	var asserted []ast.Expr
	eachNode(t, p, func(n *ast.TypeAssertExpr) { asserted = append(asserted, n.Type) })
	eachNode(t, p, func(n *ast.CaseClause) { asserted = append(asserted, n.List...) })
	eachNode(t, p, func(spec *ast.TypeSpec) {
		_, isInterface := spec.Type.(*ast.InterfaceType)
		names := func(e ast.Expr) bool { return e != nil && types.ExprString(e) == spec.Name.Name }
		if isInterface && slices.ContainsFunc(asserted, names) {
			parts = append(parts, p.path()+"."+spec.Name.Name)
		}
	})
	return parts
}
