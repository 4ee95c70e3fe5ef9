package architecture

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
	"testing"
)

const deliveryPackage = "core/delivery"

// mayUseDelivery reports whether a package belongs to the core itself. All others ask core/broker/contract.
func mayUseDelivery(pkg string) bool { return within(pkg, "core") }

func TestOnlyTheCoreImportsDelivery(t *testing.T) {
	t.Parallel()
	importers := 0
	for _, p := range packages(t) {
		if !slices.Contains(slices.Concat(p.Imports, p.TestImports, p.XTestImports), module+"/"+deliveryPackage) {
			continue
		}
		importers++
		if !mayUseDelivery(p.path()) {
			t.Errorf("%s imports %s: name what it needs in core/broker/contract", p.path(), deliveryPackage)
		}
	}
	if importers == 0 {
		t.Errorf("the search found no importer of %s", deliveryPackage)
	}
}

func TestPackagesBelowDeliveryDoNotImportIt(t *testing.T) {
	t.Parallel()
	graph := graphOf(packages(t))
	for pkg := range graph {
		if strings.HasPrefix(pkg, deliveryPackage+"/") && slices.Contains(graph.linkedBy(pkg), deliveryPackage) {
			t.Errorf("%s depends on %s", pkg, deliveryPackage)
		}
	}
}

// A chain of calls reaches the dispatcher without an import. The node needs it to start routes and gateways.
func TestModulesDoNotReachForTheDispatcher(t *testing.T) {
	t.Parallel()
	isDispatcher := func(node ast.Node) bool {
		call, ok := node.(*ast.CallExpr)
		return ok && strings.HasSuffix(types.ExprString(call.Fun), ".Dispatcher")
	}
	for _, p := range packages(t) {
		if mayUseDelivery(p.path()) || p.path() == nodePackage {
			continue
		}
		for _, path := range p.written(t) {
			if countNodes(parse(t, path), isDispatcher) > 0 {
				t.Errorf("%s calls Dispatcher: name what it needs in core/broker/contract", path)
			}
		}
	}
}
