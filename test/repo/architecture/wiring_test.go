package architecture

import (
	"go/ast"
	"path/filepath"
	"testing"
)

// Built-in modules reach the server through these types, and outside modules cannot. Extend plugins/module instead.
func TestPrivateContractsOfModulesDoNotGrow(t *testing.T) {
	t.Parallel()
	for _, contract := range []struct {
		file, name string
		members    int
	}{
		{"plugins/module/wiring/control.go", "Control", 17},
		{"plugins/monitor/monitor.go", "Source", 31},
	} {
		got := countMembers(parse(t, filepath.Join(root(t), contract.file)), contract.name)
		if got != contract.members {
			t.Errorf("%s in %s has %d members, not %d; the number may only fall",
				contract.name, contract.file, got, contract.members)
		}
	}
}

func countMembers(file *ast.File, name string) int {
	for node := range ast.Preorder(file) {
		spec, ok := node.(*ast.TypeSpec)
		if !ok || spec.Name.Name != name {
			continue
		}
		switch t := spec.Type.(type) {
		case *ast.StructType:
			return t.Fields.NumFields()
		case *ast.InterfaceType:
			return t.Methods.NumFields()
		}
	}
	return 0
}
