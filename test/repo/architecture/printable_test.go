package architecture

import (
	"go/ast"
	"go/types"
	"path/filepath"
	"slices"
	"testing"
)

func TestOnlyOnePackageReplacesControlCharacters(t *testing.T) {
	t.Parallel()
	exempt := []string{"internal/base/printable", "sdk", "examples", "test"} // the last three stand outside internal
	fileNames := filepath.Join(root(t), "plugins", "console", "internal", "backend", "objects.go")
	for _, p := range packages(t) {
		if slices.ContainsFunc(exempt, func(folder string) bool { return within(p.path(), folder) }) {
			continue
		}
		for _, path := range p.files() {
			file := parse(t, path)
			replaces := mentions(file, "strings.Map", "bytes.Map", "strings.FieldsFunc")
			classifies := mentions(file, "unicode.IsControl", "unicode.IsPrint", "strconv.IsPrint")
			if replaces && classifies && path != fileNames {
				t.Errorf("%s replaces control characters itself; use internal/base/printable", path)
			}
		}
	}
}

// mentions reports whether a file has one of the qualified names.
func mentions(file *ast.File, names ...string) bool {
	return countNodes(file, func(node ast.Node) bool {
		selector, ok := node.(*ast.SelectorExpr)
		return ok && slices.Contains(names, types.ExprString(selector))
	}) > 0
}
